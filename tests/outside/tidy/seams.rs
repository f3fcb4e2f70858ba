//! The product keeps to two interfaces: the names of auxiliary queues, and the core's module for stores.

use std::{fs, path::PathBuf};

use regex::Regex;

use crate::tidy::sources::{crates, root, rust_files};

/// Returns the lines of a crate's code that match `pattern`, without its comments and tests.
fn lines_with(folder: &str, pattern: &Regex) -> Vec<(PathBuf, String)> {
    let files =
        rust_files(&root().join(folder).join("src")).into_iter().filter(|path| !path.ends_with("tests.rs"));
    let found = files.flat_map(|path| {
        let text = fs::read_to_string(&path).unwrap();
        let code = text.split("mod tests {").next().unwrap().lines().map(str::trim);
        let lines = code.filter(|line| !line.starts_with("//") && pattern.is_match(line));
        Vec::from_iter(lines.map(|line| (path.clone(), line.to_owned())))
    });
    found.collect()
}

#[test]
fn only_the_syntax_crate_spells_the_suffix_of_an_auxiliary_queue() {
    let suffixes = "dead|deferred|delay|cron|rate-permits|paused|run-|scan|state|shard-counts|intake|control|cancel|packs|slow";
    let pattern = Regex::new(&format!(r#"("|`|\}}|\\)\.\(?({suffixes})\b[^(]"#)).unwrap();
    let others = crates().into_iter().filter(|folder| folder != "queuey-syntax");
    assert_eq!(Vec::from_iter(others.flat_map(|folder| lines_with(&folder, &pattern))), []);
    assert!(lines_with("queuey-syntax", &pattern).len() > 10);
}

#[test]
fn the_sql_crate_uses_no_hidden_item_of_the_core() {
    assert_eq!(lines_with("queuey-sqlx", &Regex::new("__private|raw_json|TRACKER_LAYER").unwrap()), []);
    assert!(fs::read_dir(root().join("queuey-sqlx/src")).unwrap().count() <= 10);
}
