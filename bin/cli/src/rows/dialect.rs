//! The start of a CSV file: lines before the first record, the delimiter, and the kind of line end.

use super::super::failure::{IO, USAGE};
use super::Fault;
use super::columns::ColumnArgs;
use super::encoding::Decoded;
use std::io::{self, BufRead};

/// Bytes of the first record that are examined for a delimiter.
const SAMPLE_BYTES_MAX: usize = 64 << 10;

/// The detected layout of a CSV file.
#[derive(Debug)]
pub(super) struct Dialect {
    pub(super) delimiter: u8,
    /// The first line of the first record, with its line end. It has been taken from the input.
    pub(super) first_line: Vec<u8>,
    /// Lines before the first record.
    pub(super) skipped_lines: u64,
}

impl Dialect {
    /// Reads past the lines of `--skip-lines`, blank lines, and Excel's `sep=` line.
    pub(super) fn detect(input: &mut Decoded, args: &ColumnArgs) -> Result<Self, Fault> {
        let (mut delimiter, mut skipped_lines) = (args.delimiter, 0);
        loop {
            let fault = |exit, why| Fault { line: skipped_lines + 1, why, fatal: Some(exit) };
            let line = read_line(input).map_err(|error| fault(IO, error.to_string()))?;
            let is_blank = line.iter().all(|byte| b",; \t\r\n".contains(byte));
            match line[..] {
                [_, ..] if skipped_lines < args.skip_lines || is_blank => {}
                [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', named, b'\r' | b'\n', ..] => {
                    delimiter.get_or_insert(named);
                }
                _ => {
                    let delimiter = delimiter.map_or_else(|| sniff(&line), Ok);
                    let delimiter = delimiter.map_err(|why| fault(USAGE, why))?;
                    return Ok(Self { delimiter, first_line: line, skipped_lines });
                }
            }
            skipped_lines += u64::from(matches!(line.last(), Some(b'\r' | b'\n')));
        }
    }
}

/// Reads one line with its terminator (LF, CRLF or CR), up to [`SAMPLE_BYTES_MAX`] bytes.
fn read_line(input: &mut Decoded) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') && line.len() < SAMPLE_BYTES_MAX {
        match input.fill_buf()?.first() {
            Some(&byte) if byte == b'\n' || line.last() != Some(&b'\r') => line.push(byte),
            _ => break,
        }
        input.consume(1);
    }
    Ok(line)
}

/// The first delimiter outside of quotes.
fn sniff(line: &[u8]) -> Result<u8, String> {
    let unquoted: Vec<u8> = line.split(|&byte| byte == b'"').step_by(2).flatten().copied().collect();
    match unquoted.iter().find(|byte| b",;\t".contains(byte)) {
        Some(&other) if other != b',' && unquoted.contains(&b',') => {
            let (name, option) = if other == b';' { ("semicolons", "';'") } else { ("tabs", "tab") };
            Err(format!("the line has both {name} and commas: give --delimiter {option} or --delimiter ','"))
        }
        Some(&first) => Ok(first),
        None => Ok(if unquoted.contains(&b'|') { b'|' } else { b',' }),
    }
}
