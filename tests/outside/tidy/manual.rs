//! The documents agree with the code.

use std::fs;

use syn::{Item, UseTree, Visibility};

use crate::tidy::sources::{all_files, crates, root, rust_files};

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// Returns the paths of the manual's pages, relative to the workspace.
fn pages() -> Vec<String> {
    let files = all_files(&root().join("docs"));
    let paths = files.iter().map(|path| path.strip_prefix(root()).unwrap().display().to_string());
    paths.filter(|path| path.ends_with(".md")).chain(["README.md".to_owned()]).collect()
}

#[test]
fn the_api_reference_gives_each_item_of_the_root_a_topic() {
    let source = read("queuey/src/lib.rs");
    let (introduction, _) = source.split_once("\npub mod ").unwrap();
    let (_, topics) = introduction.split_once("# Items by topic").unwrap();
    let mut names = Vec::new();
    for item in syn::parse_file(&source).unwrap().items {
        match item {
            Item::Use(item)
                if matches!(item.vis, Visibility::Public(_))
                    && !item.attrs.iter().any(|it| it.path().is_ident("doc")) =>
            {
                names.extend(imported(&item.tree));
            }
            Item::Mod(item) if matches!(item.vis, Visibility::Public(_)) => {
                names.push(item.ident.to_string());
            }
            _ => {}
        }
    }
    let is_listed =
        |name: &String| ["`", "()`", "::"].iter().any(|end| topics.contains(&format!("`{name}{end}")));
    names.retain(|name| name != "__private" && !is_listed(name));
    assert!(names.is_empty(), "{names:?}");
}

/// Returns the names that a `use` brings into scope.
fn imported(tree: &UseTree) -> Vec<String> {
    match tree {
        UseTree::Path(path) => imported(&path.tree),
        UseTree::Group(group) => group.items.iter().flat_map(imported).collect(),
        UseTree::Name(name) => vec![name.ident.to_string()],
        UseTree::Rename(name) => vec![name.rename.to_string()],
        UseTree::Glob(_) => panic!("a glob hides its names"),
    }
}

#[test]
fn every_page_runs_as_doctests() {
    let included = read("tests/outside/documents.rs");
    assert_eq!(pages().into_iter().find(|page| !included.contains(page)), None);
}

#[test]
fn the_code_of_a_page_has_no_hidden_line() {
    for page in pages() {
        for block in read(&page).split("```").filter(|block| block.starts_with("rust")) {
            assert!(!block.lines().any(|line| line.trim_start().starts_with("# ")), "{page}");
        }
    }
}

#[test]
fn every_test_that_a_document_names_exists() {
    let folders = crates().into_iter().chain(["examples", "tests"].map(str::to_owned));
    let files = folders.flat_map(|folder| rust_files(&root().join(folder)));
    let code: String = files.map(|path| fs::read_to_string(path).unwrap()).collect();
    let text = read("ARCHITECTURE.md") + &read("tests/GUARANTEES.md");
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    // Only the names of tests are whole sentences.
    let missing: Vec<_> =
        words.filter(|word| word.matches('_').count() > 3 && !code.contains(word)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}
