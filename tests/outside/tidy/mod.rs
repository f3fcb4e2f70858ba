//! Checks the layout and the imports of the code, and the documents.

mod sources;
mod graph;

mod imports;
mod manual;
mod seams;
mod sql;

use std::fs;

use crate::tidy::sources::{all_files, root, rust_files};

/// File names that say nothing about the content.
const EMPTY_NAMES: [&str; 7] = ["util", "utils", "common", "helper", "helpers", "manager", "misc"];

#[test]
fn the_names_of_files_say_something() {
    let packages = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path().join("src"));
    for path in packages.filter(|sources| sources.is_dir()).flat_map(|sources| rust_files(&sources)) {
        let name = path.file_stem().unwrap().to_str().unwrap();
        assert!(!EMPTY_NAMES.contains(&name), "{path:?} has a name that says nothing");
    }
}

#[test]
fn no_link_leads_to_the_package_of_strangers_with_our_name() {
    let link = ["docs.rs", "/queuey"].concat();
    let folders = ["docs", "examples", "tests"].map(|folder| root().join(folder));
    let packages = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path().join("src"));
    let pages =
        ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md"].map(|page| root().join(page));
    let texts =
        packages.chain(folders).filter(|folder| folder.is_dir()).flat_map(|folder| all_files(&folder));
    for path in texts.chain(pages) {
        let text = fs::read(&path).unwrap();
        assert!(!String::from_utf8_lossy(&text).contains(&link), "{path:?} links to {link}");
    }
}
