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

    /// Returns the shortest cycle of imports between a whole folder and the folders and files beside it. Returns `None`
    /// if there is no such cycle, or if `folder` names a plain file.
    pub(crate) fn cycle(&self, folder: &str) -> Option<String> {
        if !self.is_folder(folder) {
            return None;
        }
        let parent = parent_of(folder);
        let mut open = VecDeque::from([(folder, Vec::new())]);
        let mut seen = BTreeSet::new();
        while let Some((entry, chain)) = open.pop_front() {
            for (file, import) in self.imports().filter(|(file, _)| entry_of(parent, file) == Some(entry)) {
                let Some(next) = entry_of(parent, import) else { continue };
                if next == entry || !seen.insert(next) {
                    continue;
                }
                let mut chain = chain.clone();
                chain.push(format!("{file} → {import}"));
                if next == folder {
                    return Some(chain.join(", "));
                }
                open.push_back((next, chain));
            }
        }
        None
    }

    fn is_folder(&self, name: &str) -> bool {
        let inside = format!("{name}/");
        self.0.keys().any(|file| file.starts_with(&inside))
    }

    /// Returns each pair of a file and a file that it imports.
    fn imports(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .flat_map(|(file, imports)| imports.iter().map(|import| (file.as_str(), import.as_str())))
    }
}

/// Returns the file or subfolder of `folder` that is or contains `file`, or `None` if `file` is outside. A `mod.rs` is
/// a file of its folder, and has that folder's name.
fn entry_of<'a>(folder: &str, file: &'a str) -> Option<&'a str> {
    if file == folder || parent_of(file) == folder {
        return Some(file);
    }
    let (parent, _) = file.rsplit_once('/')?;
    entry_of(folder, parent)
}

fn parent_of(file: &str) -> &str {
    file.rsplit_once('/').map_or("", |(parent, _)| parent)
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
        ("super", _) => resolve(files, parent_of(from), rest),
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
    assert_eq!(graph.cycle("a").as_deref(), Some("a/y → b, b → a/x"));
}

#[test]
fn nested_folders_form_a_cycle_although_their_files_form_none() {
    let files = [
        ("", "mod top; pub use top::b::B;"),
        ("top", "pub mod a; pub mod b;"),
        ("top/a", "mod x; pub struct A;"),
        ("top/a/x", "struct X(crate::B);"),
        ("top/b", "mod y; pub struct B;"),
        ("top/b/y", "struct Y(crate::top::a::A);"),
    ];
    let graph = Graph::new(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
    assert_eq!(graph.cycle("top/a").as_deref(), Some("top/a/x → top/b, top/b/y → top/a"));
    assert_eq!(graph.cycle("top"), None);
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
