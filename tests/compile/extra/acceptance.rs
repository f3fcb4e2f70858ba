//! Builds and runs the valid programs in `ui/<macro>/pass/`.

use std::fmt::Write as _;

use crate::{
    cases,
    extra::crates::{SERDE, TinyCrate, dependency},
};

/// Additional dependencies of the programs. Any feature that queuey lacks would build queuey again.
const OTHERS: &str = "
anyhow = \"1\"
serde_json = \"1\"
tokio = { version = \"1\", default-features = false, features = [\"macros\", \"rt\"] }
tracing = { version = \"0.1\", default-features = false }
";

#[test]
fn valid_programs_compile_and_run() {
    let mut manifest = format!("[dependencies]\n{}{SERDE}{OTHERS}", dependency("queuey", "queuey", ""));
    for case in cases("pass") {
        let name = case.file_stem().expect("a file").to_string_lossy();
        write!(manifest, "\n[[test]]\nname = {name:?}\npath = {case:?}\nharness = false\n").expect("a text");
    }
    let programs = TinyCrate::new("accepted").package("accepted", 2024, &manifest);
    programs.cargo(&["test", "--quiet", "--no-fail-fast"]).clean();
}
