//! The imports between the files of a crate. A file is named by its module path, such as `worker/backlog`.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs,
};

use syn::{
    Attribute, ItemMod, ItemUse, UseTree, Visibility,
    visit::{self, Visit},
};

use crate::tidy::sources::{root, rust_files};

/// The files of a crate, each with the other files that define the items it uses. The crate root has the empty name.
pub(crate) struct Graph(pub(crate) BTreeMap<String, BTreeSet<String>>);

impl Graph {
    /// Reads the crate in `folder`, without its tests and its `main.rs`.
    pub(crate) fn of_crate(folder: &str) -> Self {
        let sources = root().join(folder).join("src");
        Self::new(rust_files(&sources).into_iter().filter_map(|path| {
            let name = path.strip_prefix(&sources).unwrap().with_extension("").display().to_string();
            let name = if name == "lib" { "" } else { name.trim_end_matches("/mod") };
            let is_skipped = name == "main" || name.split('/').any(|segment| segment == "tests");
            (!is_skipped).then(|| (name.to_owned(), fs::read_to_string(&path).unwrap()))
        }))
    }

    /// Builds the graph from pairs of name and source text.
    fn new(files: impl IntoIterator<Item = (String, String)>) -> Self {
        let files: BTreeMap<_, _> = files.into_iter().map(|(name, text)| (name, Paths::of(&text))).collect();
        let imports = files.iter().map(|(name, paths)| {
            let targets = paths.used.iter().map(|path| resolve(&files, name, path));
            (name.clone(), targets.filter(|target| target != name).collect())
        });
        Graph(imports.collect())
    }

    /// Returns the shortest chain of imports that leaves the folder of `start` and returns to `start`, or
    /// `None` if there is no such cycle.
    pub(crate) fn cycle(&self, start: &str) -> Option<String> {
        let (mut open, mut seen) = (VecDeque::from([(start, false, start.to_owned())]), BTreeSet::new());
        while let Some((file, has_left, chain)) = open.pop_front() {
            for next in &self.0[file] {
                let has_left = has_left || self.folder(next) != self.folder(start);
                if next == start && has_left {
                    return Some(format!("{chain} → {next}"));
                }
                if seen.insert((next, has_left)) {
                    open.push_back((next, has_left, format!("{chain} → {next}")));
                }
            }
        }
        None
    }

    /// Returns the folder of a file. A `mod.rs` has the name of its folder.
    fn folder<'a>(&self, file: &'a str) -> &'a str {
        let inside = format!("{file}/");
        let is_folder =
            self.0.range(inside.clone()..).next().is_some_and(|(name, _)| name.starts_with(&inside));
        if is_folder { file } else { file.rsplit_once('/').map_or("", |(folder, _)| folder) }
    }
}

/// Returns the file that defines `path`, as written in the file `from`. Follows re-exports. Returns `from` for a local
/// item and for an item of another crate.
fn resolve(files: &BTreeMap<String, Paths>, from: &str, path: &[String]) -> String {
    let Some((first, rest)) = path.split_first() else { return from.to_owned() };
    let child = format!("{from}/{first}");
    let child = child.trim_start_matches('/');
    match (first.as_str(), files[from].imported.get(first)) {
        ("crate", _) => resolve(files, "", rest),
        ("self", _) => resolve(files, from, rest),
        ("super", _) => resolve(files, from.rsplit_once('/').map_or("", |(parent, _)| parent), rest),
        _ if files.contains_key(child) => resolve(files, child, rest),
        (_, Some(origin)) if origin[0] != *first => resolve(files, from, &[origin, rest].concat()),
        _ => from.to_owned(),
    }
}

/// The paths that a file names outside its tests.
#[derive(Default)]
struct Paths {
    /// Paths in code and in private imports. A re-export alone is no use.
    used: Vec<Vec<String>>,
    /// The origin of each imported or re-exported name.
    imported: BTreeMap<String, Vec<String>>,
}

impl Paths {
    fn of(text: &str) -> Self {
        let mut paths = Paths::default();
        paths.visit_file(&syn::parse_file(text).unwrap());
        paths
    }

    fn import(&mut self, prefix: &[String], tree: &UseTree, is_private: bool) {
        let with = |name: &syn::Ident| [prefix, &[name.to_string()]].concat();
        let (name, path) = match tree {
            UseTree::Path(path) => return self.import(&with(&path.ident), &path.tree, is_private),
            UseTree::Group(group) => {
                return group.items.iter().for_each(|tree| self.import(prefix, tree, is_private));
            }
            UseTree::Name(name) => (name.ident.to_string(), with(&name.ident)),
            UseTree::Rename(name) => (name.rename.to_string(), with(&name.ident)),
            _ => ("*".to_owned(), prefix.to_vec()),
        };
        if is_private {
            self.used.push(path.clone());
        }
        self.imported.insert(name, path);
    }
}

impl<'a> Visit<'a> for Paths {
    fn visit_item_mod(&mut self, module: &'a ItemMod) {
        let is_conditional = |attribute: &Attribute| attribute.path().is_ident("cfg");
        if !module.attrs.iter().any(is_conditional) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_use(&mut self, item: &'a ItemUse) {
        self.import(&[], &item.tree, matches!(item.vis, Visibility::Inherited));
    }

    // `pub(super)` contains a path, but imports nothing.
    fn visit_visibility(&mut self, _: &'a Visibility) {}

    fn visit_path(&mut self, path: &'a syn::Path) {
        let segments: Vec<_> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        // A variable may have the name of a module.
        if segments.len() > 1 || self.imported.contains_key(&segments[0]) {
            self.used.push(segments);
        }
        visit::visit_path(self, path);
    }
}

#[test]
fn a_cycle_is_found_through_super_and_re_exports() {
    let files = [
        ("", "mod a; mod b; pub use b::B;"),
        ("a", "mod x; mod y; pub use x::X;"),
        ("a/x", "pub struct X(super::y::Y);"),
        ("a/y", "use crate::B; pub(super) struct Y(B);"),
        ("b", "use super::a::X; pub struct B(Box<X>);"),
    ];
    let graph = Graph::new(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
    assert_eq!(graph.cycle("b").as_deref(), Some("b → a/x → a/y → b"));
    assert_eq!(graph.cycle("a"), None);
}

#[test]
fn a_cycle_inside_one_folder_is_allowed() {
    let files = [
        ("", "mod a;"),
        ("a", "mod x; mod y; pub struct A(x::X);"),
        ("a/x", "pub struct X(super::y::Y);"),
        ("a/y", "pub struct Y(Box<super::A>);"),
    ];
    let graph = Graph::new(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
    assert_eq!(["a", "a/x", "a/y"].map(|file| graph.cycle(file)), [None, None, None]);
}
