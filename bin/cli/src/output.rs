//! Prints rows as tables, JSON or CSV.

use super::args::Format;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::io::{self, Write};

/// Maximum characters in a table cell. Longer values are truncated in tables, but not in other formats.
const CELL_CHARS_MAX: usize = 60;

/// Rows under headings.
pub(crate) struct Rows {
    headings: Vec<Cow<'static, str>>,
    /// The headings are the column names of a query, so tables do not convert them to upper case.
    are_names: bool,
    rows: Vec<Vec<Value>>,
}

impl Rows {
    pub(crate) fn new(headings: &'static [&'static str]) -> Self {
        let headings = headings.iter().map(|heading| Cow::Borrowed(*heading)).collect();
        Self { headings, are_names: false, rows: Vec::new() }
    }

    /// Creates an empty result with the column names of a query as headings.
    pub(crate) fn named(headings: Vec<String>) -> Self {
        Self { headings: headings.into_iter().map(Cow::Owned).collect(), are_names: true, rows: Vec::new() }
    }

    /// Adds a row with one value per heading.
    pub(crate) fn push(&mut self, row: Vec<Value>) {
        debug_assert_eq!(row.len(), self.headings.len());
        self.rows.push(row);
    }

    /// Converts each row to a JSON object, keyed by the headings.
    pub(crate) fn into_objects(self) -> Vec<Value> {
        let headings = distinct(&self.headings);
        let object = |row: Vec<Value>| {
            let fields = headings.iter().cloned().zip(row);
            Value::Object(fields.collect::<Map<_, _>>())
        };
        self.rows.into_iter().map(object).collect()
    }

    /// Prints the rows; in JSON, as one array.
    pub(crate) fn print(self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        match format {
            Format::Table => self.print_table(out),
            Format::Csv => self.print_csv(true, out),
            Format::Json => print_json(&Value::Array(self.into_objects()), out),
        }
    }

    pub(crate) fn print_table(self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = comfy_table::Table::new();
        table.load_style(comfy_table::presets::NOTHING);
        let shown = |heading: &Cow<'_, str>| {
            if self.are_names { escaped(heading, usize::MAX) } else { heading.to_uppercase() }
        };
        table.set_header(self.headings.iter().map(shown));
        for row in self.rows {
            table.add_row(row.iter().map(|value| escaped(&text(value), CELL_CHARS_MAX)));
        }
        for line in table.lines() {
            writeln!(out, "{}", line.trim_end().strip_prefix(' ').unwrap_or(line.trim_end()))?;
        }
        Ok(())
    }

    pub(crate) fn print_csv(self, with_headings: bool, out: &mut dyn Write) -> io::Result<()> {
        if with_headings {
            let cells: Vec<_> = self.headings.iter().map(|heading| csv_cell(heading)).collect();
            writeln!(out, "{}", cells.join(","))?;
        }
        // Query results distinguish NULL from the empty string, as PostgreSQL's CSV does.
        let cell = |value: &Value| match value {
            Value::Null if self.are_names => String::new(),
            Value::String(text) if self.are_names && text.is_empty() => "\"\"".to_owned(),
            value => csv_cell(&text(value)),
        };
        for row in &self.rows {
            let cells: Vec<_> = row.iter().map(cell).collect();
            writeln!(out, "{}", cells.join(","))?;
        }
        Ok(())
    }
}

/// Discards output after the pipe is closed, so that `| head` does not stop a script halfway.
pub(crate) struct ScriptOutput<W>(pub(crate) W);

impl<W: Write> Write for ScriptOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unless_closed(self.0.write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        unless_closed(self.0.flush(), ())
    }
}

fn unless_closed<T>(result: io::Result<T>, discarded: T) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(discarded),
        result => result,
    }
}

/// Names for the members of an object: a repeated heading gets a number, as in `id`, `id_2`.
fn distinct(headings: &[Cow<'_, str>]) -> Vec<String> {
    let mut names: Vec<String> = Vec::with_capacity(headings.len());
    for heading in headings {
        let (mut name, mut number) = (heading.to_string(), 1);
        while names.contains(&name) || (number > 1 && headings.iter().any(|other| *other == name)) {
            number += 1;
            name = format!("{heading}_{number}");
        }
        names.push(name);
    }
    names
}

/// Whether a table would shorten this text.
pub(crate) fn is_cut(text: &str) -> bool {
    text.chars().count() > CELL_CHARS_MAX
}

/// Prints one JSON value, indented.
pub(crate) fn print_json(value: &Value, out: &mut dyn Write) -> io::Result<()> {
    serde_json::to_writer_pretty(&mut *out, value)?;
    writeln!(out)
}

/// Prints a single record: one field per line in table format, otherwise a JSON object or a CSV row.
pub(crate) fn print_fields(
    headings: &'static [&'static str],
    fields: Vec<Value>,
    format: Format,
    out: &mut dyn Write,
) -> io::Result<()> {
    match format {
        Format::Table => {
            for (heading, value) in headings.iter().zip(&fields) {
                writeln!(out, "{heading}: {}", text(value))?;
            }
            Ok(())
        }
        Format::Csv | Format::Json => {
            let mut rows = Rows::new(headings);
            rows.push(fields);
            match format {
                Format::Json => print_json(&rows.into_objects()[0], out),
                _ => rows.print_csv(true, out),
            }
        }
    }
}

