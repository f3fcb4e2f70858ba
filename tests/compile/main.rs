//! Compile tests of the macros: accepted programs and error messages.

mod refusals;

/// Each of these tests builds crates of its own.
mod extra {
    mod crates;
    mod acceptance;
}

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The cases in `ui/<macro>/pass/` or `ui/<macro>/fail/` of every macro.
fn cases(folder: &str) -> Vec<PathBuf> {
    let mut cases = Vec::new();
    for name in ["queues", "job", "handler", "event"] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("ui").join(name).join(folder);
        let files =
            fs::read_dir(folder).expect("every macro has cases").map(|file| file.expect("a file").path());
        cases.extend(files.filter(|path| path.extension().is_some_and(|extension| extension == "rs")));
    }
    assert!(cases.len() > 20, "{cases:?}");
    cases.sort();
    cases
}
