//! The folder for the data of servers and for SQLite files.

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/data-folder");

/// Returns the folder that `scripts/data-folder` chooses, which is in memory if the machine has room.
pub fn data_folder() -> &'static Path {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| {
        let output = Command::new(SCRIPT).output().expect("the script runs");
        assert!(output.status.success(), "no folder for data: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("a folder's name is text").trim_end().into()
    });
    &FOLDER
}
