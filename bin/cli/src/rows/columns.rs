//! Which columns of a CSV file hold the key and the value.
//!
//! A file with exactly the header that `export` writes is read byte for byte. In any other file, names match in any case, columns without a
//! name must be empty, and fields must be UTF-8.

use super::{Row, lifetime_of};
use bytes::Bytes;
use csv::ByteRecord;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_128;

/// The column in which `export` writes expiry times. No ordinary file has a column of this name.
pub(super) const EXPIRY: &str = "trandb_expires_ms";

/// The most rows of a file whose key column is guessed. Checking that their keys differ takes about 25 bytes of memory for each.
const GUESSED_KEYS_MAX: usize = 10_000_000;

/// The options for CSV.
#[derive(clap::Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ColumnArgs {
    /// CSV: the key column, by name, or by number (from 1) with --no-header. Defaults to the column `key`, or
    /// else the first column if its values are unique.
    #[arg(long, value_name = "COLUMN")]
    pub(crate) key_column: Option<String>,
    /// CSV: the value column; other columns except the key are ignored. Defaults to the remaining column or,
    /// if there are several, a JSON object of all of them.
    #[arg(long, value_name = "COLUMN")]
    pub(crate) value_column: Option<String>,
    /// CSV: treat the first line as data, not as a header.
    #[arg(long)]
    pub(crate) no_header: bool,
    /// CSV: the field delimiter, or `tab`. By default a comma, semicolon, tab or | is detected from the first
    /// line.
    #[arg(long, value_name = "CHARACTER", value_parser = delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// CSV: skip this many lines at the start, such as a title.
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub(crate) skip_lines: u64,
    /// CSV: store fields that are not valid UTF-8 unchanged instead of rejecting them.
    #[arg(long)]
    pub(crate) binary: bool,
}

fn delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected `tab`, or one ASCII character other than a quote or a line end".to_owned()),
    }
}

/// The positions of key and value in a record.
#[derive(Debug)]
pub(super) struct Columns {
    /// Trimmed; numbers if the file has no header.
    names: Vec<String>,
    key: usize,
    value: Value,
    expiry: Option<usize>,
    /// Columns without a name, whose data would be lost.
    unnamed: Vec<usize>,
    /// The header is that of `export`.
    is_exact: bool,
    /// The header has spaces around its delimiters, so those around fields are not data either.
    is_padded: bool,
    accepts_binary: bool,
    has_header: bool,
    /// The digests of the keys so far, if neither the header nor an option names the key column.
    guessed_keys: Option<BTreeSet<u128>>,
}

#[derive(Debug)]
enum Value {
    /// The field as it is.
    Field(usize),
    /// An object of these fields, each with its name in JSON.
    Object(Vec<(usize, String)>),
}

impl Columns {
    /// Determines the columns from the file's first record. `first_line` is its text.
    pub(super) fn find(first: &ByteRecord, first_line: &[u8], args: &ColumnArgs) -> Result<Self, String> {
        let has_header = !args.no_header;
        let names: Vec<String> = match has_header {
            true => first.iter().map(|name| String::from_utf8_lossy(name).trim().to_owned()).collect(),
            false => (1..=first.len()).map(|number| number.to_string()).collect(),
        };
        let is_exact = has_header && [false, true].map(super::csv::header).iter().any(|h| h == first_line);
        let is_padded = has_header
            && (first.iter().skip(1).any(|name| name.starts_with(b" ") && name.trim_ascii() != b"")
                || first.iter().rev().skip(1).any(|name| name.ends_with(b" ")));
        if is_padded && first.iter().any(is_quoted_after_space) {
            return Err(QUOTE_AFTER_SPACE.to_owned());
        }
        if has_header && !args.binary && first.iter().any(|name| std::str::from_utf8(name).is_err()) {
            return Err(format!("the header {NOT_UTF8}"));
        }

        let key = match &args.key_column {
            Some(wanted) => position(&names, wanted)?,
            None if has_header => default_key(&names)?,
            None => 0,
        };
        let expiry = names.iter().position(|name| name == EXPIRY);
        let others = (0..names.len()).filter(|&index| index != key && Some(index) != expiry);
        let (named, unnamed): (Vec<usize>, Vec<usize>) = others.partition(|&index| !names[index].is_empty());
        let (value, unnamed) = match (&args.value_column, named.as_slice()) {
            (Some(wanted), _) => (Value::Field(position(&names, wanted)?), Vec::new()),
            (None, []) => {
                let why = "there is only one column, so keys have no values: give --skip-lines if this line is a title, \
                           or --delimiter if another character separates the fields";
                return Err(why.to_owned());
            }
            (None, [other]) => (Value::Field(*other), unnamed),
            (None, named) => {
                for &index in named {
                    position(&names, &names[index])?;
                }
                (Value::Object(named.iter().map(|&index| (index, json(&names[index]))).collect()), unnamed)
            }
        };
        let accepts_binary = is_exact || args.binary;
        let is_guess = args.key_column.is_none() && !names[key].eq_ignore_ascii_case("key");
        let guessed_keys = is_guess.then(BTreeSet::new);
        Ok(Self {
            names,
            key,
            value,
            expiry,
            unnamed,
            is_exact,
            is_padded,
            accepts_binary,
            has_header,
            guessed_keys,
        })
    }

