//! The binary format of `COPY`: a header, rows of length-prefixed values, and a trailer.

use super::{CopyIn, Part, ROW_BYTES_MAX};
use bytes::{Buf, Bytes};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_binary, to_binary};

/// The header: a signature, flags, and the length of the header extension.
const HEAD: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// The trailer, which takes the place of a column count.
const END: i16 = -1;

fn malformed(why: impl Into<String>) -> SqlError {
    SqlError::new(state::BAD_COPY_FILE_FORMAT, why)
}

fn row(values: &[Value], types: &[Type]) -> Result<Vec<u8>> {
    let mut out = (values.len() as i16).to_be_bytes().to_vec();
    for (value, ty) in values.iter().zip(types) {
        if value.is_null() {
            out.extend((-1_i32).to_be_bytes());
            continue;
        }
        let mut bytes = Vec::new();
        to_binary(value, *ty, &mut bytes)?;
        out.extend((bytes.len() as i32).to_be_bytes());
        out.extend(bytes);
    }
    Ok(out)
}

/// Encodes rows as messages, with the header before the first row and the trailer after the last.
pub(super) fn messages(rows: &[Vec<Value>], types: &[Type], part: Part) -> Result<Vec<Vec<u8>>> {
    let mut all = rows.iter().map(|values| row(values, types)).collect::<Result<Vec<_>>>()?;
    if part.is_last {
        all.push(END.to_be_bytes().to_vec());
    }
    if let Some(first) = all.first_mut().filter(|_| part.is_first) {
        first.splice(..0, HEAD.iter().copied());
    }
    Ok(all)
}

impl CopyIn {
    /// Returns the rows that are complete.
    pub(super) fn take_binary(&mut self, bytes: &[u8], is_last: bool) -> Result<Vec<Vec<Value>>> {
        self.buffer.extend(bytes);
        let mut rest = Bytes::from(std::mem::take(&mut self.buffer));
        let mut rows = Vec::new();
        if self.line == 0 && rest.len() >= HEAD.len() {
            if !rest.starts_with(&HEAD[..11]) {
                return Err(malformed("COPY file signature not recognized"));
            }
            if rest[11..HEAD.len()] != HEAD[11..] {
                return Err(SqlError::unsupported("a binary COPY with flags or an extension"));
            }
            rest.advance(HEAD.len());
            self.line = 1;
        }
        while self.line > 0 && !self.is_over {
            let mut ahead = rest.clone();
            let Some(row) = self.binary_row(&mut ahead).map_err(|error| self.place(error))? else { break };
            rest = ahead;
            match row {
                Some(row) => rows.push(row),
                None => self.is_over = true,
            }
            self.line += 1;
        }
        // The trailer is optional after a complete row.
        if is_last && !self.is_over && (self.line == 0 || !rest.is_empty()) {
            return Err(self.place(malformed("unexpected EOF in COPY data")));
        }
        if rest.len() > ROW_BYTES_MAX {
            return Err(self.place(Self::too_large()));
        }
        self.buffer = rest.to_vec();
        Ok(rows)
    }

    /// The next row, or `None` if it is incomplete. The last one is the trailer.
    fn binary_row(&self, bytes: &mut Bytes) -> Result<Option<Option<Vec<Value>>>> {
        let Ok(count) = bytes.try_get_i16() else { return Ok(None) };
        if count == END {
            return Ok(Some(None));
        }
        if usize::try_from(count) != Ok(self.places.len()) {
            return Err(malformed(format!("row field count is {count}, expected {}", self.places.len())));
        }
        let mut values = Vec::with_capacity(self.places.len());
        for place in &self.places {
            let column = &self.change.table.columns[*place];
            let Ok(length) = bytes.try_get_i32() else { return Ok(None) };
            let value = match usize::try_from(length) {
                Err(_) if length == -1 => Value::Null,
                Err(_) => return Err(malformed("invalid field size")),
                Ok(length) if length > ROW_BYTES_MAX => return Err(Self::too_large()),
                Ok(length) if length > bytes.len() => return Ok(None),
                Ok(length) => from_binary(bytes.split_to(length), column.ty())?,
            };
            values.push(trandb_sql_expr::functions::fit(value, column.ty(), column.modifier(), false)?);
        }
        Ok(Some(Some(values)))
    }
}
