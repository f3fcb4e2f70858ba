//! Prints data to standard output and messages to standard error.

use std::{
    cell::{Cell, RefCell},
    io::{self, IsTerminal, Write},
};

use comfy_table::{ContentArrangement, Table, presets};
use serde_json::Value;

use crate::{
    audit::Audit,
    options::{ColorMode, GlobalOptions},
};

/// Prints a line to standard error like `eprintln!`, but ignores a failure, which can't be reported anywhere.
macro_rules! message {
    ($($format:tt)+) => {{
        let _ = std::io::Write::write_all(&mut std::io::stderr(), (format!($($format)+) + "\n").as_bytes());
    }};
}

/// Printer for results: JSON with `--json`, a table on a terminal, otherwise tab-separated lines.
#[derive(Debug)]
pub(crate) struct Output {
    json: bool,
    pub(crate) stdout_is_terminal: bool,
    /// `true` if progress bars are drawn on standard error.
    pub(crate) shows_progress: bool,
    /// Rows buffered until the table is finished.
    rows: RefCell<Vec<Vec<String>>>,
    /// `true` if the header line has yet to be written. Applies only to output to a file or a pipe.
    needs_header: Cell<bool>,
    audit: Audit,
}

impl Output {
    pub(crate) fn new(options: &GlobalOptions, audit: Audit) -> Self {
        let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let shows_progress = match options.color {
            ColorMode::Auto => io::stderr().is_terminal() && !is_plain,
            ColorMode::Always => true,
            ColorMode::Never => false,
        };
        let stdout_is_terminal = io::stdout().is_terminal();
        let needs_header = Cell::new(!options.no_headers);
        Output {
            json: options.json,
            stdout_is_terminal,
            shows_progress,
            rows: RefCell::default(),
            needs_header,
            audit,
        }
    }

    /// Prints `object` as JSON, or its `columns` as a row. On a terminal, rows are buffered until
    /// [`finish_table`](Self::finish_table), because the column widths depend on all rows.
    pub(crate) fn row(&self, columns: &[&str], object: &Value) -> io::Result<()> {
        self.row_with(columns, object, |_| {})
    }

    /// Prints a row like [`row`](Self::row), but first applies `adjust_for_table` unless the output is JSON.
    pub(crate) fn row_with(
        &self,
        columns: &[&str],
        object: &Value,
        adjust_for_table: impl FnOnce(&mut Value),
    ) -> io::Result<()> {
        if self.json {
            return writeln!(io::stdout(), "{}", with_version(object));
        }
        let mut object = object.clone();
        adjust_for_table(&mut object);
        let cells = columns.iter().map(|column| format_cell(object.get(*column))).collect();
        if self.stdout_is_terminal {
            self.rows.borrow_mut().push(cells);
            return Ok(());
        }
        if self.needs_header.replace(false) {
            writeln!(io::stdout(), "{}", column_titles(columns).join("\t"))?;
        }
        writeln!(io::stdout(), "{}", cells.join("\t"))
    }

    /// Adds a column. In a pipe it is the last, because scripts rely on the positions of the others. On a terminal, the
    /// last column stays last, because it may be long.
    pub(crate) fn with_column<'a>(&self, columns: &[&'a str], column: &'a str) -> Vec<&'a str> {
        let mut all = columns.to_vec();
        all.insert(columns.len() - usize::from(self.stdout_is_terminal), column);
        all
    }

    /// Prints the buffered rows, if any, as a table.
    pub(crate) fn finish_table(&self, columns: &[&str]) -> io::Result<()> {
        let rows = std::mem::take(&mut *self.rows.borrow_mut());
        if rows.is_empty() {
            return Ok(());
        }
        let width = Table::new().width().map_or(usize::MAX, usize::from);
        writeln!(io::stdout(), "{}", layout_table(terminal_titles(columns), rows, width))
    }

    /// Prints all objects and finishes the table. Ignores a closed pipe, so the command keeps its exit code.
    pub(crate) fn list(&self, columns: &[&str], objects: impl IntoIterator<Item = Value>) -> io::Result<()> {
        let written = objects.into_iter().try_for_each(|object| self.row(columns, &object));
        ignore_broken_pipe(written.and_then(|()| self.finish_table(columns)))
    }

    /// Prints `object` with `--json`, otherwise `sentence`. Ignores a closed pipe, so the command keeps its
    /// exit code. After a confirmed change, `sentence` is also the result in the log.
    pub(crate) fn report(&self, sentence: &str, object: &Value) -> io::Result<()> {
        self.audit.record(sentence);
        let line = if self.json { &with_version(object) } else { sentence };
        ignore_broken_pipe(writeln!(io::stdout(), "{line}"))
    }

    /// Reports like [`report`](Self::report), but to standard error and without JSON.
    pub(crate) fn report_as_message(&self, sentence: &str) {
        self.audit.record(sentence);
        message!("{sentence}");
    }
}

/// Returns the titles for a terminal, in the words of the dashboard. Scripts rely on the former words in a pipe.
fn terminal_titles(columns: &[&str]) -> Vec<String> {
    let rename = |column| match column {
        "in_hand" => "in_flight",
        // Beside that column, the key counts delayed jobs. Elsewhere it counts those that wait for their key.
        "held" if columns.contains(&"in_hand") => "delayed",
        _ => column,
    };
    column_titles(&Vec::from_iter(columns.iter().copied().map(rename)))
}

/// Returns the column names in capitals.
fn column_titles(columns: &[&str]) -> Vec<String> {
    columns.iter().map(|column| column.replace('_', " ").to_uppercase()).collect()
}