    pub(super) fn guesses_key(&self) -> bool {
        self.guessed_keys.is_some()
    }

    /// Fails if a row's key shows that the guessed column is not a key, so that rows would replace each other.
    pub(super) fn check_guess(&mut self, key: &[u8]) -> Result<(), String> {
        let Some(keys) = self.guessed_keys.as_mut().filter(|_| !key.is_empty()) else { return Ok(()) };
        let name = self.names[self.key].escape_debug();
        if !keys.insert(xxh3_128(key)) {
            let key = String::from_utf8_lossy(key);
            return Err(format!(
                "column `{name}` repeats the value {key:?}, so it is not a key: name the key with --key-column; of its rows with equal keys, the last wins"
            ));
        }
        if keys.len() > GUESSED_KEYS_MAX {
            return Err(format!(
                "more than {GUESSED_KEYS_MAX} rows: confirm the key `{name}` with --key-column"
            ));
        }
        Ok(())
    }

    /// How the header was understood, unless that is obvious.
    pub(super) fn explain(&self) -> Option<String> {
        let value = match &self.value {
            Value::Field(index) => format!("column `{}`", self.names[*index].escape_debug()),
            Value::Object(fields) => format!("a JSON object of the other {} columns", fields.len()),
        };
        let key = self.names[self.key].escape_debug().to_string();
        let padding = if self.is_padded { "; spaces around fields are removed" } else { "" };
        let is_obvious = key == "key" && value == "column `value`" && !self.is_padded;
        (self.has_header && !is_obvious)
            .then(|| format!("read as the header: the key is column `{key}`, the value is {value}{padding}"))
    }

    /// Whether a record has no data. `export` writes a key that consists of spaces without quotes.
    pub(super) fn is_blank(&self, record: &ByteRecord) -> bool {
        match self.is_exact && record.len() == self.names.len() {
            true => record.as_slice().is_empty(),
            // Ctrl-Z ends some files from Windows.
            false => matches!(record.as_slice().trim_ascii(), b"" | b"\x1a"),
        }
    }

    pub(super) fn row(&self, record: &ByteRecord) -> Result<Row, String> {
        self.check(record)?;
        let expiry = self.expiry.map(|index| self.field(record, index)).filter(|field| !field.is_empty());
        let expiry = expiry.map(|field| {
            let ms = std::str::from_utf8(field).ok().and_then(|text| text.parse().ok());
            lifetime_of(ms.ok_or_else(|| format!("{EXPIRY} is not a number of milliseconds"))?)
        });
        let key = Bytes::copy_from_slice(self.field(record, self.key));
        Ok(Row { key, value: self.value(record)?.into(), lifetime: expiry.transpose()? })
    }

