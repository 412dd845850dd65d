//! `COPY`: bulk transfer of rows in text or binary format.

mod binary;
mod ingest;
mod options;
pub(crate) mod statement;
mod text;

pub use options::Format;

use crate::shown;
use text::LineEnd;
use trandb_sql_exec::operators::dml::Written;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Change, ChangeKind, Expr};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The size limit of one row.
const ROW_BYTES_MAX: usize = 64 << 20;

/// How the rows of a `COPY FROM` are written.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    /// None has been written yet.
    Starting,
    /// The transaction buffers so many bytes of input for a table that was empty, and can still switch to bulk ingest.
    Buffered(u64),
    /// The method is fixed for the rest of the statement.
    Settled,
    /// It has switched to bulk ingest, into new keyspaces that replace the table's.
    Switched,
}

/// The position of a batch within its `COPY`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Part {
    pub(crate) is_first: bool,
    pub(crate) is_last: bool,
}

impl Format {
    /// Writes rows, each as a message of its own: drivers rely on that.
    ///
    /// # Errors
    /// A value's type has no binary format.
    pub(crate) fn messages(
        &self,
        names: &[String],
        types: &[Type],
        rows: &[Vec<Value>],
        part: Part,
        objects: &Environment,
    ) -> Result<Vec<Vec<u8>>> {
        if self.is_binary {
            return binary::messages(rows, types, part);
        }
        let names: Vec<Value> = names.iter().map(|name| Value::text(name.clone())).collect();
        let header = (self.has_header && part.is_first).then(|| {
            Self { force_quote: options::Columns::default(), ..self.clone() }.line(
                &names,
                &vec![Type::Text; names.len()],
                objects,
            )
        });
        Ok(header.into_iter().chain(rows.iter().map(|row| self.line(row, types, objects))).collect())
    }

    fn line(&self, values: &[Value], types: &[Type], objects: &Environment) -> Vec<u8> {
        let mut out = Vec::new();
        for (number, (value, ty)) in values.iter().zip(types).enumerate() {
            if number > 0 {
                out.extend(self.delimiter.to_string().bytes());
            }
            if value.is_null() {
                out.extend(self.null.bytes());
                continue;
            }
            let text = shown(value, *ty, Some(objects));
            if self.is_csv {
                let is_special = |character: char| {
                    character == self.delimiter || character == self.quote || matches!(character, '\n' | '\r')
                };
                // Alone on its line, `\.` would end the data.
                if self.force_quote.contains(number)
                    || text.contains(is_special)
                    || text == self.null
                    || (values.len() == 1 && text == "\\.")
                {
                    out.push(self.quote as u8);
                    for byte in text.bytes() {
                        if byte == self.quote as u8 || byte == self.escape as u8 {
                            out.push(self.escape as u8);
                        }
                        out.push(byte);
                    }
                    out.push(self.quote as u8);
                } else {
                    out.extend(text.bytes());
                }
                continue;
            }
            self.push_escaped(&text, &mut out);
        }
        out.push(b'\n');
        out
    }

    /// Appends a value, escaping the characters that would end it or its line.
    fn push_escaped(&self, text: &str, out: &mut Vec<u8>) {
        let is_special = |sign: char| matches!(sign, '\\' | '\n' | '\r' | '\t') || sign == self.delimiter;
        let mut done = 0;
        for (at, sign) in text.match_indices(is_special) {
            out.extend(&text.as_bytes()[done..at]);
            out.push(b'\\');
            let written = match sign {
                "\n" => "n",
                "\r" => "r",
                "\t" => "t",
                other => other,
            };
            out.extend(written.bytes());
            done = at + sign.len();
        }
        out.extend(&text.as_bytes()[done..]);
    }
}

/// The state of a `COPY FROM`.
#[derive(Debug)]
pub struct CopyIn {
    pub(crate) change: Change,
    condition: Option<Expr>,
    written: Written,
    places: Vec<usize>,
    format: Format,
    /// Unparsed input. Clients send single rows, which are batched so that many share one request.
    pub(crate) incoming: Vec<u8>,
    buffer: Vec<u8>,
    line: usize,
    /// Known from the end of the first line on.
    line_end: Option<LineEnd>,
    /// Rows so far.
    pub count: u64,
    /// The size of the input that they came from.
    input_bytes: u64,
    is_over: bool,
    pub(crate) load: Load,
}

impl CopyIn {
    pub(crate) fn new(change: Change, condition: Option<Expr>, mut format: Format) -> Result<Self> {
        let places =
            if let ChangeKind::Insert { places, .. } = &change.kind { places.clone() } else { Vec::new() };
        format.resolve_columns(
            &places.iter().map(|place| change.table.columns[*place].name.clone()).collect::<Vec<_>>(),
        )?;
        Ok(Self {
            change,
            condition,
            written: Written::default(),
            places,
            format,
            incoming: Vec::new(),
            buffer: Vec::new(),
            line: 0,
            line_end: None,
            count: 0,
            input_bytes: 0,
            is_over: false,
            load: Load::Starting,
        })
    }

    /// Whether the input is in binary format.
    pub fn is_binary(&self) -> bool {
        self.format.is_binary
    }

    /// The types of each row's columns.
    pub fn types(&self) -> Vec<Type> {
        self.places.iter().map(|place| self.change.table.columns[*place].ty()).collect()
    }

    /// Consumes input, and returns the complete rows. At the end of the input, the last row needs no line terminator.
    ///
    /// # Errors
    /// `22P04`, or an invalid value. The error names the line.
    pub(crate) fn take(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        objects: &Environment,
    ) -> Result<Vec<Vec<Value>>> {
        if self.format.is_binary {
            self.take_binary(bytes, is_last)
        } else {
            self.take_text(bytes, is_last, objects)
        }
    }

    fn too_large() -> SqlError {
        SqlError::new(
            state::PROGRAM_LIMIT_EXCEEDED,
            format!("a row has more than {} MiB", ROW_BYTES_MAX >> 20),
        )
    }

    fn place(&self, error: SqlError) -> SqlError {
        match &error.fields().detail {
            Some(_) => error,
            None => error.detail(format!("COPY {}, line {}", self.change.table.name, self.line)),
        }
    }
}
