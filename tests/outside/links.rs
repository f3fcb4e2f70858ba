//! Every link of the documents leads to a file and a heading that exist, and the manual's index leads to every page.

use std::{
    collections::{BTreeSet, HashMap},
    fs,
    path::{Path, PathBuf},
};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// Links of a page, and anchors of its headings.
#[derive(Default)]
pub(crate) struct Page {
    links: Vec<String>,
    pub(crate) anchors: BTreeSet<String>,
}

impl Page {
    pub(crate) fn read(text: &str) -> Self {
        let (mut page, mut heading) = (Page::default(), None::<String>);
        let mut repeated: HashMap<String, usize> = HashMap::new();
        for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
                Event::End(TagEnd::Heading(_)) => {
                    let anchor = anchor(&heading.take().unwrap());
                    let before = repeated.entry(anchor.clone()).or_default();
                    page.anchors.insert(if *before == 0 { anchor } else { format!("{anchor}-{before}") });
                    *before += 1;
                }
                Event::Text(part) | Event::Code(part) => {
                    if let Some(heading) = &mut heading {
                        heading.push_str(&part);
                    }
                }
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.into_string());
                }
                _ => {}
            }
        }
        page
    }
}

/// Returns the anchor that code forges give to a heading: lower case, hyphens for spaces, no other
/// punctuation.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Returns all documents of the repository.
fn documents() -> Vec<PathBuf> {
    let parts = fs::read_dir(root().join("docs")).unwrap().map(|part| part.unwrap().path());
    let top_level = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path());
    let crates = top_level.filter(|folder| folder.join("ARCHITECTURE.md").exists());
    let others = ["", "docs", "bench", "examples/adapters", "examples/service", "tests", "tests/simulation"]
        .map(|folder| root().join(folder));
    let folders = parts.filter(|part| part.is_dir()).chain(crates).chain(others);
    let files = folders.flat_map(|folder| fs::read_dir(folder).unwrap()).map(|file| file.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "md")).collect()
}

fn read(path: &Path) -> Page {
    Page::read(&fs::read_to_string(path).unwrap())
}

#[test]
fn no_link_of_the_documents_is_broken() {
    let mut broken = Vec::new();
    for document in documents() {
        let page = read(&document);
        for link in page.links.iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = document.parent().unwrap().join(file);
            let has_anchor = match file {
                "" => page.anchors.contains(anchor),
                _ if anchor.is_empty() => true,
                _ => target.exists() && read(&target).anchors.contains(anchor),
            };
            if !target.exists() || !has_anchor {
                broken.push(format!("{}: {link}", document.strip_prefix(root()).unwrap().display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn no_page_of_the_manual_leads_into_the_architecture() {
    for page in documents().into_iter().filter(|page| page.starts_with(root().join("docs"))) {
        assert_eq!(read(&page).links.iter().find(|link| link.contains("ARCHITECTURE")), None, "{page:?}");
    }
}

#[test]
fn the_index_leads_to_every_page() {
    let led = read(&root().join("docs/README.md")).links;
    let pages = documents().into_iter().map(|page| page.strip_prefix(root()).unwrap().display().to_string());
    let pages = pages
        .filter_map(|page| page.strip_prefix("docs/").map(str::to_owned))
        .filter(|page| page != "README.md");
    let missing: Vec<_> =
        pages.filter(|page| !led.iter().any(|link| link.starts_with(page.as_str()))).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_link_is_checked_as_far_as_its_heading() {
    let page = Page::read("# A `b`, c!\n\n[x](y.md#z) ![p](q.png)\n\n## Two words\n\n## Two words\n");
    assert_eq!(page.links, ["y.md#z", "q.png"]);
    assert_eq!(page.anchors.into_iter().collect::<Vec<_>>(), ["a-b-c", "two-words", "two-words-1"]);
}