    fn check(&self, record: &ByteRecord) -> Result<(), String> {
        let count = self.names.len();
        let required = self.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let has_data = |index: &usize| !self.field(record, *index).trim_ascii().is_empty();
        if self.is_padded && record.iter().any(is_quoted_after_space) {
            return Err(QUOTE_AFTER_SPACE.to_owned());
        }
        if record.len() < required || (count..record.len()).any(|index| has_data(&index)) {
            return Err(format!("{} fields, where the first line has {count}", record.len()));
        }
        if let Some(index) = self.unnamed.iter().copied().find(has_data) {
            let number = index + 1;
            return Err(format!("column {number} has data and no name: name it, or give --value-column"));
        }

        let is_named = |index: usize, name: &str| {
            self.field(record, index).trim_ascii().eq_ignore_ascii_case(name.as_bytes())
        };
        let is_header = self.names.iter().enumerate().all(|(index, name)| is_named(index, name))
            || (is_named(0, "key") && is_named(1, "value"));
        if self.has_header && !self.is_exact && is_header {
            return Err(
                "this line is a header: remove it, or give --skip-lines if a title precedes it".to_owned()
            );
        }
        Ok(())
    }

    fn field<'a>(&self, record: &'a ByteRecord, index: usize) -> &'a [u8] {
        let field = record.get(index).unwrap_or_default();
        if self.is_padded { field.trim_ascii() } else { field }
    }

    fn value(&self, record: &ByteRecord) -> Result<Vec<u8>, String> {
        let text = |index: usize| {
            std::str::from_utf8(self.field(record, index))
                .map_err(|_| format!("column `{}` {NOT_UTF8}", self.names[index]))
        };
        if !self.accepts_binary {
            text(self.key)?;
        }
        let fields = match &self.value {
            Value::Field(index) if self.accepts_binary => return Ok(self.field(record, *index).to_vec()),
            Value::Field(index) => return Ok(text(*index)?.into()),
            Value::Object(fields) => fields,
        };
        let mut object = Vec::with_capacity(record.as_slice().len() + 16 * fields.len());
        for (place, (index, name)) in fields.iter().enumerate() {
            object.push(if place == 0 { b'{' } else { b',' });
            object.extend_from_slice(name.as_bytes());
            object.push(b':');
            object.extend_from_slice(json(text(*index)?).as_bytes());
        }
        object.push(b'}');
        Ok(object)
    }
}

const NOT_UTF8: &str = "is not UTF-8: save the file as UTF-8, or give --binary and a single value column";

const QUOTE_AFTER_SPACE: &str = "a space precedes an opening quote: remove the spaces after the delimiters";

/// The parser takes such a quote for data, and splits the field at its delimiters.
fn is_quoted_after_space(field: &[u8]) -> bool {
    field.starts_with(b" ") && field.trim_ascii_start().starts_with(b"\"")
}

/// The column of that name; in another case only if none has it exactly.
fn position(names: &[String], wanted: &str) -> Result<usize, String> {
    let is_there = names.iter().any(|name| name == wanted);
    let matches = |name: &str| if is_there { name == wanted } else { name.eq_ignore_ascii_case(wanted) };
    let mut found = (0..names.len()).filter(|&index| matches(&names[index]));
    match (found.next(), found.next()) {
        (Some(index), None) => Ok(index),
        (None, _) => Err(format!("there is no column `{wanted}`, only {}", names.join(", "))),
        _ => Err(format!("there are several columns `{wanted}`")),
    }
}

/// The column `key`, or else the first one, unless the line does not look like a header that begins with a key.
fn default_key(names: &[String]) -> Result<usize, String> {
    if names.iter().any(|name| name.eq_ignore_ascii_case("key")) {
        return position(names, "key");
    }
    let first = names.first().map_or("", String::as_str);
    let is_digit = |character: char| character.is_ascii_digit();
    if first.starts_with(is_digit) || (first.contains(is_digit) && first.contains(['/', ':'])) {
        return Err(format!(
            "`{first}` looks like a key, not like the name of a column: give --no-header, --skip-lines, or --key-column if this is the header"
        ));
    }
    if first.eq_ignore_ascii_case("value") || first == EXPIRY {
        return Err(format!("the first column is `{first}`, and none is `key`: give --key-column"));
    }
    Ok(0)
}

fn json(text: &str) -> String {
    serde_json::to_string(text).expect("text is always JSON")
}
