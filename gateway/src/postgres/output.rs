//! What a client is sent.

use bytes::{BufMut, BytesMut};
use pgwire::messages::data::{FieldDescription, ParameterDescription, RowDescription};
use pgwire::messages::response::{
    CommandComplete, ErrorResponse, NoticeResponse, ReadyForQuery, TransactionStatus,
};
use pgwire::messages::{Message, startup};
use trandb_sql::bind::Field;
use trandb_sql::exec::Row;
use trandb_sql::expr::Environment;
use trandb_sql::session::{OTHER_COLUMNS, Status, shown};
use trandb_sql::types::Type;
use trandb_sql::value::{Value, to_binary};
use trandb_sql::{Result, SqlError};

/// Bytes of an error's message and detail: clients take no longer ones.
const TEXT_BYTES_MAX: usize = 8000;

/// Messages that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct Output(BytesMut);

fn cut(text: &str) -> String {
    let mut end = text.len().min(TEXT_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].replace('\0', " ")
}

impl Output {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Bytes that are no message: the answer to a question about TLS.
    pub(super) fn raw(&mut self, byte: u8) {
        self.0.put_u8(byte);
    }

    pub(super) fn push(&mut self, message: &impl Message) {
        let start = self.0.len();
        if let Err(error) = message.encode(&mut self.0) {
            // Only messages that are too long are refused, and texts are cut before.
            tracing::error!(%error, "a message of the PostgreSQL protocol cannot be written");
            self.0.truncate(start);
        }
    }

    fn fields(error: &SqlError, severity: &str) -> Vec<(u8, String)> {
        let error = error.fields();
        let mut fields = vec![
            (b'S', severity.to_owned()),
            (b'V', severity.to_owned()),
            (b'C', error.state.to_owned()),
            (b'M', cut(&error.message)),
        ];
        let others = [
            (b'D', &error.detail),
            (b'H', &error.hint),
            (b't', &error.table),
            (b'c', &error.column),
            (b'n', &error.constraint),
        ];
        fields.extend(others.into_iter().filter_map(|(key, text)| Some((key, cut(text.as_ref()?)))));
        fields.extend(error.position.map(|position| (b'P', position.to_string())));
        // Drivers know this error by the routine of PostgreSQL that raises it, and prepare the statement again.
        if error.message == OTHER_COLUMNS {
            fields.push((b'R', "RevalidateCachedQuery".to_owned()));
        }
        fields
    }

    pub(super) fn error(&mut self, error: &SqlError) {
        self.push(&ErrorResponse::new(Self::fields(error, "ERROR")));
    }

    /// An error after which the connection ends.
    pub(super) fn fatal(&mut self, error: &SqlError) {
        self.push(&ErrorResponse::new(Self::fields(error, "FATAL")));
    }

    pub(super) fn notice(&mut self, severity: &str, message: &str) {
        let state = if severity == "WARNING" { "01000" } else { "00000" };
        self.push(&NoticeResponse::new(Self::fields(&SqlError::new(state, message), severity)));
    }

    pub(super) fn parameter(&mut self, name: &str, value: &str) {
        self.push(&startup::ParameterStatus::new(name.to_owned(), value.to_owned()));
    }

    pub(super) fn ready(&mut self, status: Status) {
        self.push(&ReadyForQuery::new(match status {
            Status::Idle => TransactionStatus::Idle,
            Status::Open => TransactionStatus::Transaction,
            Status::Failed => TransactionStatus::Error,
        }));
    }

    pub(super) fn done(&mut self, tag: &str) {
        self.push(&CommandComplete::new(tag.to_owned()));
    }

    pub(super) fn parameter_types(&mut self, types: &[Type]) {
        self.push(&ParameterDescription::new(types.iter().map(|ty| ty.oid()).collect()));
    }

    pub(super) fn columns(&mut self, fields: &[Field], formats: &[i16]) {
        let description = |(at, field): (usize, &Field)| {
            let (table, column) = field.source.unwrap_or_default();
            FieldDescription::new(
                field.name.clone(),
                table as i32,
                column as i16,
                field.ty.oid(),
                field.ty.size(),
                field.modifier.0,
                format_of(formats, at),
            )
        };
        self.push(&RowDescription::new(fields.iter().enumerate().map(description).collect()));
    }

    /// A row, each column in the format that is asked for.
    pub(super) fn row(
        &mut self,
        row: &Row,
        fields: &[Field],
        formats: &[i16],
        names: Option<&Environment>,
    ) -> Result<()> {
        let start = self.0.len();
        self.0.put_u8(b'D');
        self.0.put_i32(0);
        self.0.put_i16(row.len() as i16);
        let mut binary = Vec::new();
        for (at, (value, field)) in row.iter().zip(fields).enumerate() {
            if value.is_null() {
                self.0.put_i32(-1);
            } else if format_of(formats, at) == 1 {
                binary.clear();
                if let Err(error) = to_binary(value, field.ty, &mut binary) {
                    self.0.truncate(start);
                    return Err(error);
                }
                self.0.put_i32(binary.len() as i32);
                self.0.put_slice(&binary);
            } else if let Value::Text(text) = value {
                self.0.put_i32(text.len() as i32);
                self.0.put_slice(text.as_bytes());
            } else {
                let text = shown(value, field.ty, names);
                self.0.put_i32(text.len() as i32);
                self.0.put_slice(text.as_bytes());
            }
        }
        let length = (self.0.len() - start - 1) as i32;
        self.0[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }
}

/// The format of a column: one for all, or one for each; text where nothing is said.
pub(super) fn format_of(formats: &[i16], at: usize) -> i16 {
    match formats {
        [] => 0,
        [all] => *all,
        each => each.get(at).copied().unwrap_or(0),
    }
}
