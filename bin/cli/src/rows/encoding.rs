//! Text files as editors and spreadsheets save them: with a byte order mark, or in UTF-16.

use std::io::{self, BufRead, BufReader, Cursor, Read};

/// Bytes that are read from a file at a time.
const BUFFER_BYTES: usize = 256 << 10;

/// A file as UTF-8, without a byte order mark.
pub(crate) type Decoded = BufReader<Box<dyn Read + Send>>;

/// Removes a byte order mark, and converts UTF-16 to UTF-8.
///
/// # Errors
/// `InvalidData` for UTF-32 and for compressed files, with the remedy.
pub(crate) fn decode(mut input: Box<dyn Read + Send>) -> io::Result<Decoded> {
    let mut head = Vec::new();
    input.by_ref().take(4).read_to_end(&mut head)?;

    let (mark_bytes, unit): (usize, Option<UnitOf>) = match head[..] {
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] => {
            return Err(invalid("the file is UTF-32: save it as UTF-8"));
        }
        [0x1f, 0x8b, 8, _] => return Err(invalid("the file is compressed with gzip: decompress it first")),
        [b'P', b'K', 3, 4] => {
            return Err(invalid("the file is a ZIP archive or a workbook: unpack it, or save it as CSV"));
        }
        [0xef, 0xbb, 0xbf, ..] => (3, None),
        [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
        // Without a mark, UTF-16 is recognized by two ASCII characters.
        [1..=0x7f, 0, 1..=0x7f, 0] => (0, Some(u16::from_le_bytes)),
        [0, 1..=0x7f, 0, 1..=0x7f] => (0, Some(u16::from_be_bytes)),
        _ => (0, None),
    };
    let input = Cursor::new(head.split_off(mark_bytes)).chain(input);
    let input: Box<dyn Read + Send> = match unit {
        None => Box::new(input),
        Some(unit) => Box::new(Utf16 { input: BufReader::new(input), unit, pending: Cursor::default() }),
    };
    Ok(BufReader::with_capacity(BUFFER_BYTES, input))
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Reads a code unit in one byte order.
type UnitOf = fn([u8; 2]) -> u16;

/// Reads UTF-16 and returns UTF-8.
struct Utf16<R> {
    input: BufReader<R>,
    unit: UnitOf,
    /// Converted and not yet returned.
    pending: Cursor<Vec<u8>>,
}

impl<R: Read> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<u16> {
        let mut bytes = [0; 2];
        self.input.read_exact(&mut bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => invalid("the file ends within a UTF-16 character"),
            _ => error,
        })?;
        Ok((self.unit)(bytes))
    }

    /// Converts the buffered input, up to a whole character.
    fn convert(&mut self) -> io::Result<String> {
        let count = self.input.fill_buf()?.len().div_ceil(2);
        let mut units = (0..count).map(|_| self.next_unit()).collect::<io::Result<Vec<u16>>>()?;
        if units.last().is_some_and(|last| (0xd800..0xdc00).contains(last)) {
            units.push(self.next_unit()?);
        }
        String::from_utf16(&units).map_err(|_| invalid("the file begins as UTF-16, and is not valid UTF-16"))
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.pending.fill_buf()?.is_empty() {
            self.pending = Cursor::new(self.convert()?.into_bytes());
        }
        self.pending.read(buffer)
    }
}
