//! Checks the layout, the imports and the comments of the code, and the documents.

mod sources;
mod graph;

mod comments;
mod imports;
mod manual;
mod seams;

use std::fs;

use crate::tidy::sources::{all_files, root, rust_files};

/// Maximum number of lines of code in a file, without its tests.
const LONGEST_FILE: usize = 400;

/// File names that say nothing about the content.
const EMPTY_NAMES: [&str; 7] = ["util", "utils", "common", "helper", "helpers", "manager", "misc"];

#[test]
fn files_are_short_and_their_names_say_something() {
    let packages = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path().join("src"));
    for path in packages.filter(|sources| sources.is_dir()).flat_map(|sources| rust_files(&sources)) {
        let (text, name) = (fs::read_to_string(&path).unwrap(), path.file_stem().unwrap().to_str().unwrap());
        assert!(!EMPTY_NAMES.contains(&name), "{path:?} has a name that says nothing");
        let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with("//")).count();
        assert!(name == "tests" || lines <= LONGEST_FILE, "{path:?} has {lines} lines");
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
