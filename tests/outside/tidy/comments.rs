//! Comments follow the rules in CONTRIBUTING.md, as far as a program can check them.

use std::fs;

use crate::tidy::sources::{crates, root, rust_files};

/// Words that open a clause. A comment on an item opens with a noun or a verb.
const CLAUSE_OPENERS: [&str; 9] = ["What", "How", "Whether", "Who", "Whose", "Where", "When", "Why", "Which"];

/// Phrases that hide the actor or replace a standard term.
const VAGUE_PHRASES: [&str; 7] = ["somebody", "nobody", "whoever", "is told", "are told", "in hand", "anew"];

#[test]
fn no_comment_on_an_item_opens_with_a_clause() {
    assert_no_comment(|marker, words| marker != "//" && CLAUSE_OPENERS.contains(&words[0]));
}

#[test]
fn no_comment_has_a_vague_phrase() {
    assert_no_comment(|_, words| {
        let text = format!(" {} ", words.join(" ").to_lowercase());
        VAGUE_PHRASES.iter().any(|phrase| text.contains(&format!(" {phrase} ")))
    });
}

#[test]
fn no_comment_cites_a_code_of_a_letter_and_two_digits() {
    let is_code = |word: &&str| matches!(word.as_bytes(), [b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9']);
    assert_no_comment(|_, words| words.iter().any(is_code));
}

/// Fails with the location of each comment in the workspace for which `is_wrong(marker, words)` returns `true`.
fn assert_no_comment(is_wrong: impl Fn(&str, &[&str]) -> bool) {
    let marker = |line: &str| ["///", "//!", "//"].into_iter().find(|marker| line.trim().starts_with(marker));
    let folders = crates().into_iter().chain(["bench", "examples", "tests"].map(str::to_owned));
    let mut wrong = Vec::new();
    for path in folders.flat_map(|folder| rust_files(&root().join(folder))) {
        let text = fs::read_to_string(&path).unwrap();
        let lines: Vec<_> = text.lines().zip(1..).collect();
        for block in lines.chunk_by(|(one, _), (next, _)| marker(one) == marker(next)) {
            let (first, number) = block[0];
            let Some(marker) = marker(first) else { continue };
            let words =
                block.iter().flat_map(|(line, _)| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
            let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
            if !words.is_empty() && is_wrong(marker, &words) {
                wrong.push(format!("{}:{number}", path.strip_prefix(root()).unwrap().display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{} comments: {wrong:#?}", wrong.len());
}