/// Formats a version as a string, since floating-point JSON parsers would lose digits. An uncommitted write has a null version.
pub(crate) fn version(timestamp: trandb_client::Timestamp) -> Value {
    match timestamp {
        trandb_client::Timestamp::ZERO => Value::Null,
        timestamp => Value::String(timestamp.to_string()),
    }
}

/// Bytes as text if they are UTF-8, else escaped.
pub(crate) fn bytes(bytes: &[u8]) -> Value {
    Value::String(match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.escape_ascii().to_string(),
    })
}

/// Bytes in hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Bytes from hexadecimal.
pub(crate) fn unhex(text: &str) -> Result<bytes::Bytes, String> {
    let digits: Option<Vec<u8>> = text.chars().map(|c| c.to_digit(16).map(|digit| digit as u8)).collect();
    match digits {
        Some(digits) if digits.len() % 2 == 0 => {
            Ok(digits.as_chunks().0.iter().map(|[high, low]| high << 4 | low).collect::<Vec<u8>>().into())
        }
        _ => Err("not an even number of hexadecimal digits".to_owned()),
    }
}

/// Formats a value for a cell.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}

/// Truncates text to `chars_max`, and escapes control characters so that a value cannot break the line or control the terminal.
pub(crate) fn escaped(text: &str, chars_max: usize) -> String {
    let mut cell = String::new();
    for (count, c) in text.chars().enumerate() {
        if count == chars_max {
            cell.push('…');
            break;
        }
        if c.is_control() {
            cell.extend(c.escape_default());
        } else {
            cell.push(c);
        }
    }
    cell
}

/// A field that a spreadsheet shows as it is: an apostrophe precedes text that it would evaluate.
fn csv_cell(text: &str) -> String {
    let guard = if is_formula(text) { "'" } else { "" };
    // In some locales, spreadsheets split lines at semicolons or tabs.
    match text.contains([',', ';', '\t', '"', '\n', '\r']) {
        true => format!("\"{guard}{}\"", text.replace('"', "\"\"")),
        false => format!("{guard}{text}"),
    }
}

fn is_formula(text: &str) -> bool {
    let is_number = !text.ends_with(char::is_alphabetic) && text.parse::<f64>().is_ok();
    let start = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    let has_sign = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    (has_sign && !is_number && text != "-") || text.starts_with(['\t', '\r'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn print(format: Format) -> String {
        let mut rows = Rows::new(&["key", "value"]);
        rows.push(vec![json!("a"), json!("x, \"y\"\nz\u{1b}[31m")]);
        rows.push(vec![json!("long"), json!("l".repeat(70))]);
        let mut out = Vec::new();
        rows.print(format, &mut out).expect("memory");
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn tables_truncate_cells_and_escape_control_characters() {
        let expected = format!("KEY   VALUE\na     x, \"y\"\\nz\\u{{1b}}[31m\nlong  {}…\n", "l".repeat(60));
        assert_eq!(print(Format::Table), expected);
    }

    #[test]
    fn csv_is_quoted_where_it_must_be() {
        let expected = format!("key,value\na,\"x, \"\"y\"\"\nz\u{1b}[31m\"\nlong,{}\n", "l".repeat(70));
        assert_eq!(print(Format::Csv), expected);
    }

    #[test]
    fn csv_has_no_formulas() {
        for text in ["=1+1", "+A1", "-2+3", "@SUM(A1)", " =1", "＝1", "-Infinity"] {
            assert_eq!(csv_cell(text), format!("'{text}"));
        }
        assert_eq!(csv_cell("\t=1"), "\"'\t=1\"");
        assert_eq!(csv_cell("=IF(1,\"a\")"), "\"'=IF(1,\"\"a\"\")\"");
        for text in ["-", "-5", "+1.5", "-1e-3", "a=b", ""] {
            assert_eq!(csv_cell(text), text);
        }
    }

    #[test]
    fn query_results_keep_nulls_and_repeated_names() {
        let print = |format| {
            let mut rows = Rows::named(["id", "id", "id_2", "=a,b"].map(str::to_owned).into());
            rows.push(vec![json!("1"), json!(""), Value::Null, json!("-")]);
            let mut out = Vec::new();
            rows.print(format, &mut out).expect("memory");
            String::from_utf8(out).expect("text")
        };
        assert_eq!(print(Format::Csv), "id,id,id_2,\"'=a,b\"\n1,\"\",,-\n");
        let objects: Value = serde_json::from_str(&print(Format::Json)).expect("is JSON");
        assert_eq!(objects, json!([{ "id": "1", "id_3": "", "id_2": null, "=a,b": "-" }]));
    }

    #[test]
    fn json_is_complete() {
        let value: Value = serde_json::from_str(&print(Format::Json)).expect("is JSON");
        assert_eq!(value[1]["value"], json!("l".repeat(70)));
    }

    #[test]
    fn hexadecimal_round_trips() {
        assert_eq!(
            unhex(&hex(b"\x00\xffab")).expect("even"),
            "\x00\u{ff}ab".chars().map(|c| c as u8).collect::<Vec<_>>()
        );
        assert!(unhex("abc").is_err() && unhex("zz").is_err());
    }
}
