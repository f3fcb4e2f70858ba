//! What is written: data to standard output, talk to standard error.

use std::{
    cell::{Cell, RefCell},
    io::{self, IsTerminal, Write},
};

use comfy_table::{ContentArrangement, Table, presets};
use serde_json::{Map, Value};

use crate::options::{Colour, General};

/// Where answers go, and in which form.
#[derive(Debug)]
pub(crate) struct Output {
    json: bool,
    /// Whether somebody sees the data.
    is_seen: bool,
    /// Whether somebody reads the talk, and likes it to move.
    pub(crate) is_lively: bool,
    /// The rows of a table, until it is whole.
    rows: RefCell<Vec<Vec<String>>>,
    /// `true` until the column names are written. Only a file or a pipe gets them as a line of their own.
    needs_heads: Cell<bool>,
}

impl Output {
    pub(crate) fn new(general: &General) -> Self {
        let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_lively = match general.color {
            Colour::Auto => io::stderr().is_terminal() && !is_plain,
            Colour::Always => true,
            Colour::Never => false,
        };
        let is_seen = io::stdout().is_terminal();
        let needs_heads = Cell::new(!general.no_headers);
        Output { json: general.json, is_seen, is_lively, rows: RefCell::default(), needs_heads }
    }

    /// Says something to a person.
    pub(crate) fn say(&self, text: &str) {
        // There is nobody to tell that nobody can be told.
        let _ = writeln!(io::stderr(), "{text}");
    }

    /// Writes one thing: an object, or a row under these heads. On a terminal the rows are shown by [`end`](Self::end), for the
    /// widths depend on all of them.
    pub(crate) fn row(&self, heads: &[&str], object: &Value) -> io::Result<()> {
        self.row_with(heads, object, |_| {})
    }

    /// The same, with an object that is changed for people.
    pub(crate) fn row_with(
        &self,
        heads: &[&str],
        object: &Value,
        for_people: impl FnOnce(&mut Value),
    ) -> io::Result<()> {
        if self.json {
            return writeln!(
                io::stdout(),
                "{}",
                with_version(object.as_object().cloned().unwrap_or_default())
            );
        }
        let mut object = object.clone();
        for_people(&mut object);
        let cells = heads.iter().map(|head| cell(object.get(*head))).collect();
        if self.is_seen {
            self.rows.borrow_mut().push(cells);
            return Ok(());
        }
        if self.needs_heads.replace(false) {
            writeln!(io::stdout(), "{}", names(heads).join("\t"))?;
        }
        writeln!(io::stdout(), "{}", cells.join("\t"))
    }

    /// Ends a list of rows.
    pub(crate) fn end(&self, heads: &[&str]) -> io::Result<()> {
        let rows = std::mem::take(&mut *self.rows.borrow_mut());
        if rows.is_empty() {
            return Ok(());
        }
        let width = Table::new().width().map_or(usize::MAX, usize::from);
        writeln!(io::stdout(), "{}", laid_out(names(heads), rows, width))
    }

    /// Writes a whole list. What the command ends with is known by then, whether somebody reads all of it or not.
    pub(crate) fn list(&self, heads: &[&str], objects: impl IntoIterator<Item = Value>) -> io::Result<()> {
        let mut objects = objects.into_iter();
        heard(objects.try_for_each(|object| self.row(heads, &object)).and_then(|()| self.end(heads)))
    }

    /// Writes a report: an object, or a sentence about it. What the command ends with is known by then.
    pub(crate) fn report(&self, sentence: &str, object: &Value) -> io::Result<()> {
        heard(match self.json {
            true => {
                writeln!(io::stdout(), "{}", with_version(object.as_object().cloned().unwrap_or_default()))
            }
            false => writeln!(io::stdout(), "{sentence}"),
        })
    }
}

/// Returns the column names as a terminal shows them.
fn names(heads: &[&str]) -> Vec<String> {
    heads.iter().map(|head| head.replace('_', " ").to_uppercase()).collect()
}

/// Whoever has read enough, as `head` does, changes nothing.
fn heard(written: io::Result<()>) -> io::Result<()> {
    written.or_else(|error| if error.kind() == io::ErrorKind::BrokenPipe { Ok(()) } else { Err(error) })
}

/// A last column of at most so many characters stays in its row, however narrow the terminal is.
const SHORT: usize = 16;

/// How far in what stands under its row begins.
const INDENT: &str = "   ";

