//! CSV according to RFC 4180: quoted fields may contain delimiters, line breaks and doubled quotes.

use super::super::failure::{CORRUPT, IO, USAGE};
use super::columns::{ColumnArgs, Columns, EXPIRY};
use super::dialect::Dialect;
use super::{Decoded, Fault, ROW_BYTES_MAX, ReadRows, Row, expiry_ms};
use csv::{ByteRecord, ReaderBuilder, WriterBuilder};
use std::io::{self, Chain, Cursor, Read};

/// The size of the read buffer.
const BUFFER_BYTES: usize = 256 << 10;

/// A sentinel row appended to the input. It ends up inside a field if a quote is never closed, which the parser does not report.
const END: &[u8] = b"\n\0trandb: end of file\0\n";

/// Reads CSV.
pub(crate) struct CsvRows {
    reader: csv::Reader<Bounded>,
    args: ColumnArgs,
    dialect: Dialect,
    /// Known from the first record on.
    columns: Option<Columns>,
    record: ByteRecord,
    /// Where the record begins, not counting the lines before the first record.
    line: u64,
    /// Where the next record begins, if lines end with a carriage return alone: the parser does not count those.
    next_line: u64,
    ended: bool,
    note: Option<String>,
    has_seen_binary: bool,
}

impl CsvRows {
    pub(crate) fn new(mut input: Decoded, args: ColumnArgs) -> Result<Self, Fault> {
        let dialect = Dialect::detect(&mut input, &args)?;
        let input = Cursor::new(dialect.first_line.clone()).chain(input).chain(END);
        let reader = ReaderBuilder::new()
            .delimiter(dialect.delimiter)
            .has_headers(false)
            .flexible(true)
            .buffer_capacity(BUFFER_BYTES)
            .from_reader(Bounded { input, left: ROW_BYTES_MAX });
        Ok(Self {
            reader,
            args,
            dialect,
            columns: None,
            record: ByteRecord::new(),
            line: 0,
            next_line: 1,
            ended: false,
            note: None,
            has_seen_binary: false,
        })
    }

    /// Reads the next record; false at the end of the file.
    fn read(&mut self) -> Result<bool, Fault> {
        if self.ended {
            return Ok(false);
        }
        self.reader.get_mut().left = ROW_BYTES_MAX;
        let read = self.reader.read_byte_record(&mut self.record);
        let last = self.record.iter().next_back().unwrap_or_default();
        let broken = match read {
            Err(_) if self.reader.get_ref().left == 0 => {
                let limit = ROW_BYTES_MAX >> 20;
                Some((CORRUPT, format!("a row of more than {limit} MiB: is a quote never closed?")))
            }
            Err(error) => Some((IO, error.to_string())),
            Ok(_) if last.ends_with(END) => Some((CORRUPT, "a quote is never closed".to_owned())),
            Ok(_) => None,
        };
        // The delimiter may be one of the characters of the last row.
        let is_end = || {
            let expected = END.trim_ascii().split(|&byte| byte == self.dialect.delimiter);
            self.record.iter().eq(expected)
        };
        self.ended = broken.is_some() || is_end();
        self.count_lines(broken.is_none());
        match broken {
            None => Ok(!self.ended),
            Some((exit, why)) => Err(self.fault(Some(exit), why)),
        }
    }

    /// Finds the line on which the record begins.
    fn count_lines(&mut self, is_complete: bool) {
        let count = |end: u8| self.record.as_slice().iter().filter(|&&byte| byte == end).count() as u64;
        // The parser takes the line feed of CRLF for part of the next record.
        let crlf = u64::from(self.dialect.first_line.ends_with(b"\r\n"));
        if self.dialect.first_line.ends_with(b"\r") {
            self.line = self.next_line;
            self.next_line += 1 + count(b'\r');
        } else if is_complete {
            self.line = (self.reader.position().line() + crlf).saturating_sub(count(b'\n') + 1);
        } else {
            self.line = self.record.position().map_or(0, csv::Position::line) + crlf;
        }
    }

    fn fault(&self, fatal: Option<u8>, why: impl Into<String>) -> Fault {
        Fault { line: self.line(), why: why.into(), fatal }
    }

    fn next_row(&mut self) -> Result<Option<Row>, Fault> {
        while self.read()? {
            if self.columns.is_none() {
                let columns = Columns::find(&self.record, &self.dialect.first_line, &self.args)
                    .map_err(|why| self.fault(Some(USAGE), why))?;
                self.note = columns.explain();
                self.columns = Some(columns);
                if !self.args.no_header {
                    continue;
                }
            }
            let line = self.line();
            if let Some(columns) = self.columns.as_mut().filter(|columns| !columns.is_blank(&self.record)) {
                let row = columns.row(&self.record).map_err(|why| Fault { line, why, fatal: None })?;
                columns.check_guess(&row.key).map_err(|why| Fault { line, why, fatal: Some(USAGE) })?;
                self.note_binary();
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// An export of binary values is indistinguishable from a text file in another encoding that has the same header.
    fn note_binary(&mut self) {
        let is_news = !self.has_seen_binary && !self.args.binary && self.note.is_none();
        if is_news && std::str::from_utf8(self.record.as_slice()).is_err() {
            self.has_seen_binary = true;
            let line = self.line();
            self.note = Some(format!(
                "line {line} is not UTF-8, and is read as bytes: if the file is text, save it as UTF-8 and import it again"
            ));
        }
    }
}

impl ReadRows for CsvRows {
    fn next(&mut self) -> Option<Result<Row, Fault>> {
        self.next_row().transpose()
    }

    fn line(&self) -> u64 {
        self.dialect.skipped_lines + self.line
    }

    fn bytes(&self) -> u64 {
        self.reader.position().byte()
    }

    fn guesses_key(&self) -> bool {
        self.columns.as_ref().is_some_and(Columns::guesses_key)
    }

    fn take_note(&mut self) -> Option<String> {
        self.note.take()
    }
}

/// A reader that fails once the current row exceeds the size limit.
struct Bounded {
    input: Chain<Chain<Cursor<Vec<u8>>, Decoded>, &'static [u8]>,
    left: u64,
}

impl Read for Bounded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.left == 0 {
            return Err(io::Error::other("the row is too long"));
        }
        let count = self.input.read(buffer)?;
        self.left = self.left.saturating_sub(count as u64);
        Ok(count)
    }
}

/// The first line of an export.
pub(super) fn header(with_expiry: bool) -> Vec<u8> {
    if with_expiry { format!("key,value,{EXPIRY}\n").into() } else { b"key,value\n".into() }
}

/// Appends rows as records.
pub(super) fn write(rows: &[Row], with_expiry: bool, out: &mut Vec<u8>) -> io::Result<()> {
    let mut writer = WriterBuilder::new().from_writer(out);
    for row in rows {
        let expiry = expiry_ms(row).map(|ms| ms.to_string()).unwrap_or_default();
        let fields = [&row.key[..], &row.value[..], expiry.as_bytes()];
        writer.write_record(&fields[..2 + usize::from(with_expiry)])?;
    }
    writer.flush()
}