/// Treats a pipe that its reader closed early, as `head` does, as success.
fn ignore_broken_pipe(written: io::Result<()>) -> io::Result<()> {
    written.or_else(|error| if error.kind() == io::ErrorKind::BrokenPipe { Ok(()) } else { Err(error) })
}

/// Maximum width, in characters, of a last column that is never wrapped below its row.
const MAX_INLINE_COLUMN_WIDTH: usize = 16;

/// Indentation of a last column that is wrapped below its row.
const INDENT: &str = "   ";

/// Formats a table for a terminal with `width` characters in a line.
///
/// If the rows are too wide, a long last column moves to a line below each row. Columns that still don't fit
/// go into another table below, which repeats the first column.
fn layout_table(mut columns: Vec<String>, mut rows: Vec<Vec<String>>, width: usize) -> String {
    let widest = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain([&columns[column]]);
        cells.map(|cell| cell.chars().count()).max().unwrap_or_default()
    };
    let last = columns.len() - 1;
    let widths: Vec<usize> = (0..columns.len()).map(|column| widest(column) + 2).collect();
    let wraps_last_column =
        last > 0 && widths.iter().sum::<usize>() > width && widths[last] > MAX_INLINE_COLUMN_WIDTH + 2;
    if !wraps_last_column {
        let parts = split_columns(&widths, width).into_iter();
        let tables = parts.map(|part| {
            let of_part = |cells: &Vec<String>| part.iter().map(|column| cells[*column].clone()).collect();
            render_table(of_part(&columns), rows.iter().map(of_part).collect())
        });
        return tables.collect::<Vec<_>>().join("\n\n");
    }
    let mut wrapped = Vec::from_iter(columns.pop());
    wrapped.extend(rows.iter_mut().filter_map(Vec::pop));
    // Each row is one line, because cells contain no line breaks.
    let table = render_table(columns, rows);
    let both = table.lines().zip(wrapped).map(|(line, wrapped)| format!("{line}\n{INDENT}{wrapped}"));
    both.collect::<Vec<_>>().join("\n")
}

/// Splits columns into tables that fit into `width`. Each table has the first column and at least one other.
fn split_columns(widths: &[usize], width: usize) -> Vec<Vec<usize>> {
    let mut parts = vec![vec![0]];
    let mut used = widths[0];
    for (column, more) in widths.iter().enumerate().skip(1) {
        let part = parts.last_mut().unwrap_or_else(|| unreachable!("`parts` is never empty"));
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

fn render_table(columns: Vec<String>, rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(columns).add_rows(rows);
    table.trim_fmt()
}

/// Serializes an object with the format version, `"v":1`, as its first key.
fn with_version(object: &Value) -> String {
    let rest = object.to_string();
    if rest == "{}" { r#"{"v":1}"#.to_owned() } else { format!(r#"{{"v":1,{}"#, &rest[1..]) }
}

/// Formats a value as a single-line cell. Strings are sanitized because they come from other programs.
fn format_cell(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "–".to_owned(),
        Some(Value::String(text)) => sanitize_line(text),
        Some(other) => other.to_string(),
    }
}

/// Trims `text` and collapses control characters and white space to single spaces, which disables terminal
/// escape sequences. Escapes the characters that would reverse the text around them.
pub(crate) fn sanitize_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_control() || c.is_whitespace()).filter(|word| !word.is_empty());
    let mut line = String::new();
    for character in words.collect::<Vec<_>>().join(" ").chars() {
        match character {
            // In JSON, the escape has the same value.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                line += &format!("\\u{:04x}", u32::from(character));
            }
            other => line.push(other),
        }
    }
    line
}

/// Formats a number with thousands separators: `1,204`.
pub(crate) fn format_count(number: u64) -> String {
    indicatif::HumanCount(number).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_have_thousands_separators() {
        for (number, text) in [(0, "0"), (999, "999"), (1_204, "1,204"), (10_000_000, "10,000,000")] {
            assert_eq!(format_count(number), text);
        }
    }

    #[test]
    fn columns_that_do_not_fit_are_wrapped() {
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let rows = || vec![row(["1", "fatal", "there is no such mailbox"]), row(["22", "expired", "–"])];
        let of = |width| layout_table(row(["ID", "CAUSE", "REASON"]), rows(), width);
        let wide = " ID  CAUSE    REASON\n 1   fatal    there is no such mailbox\n 22  expired  –";
        let narrow = " ID  CAUSE\n   REASON\n 1   fatal\n   there is no such mailbox\n 22  expired\n   –";
        assert_eq!((of(80), of(30)), (wide.to_owned(), narrow.to_owned()));
        let numbers = layout_table(row(["QUEUE", "READY", "OUT PER S"]), vec![row(["q", "1", "2.5"])], 20);
        assert_eq!(numbers, " QUEUE  READY\n q      1\n\n QUEUE  OUT PER S\n q      2.5");
    }

    #[test]
    fn control_characters_are_removed() {
        assert_eq!(sanitize_line("a\u{1b}[31m\r\n\tb\u{7}  c"), "a [31m b c");
        assert_eq!(sanitize_line("a\u{202e}b\u{2066}"), r"a\u202eb\u2066");
    }

    #[test]
    fn the_version_is_the_first_json_key() {
        assert_eq!(with_version(&serde_json::json!({"a": 1})), r#"{"v":1,"a":1}"#);
        assert_eq!(with_version(&serde_json::json!({})), r#"{"v":1}"#);
    }

    #[test]
    fn a_terminal_has_the_words_of_the_dashboard() {
        assert_eq!(
            terminal_titles(&["in_hand", "held", "outbox_held"]),
            ["IN FLIGHT", "DELAYED", "OUTBOX HELD"]
        );
        assert_eq!(terminal_titles(&["running", "held"]), ["RUNNING", "HELD"]);
    }
}