/// Formats a table for a terminal with `width` characters in a line.
///
/// If the rows are too wide, a long last column moves to a line below each row. Columns that still don't fit go into
/// another table below, which repeats the first column.
fn laid_out(mut heads: Vec<String>, mut rows: Vec<Vec<String>>, width: usize) -> String {
    let widest = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain([&heads[column]]);
        cells.map(|cell| cell.chars().count()).max().unwrap_or_default()
    };
    let last = heads.len() - 1;
    let widths: Vec<usize> = (0..heads.len()).map(|column| widest(column) + 2).collect();
    let is_under = last > 0 && widths.iter().sum::<usize>() > width && widths[last] > SHORT + 2;
    if !is_under {
        let parts = parts(&widths, width).into_iter();
        let tables = parts.map(|part| {
            let of_part = |cells: &Vec<String>| part.iter().map(|column| cells[*column].clone()).collect();
            table(of_part(&heads), rows.iter().map(of_part).collect())
        });
        return tables.collect::<Vec<_>>().join("\n\n");
    }
    let mut under = Vec::from_iter(heads.pop());
    under.extend(rows.iter_mut().filter_map(Vec::pop));
    // Each row is one line, because cells contain no line breaks.
    let table = table(heads, rows);
    let both = table.lines().zip(under).map(|(line, under)| format!("{line}\n{INDENT}{under}"));
    both.collect::<Vec<_>>().join("\n")
}

/// Splits columns into tables that fit into `width`. Each table has the first column and at least one other. Pure.
fn parts(widths: &[usize], width: usize) -> Vec<Vec<usize>> {
    let mut parts = vec![vec![0]];
    let mut used = widths[0];
    for (column, more) in widths.iter().enumerate().skip(1) {
        let part = parts.last_mut().unwrap_or_else(|| unreachable!("there is always one"));
        if used.saturating_add(*more) > width && part.len() > 1 {
            parts.push(vec![0, column]);
            used = widths[0] + more;
        } else {
            part.push(column);
            used += more;
        }
    }
    parts
}

fn table(heads: Vec<String>, rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(heads).add_rows(rows);
    table.trim_fmt()
}

/// The version is the first key, whatever the order of the others.
fn with_version(object: Map<String, Value>) -> String {
    let rest = Value::Object(object).to_string();
    if rest == "{}" { r#"{"v":1}"#.to_owned() } else { format!(r#"{{"v":1,{}"#, &rest[1..]) }
}

/// A value in a cell, on one line: what others wrote must not move the cursor.
fn cell(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "–".to_owned(),
        Some(Value::String(text)) => one_line(text),
        Some(other) => other.to_string(),
    }
}

/// A text on one line, with nothing in it that a terminal obeys.
pub(crate) fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_control() || c.is_whitespace()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

/// A number with its thousands apart: `1,204`.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev();
    groups.map(|group| String::from_utf8_lossy(group)).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_their_thousands_apart() {
        for (number, text) in [(0, "0"), (999, "999"), (1_204, "1,204"), (10_000_000, "10,000,000")] {
            assert_eq!(count(number), text);
        }
    }

    #[test]
    fn what_does_not_fit_into_a_row_stands_under_it() {
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let rows = || vec![row(["1", "fatal", "there is no such mailbox"]), row(["22", "expired", "–"])];
        let of = |width| laid_out(row(["ID", "CAUSE", "REASON"]), rows(), width);
        let wide = " ID  CAUSE    REASON\n 1   fatal    there is no such mailbox\n 22  expired  –";
        let narrow = " ID  CAUSE\n   REASON\n 1   fatal\n   there is no such mailbox\n 22  expired\n   –";
        assert_eq!((of(80), of(30)), (wide.to_owned(), narrow.to_owned()));
        let numbers = laid_out(row(["QUEUE", "READY", "OUT PER S"]), vec![row(["q", "1", "2.5"])], 20);
        assert_eq!(numbers, " QUEUE  READY\n q      1\n\n QUEUE  OUT PER S\n q      2.5");
    }

    #[test]
    fn what_a_terminal_would_obey_is_not_shown() {
        assert_eq!(one_line("a\u{1b}[31m\r\n\tb\u{7}  c"), "a [31m b c");
    }

    #[test]
    fn each_object_says_its_version_first() {
        assert_eq!(
            with_version(serde_json::json!({"a": 1}).as_object().unwrap().clone()),
            r#"{"v":1,"a":1}"#
        );
        assert_eq!(with_version(Map::new()), r#"{"v":1}"#);
    }
}
