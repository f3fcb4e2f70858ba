//! Only the two lowest folders of `queuey-sqlx` know SQL, its dialects and the versions of the schema.

use std::{fs, sync::LazyLock};

use proc_macro2::{TokenStream, TokenTree};
use regex::Regex;
use syn::Lit;

use crate::tidy::sources::{root, rust_files};

const SQL_FOLDERS: [&str; 2] = ["database", "table"];

const SQL_TYPES: [&str; 3] = ["Dialect", "Statement", "Version"];

/// Macros, attributes and types whose arguments are prose.
const PROSE: [&str; 9] = ["doc", "error", "warn", "info", "debug", "trace", "panic", "expect", "Error"];

/// A statement, a clause or the name of a table. A name in backticks is part of a message.
static SQL: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        r"(^|[^`\w])queuey_(cursors|groups|jobs|limits|once|outbox|schema|tags)\b",
        r"^[\s(]*(select|savepoint|pragma|where) ",
        r"^(begin|commit|rollback)( immediate| to .*)?$",
        r"\b(insert (\w+ ){0,2}into|delete from|update \S+ set|(create|alter|drop) (table|index))\b",
        r"\b(order by|group by|for update|on conflict|is (not )?null)\b",
        r"\b(where|and|or|set) [\w.]+ ([<>=]+ |in \()",
    ];
    Regex::new(&format!("(?i){}", patterns.join("|"))).unwrap()
});

#[test]
fn only_the_folders_database_and_table_contain_sql() {
    let sources = root().join("queuey-sqlx/src");
    let mut mistakes = Vec::new();
    for path in rust_files(&sources) {
        let name = path.strip_prefix(&sources).unwrap();
        // The root exports the types that an adapter needs.
        if name.ends_with("tests.rs")
            || name.ends_with("lib.rs")
            || SQL_FOLDERS.iter().any(|folder| name.starts_with(folder))
        {
            continue;
        }
        let tokens = fs::read_to_string(&path).unwrap().parse().unwrap();
        mistakes.extend(find_sql(tokens, false).iter().map(|found| format!("{}: {found}", name.display())));
    }
    assert!(mistakes.is_empty(), "{mistakes:#?}");
}

#[test]
fn sql_is_found_inside_macros_but_not_in_messages_comments_or_tests() {
    for (code, count) in [
        (r#"format!("SELECT id FROM {table}")"#, 1),
        (r#"sql += " and due_at <= ?";"#, 1),
        (r#"due_ids("queuey_jobs")"#, 1),
        ("use crate::database::{Dialect, Statement, Version, Versions};", 3),
        (r#"warn!(at = Version::LATEST, "cannot delete from queuey_jobs"); run("commit")"#, 2),
        (r#"Error::Invalid { why: format!("queuey_jobs is old") }"#, 0),
        (r#"match it { Error::Busy => run("rollback") }"#, 1),
        (r#"format!("the table `queuey_jobs` is missing")"#, 0),
        (r#"counter!("queuey_outbox_rows")"#, 0),
        ("/// A Statement on queuey_jobs.\nstruct Row;", 0),
        (r#"mod tests { const SQL: &str = "select 1"; }"#, 0),
    ] {
        assert_eq!(find_sql(code.parse().unwrap(), false).len(), count, "{code}");
    }
}

/// Returns the SQL texts and the [`SQL_TYPES`] outside tests. Reads tokens, because most SQL is inside macros.
fn find_sql(tokens: TokenStream, is_prose: bool) -> Vec<String> {
    let mut found = Vec::new();
    // The words directly before the token, such as those of `Error::Invalid`, `warn!` or `doc =`.
    let mut words: Vec<String> = Vec::new();
    for token in tokens {
        let is_prose = is_prose || words.iter().any(|word| PROSE.contains(&word.as_str()));
        match token {
            TokenTree::Ident(word) => {
                if SQL_TYPES.iter().any(|name| word == name) {
                    found.push(word.to_string());
                }
                words.push(word.to_string());
                continue;
            }
            TokenTree::Punct(sign) if matches!(sign.as_char(), ':' | '!') || words == ["doc"] => continue,
            TokenTree::Group(group) if words != ["mod", "tests"] => {
                found.extend(find_sql(group.stream(), is_prose));
            }
            TokenTree::Literal(literal) if !is_prose => {
                if let Lit::Str(text) = Lit::new(literal)
                    && SQL.is_match(&text.value())
                {
                    found.push(text.value());
                }
            }
            _ => {}
        }
        words.clear();
    }
    found
}
