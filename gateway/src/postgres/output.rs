//! Encodes and buffers outgoing messages.

use bytes::{BufMut, BytesMut};
use pgwire::messages::Message;
use pgwire::messages::data::ParameterDescription;
use pgwire::messages::response::{ReadyForQuery, TransactionStatus};
use trandb_sql::bind::Field;
use trandb_sql::session::{Settings, Status};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, SqlReason};
use trandb_sql_service::session::encoding::{Encoding, encode, encode_binary, encode_lossy};
use trandb_sql_service::session::{RowFormat, report_text};

/// The memory that is kept between rows for the text of a value.
const TEXT_BYTES_KEPT: usize = 1024;

/// The memory that is kept for messages once they are sent.
const BUFFER_BYTES_KEPT: usize = 256 << 10;

/// Messages that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct Output {
    buffer: BytesMut,
    /// The bytes at the start of the buffer that have been sent.
    sent: usize,
    /// The text of the value that is being written.
    text: String,
    /// The same in binary format.
    binary: Vec<u8>,
    encoding: Encoding,
    /// The settings as last reported to the client.
    reported: Option<Settings>,
}

impl Output {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.buffer[self.sent..]
    }

    pub(super) fn len(&self) -> usize {
        self.buffer.len() - self.sent
    }

    /// Removes bytes that have been sent.
    pub(super) fn advance(&mut self, bytes: usize) {
        self.sent += bytes;
        if self.sent == self.buffer.len() {
            self.sent = 0;
            self.buffer.clear();
            if self.buffer.capacity() > BUFFER_BYTES_KEPT {
                self.buffer = BytesMut::new();
            }
        }
    }

    /// Removes the messages that were written since [`Self::len`] returned this.
    pub(super) fn truncate(&mut self, len: usize) {
        self.buffer.truncate(self.sent + len);
    }

    /// Writes a byte outside any message: the response to an SSL request.
    pub(super) fn raw(&mut self, byte: u8) {
        self.buffer.put_u8(byte);
    }

    pub(super) fn push(&mut self, message: &impl Message) {
        let start = self.buffer.len();
        if let Err(error) = message.encode(&mut self.buffer) {
            // Only oversized messages fail to encode, and texts are truncated beforehand.
            tracing::error!(%error, "cannot encode a PostgreSQL protocol message");
            self.buffer.truncate(start);
        }
    }

    fn fields(error: &SqlError, severity: &str) -> Vec<(u8, String)> {
        let (code, error) = (error.code(), error.fields());
        let mut fields = vec![
            (b'S', severity.to_owned()),
            (b'V', severity.to_owned()),
            (b'C', code.to_owned()),
            (b'M', report_text(&error.message)),
        ];
        let others = [
            (b'D', &error.detail),
            (b'H', &error.hint),
            (b'W', &error.context),
            (b's', &error.schema),
            (b't', &error.table),
            (b'c', &error.column),
            (b'n', &error.constraint),
            (b'd', &error.data_type),
        ];
        fields.extend(others.into_iter().filter_map(|(key, text)| Some((key, report_text(text.as_ref()?)))));
        fields.extend(error.position.map(|position| (b'P', position.to_string())));
        // Drivers know this error by the routine of PostgreSQL that raises it, and prepare the statement again.
        if error.reason == Some(SqlReason::ResultTypeChanged) {
            fields.push((b'R', "RevalidateCachedQuery".to_owned()));
        }
        fields
    }

    /// Starts a message that has text in the client's encoding, which pgwire cannot write. Returns where it starts.
    fn start(&mut self, kind: u8) -> usize {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(&[kind, 0, 0, 0, 0]);
        start
    }

    fn end(&mut self, start: usize) {
        let length = (self.buffer.len() - start - 1) as i32;
        self.buffer[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
    }

    fn string(&mut self, text: &str) {
        self.buffer.extend_from_slice(&encode_lossy(text, self.encoding));
        self.buffer.extend_from_slice(&[0]);
    }

    fn report(&mut self, kind: u8, error: &SqlError, severity: &str) {
        let start = self.start(kind);
        for (key, text) in Self::fields(error, severity) {
            self.buffer.put_u8(key);
            self.string(&text);
        }
        self.buffer.put_u8(0);
        self.end(start);
    }

    pub(super) fn error(&mut self, error: &SqlError) {
        self.report(b'E', error, "ERROR");
    }

    /// An error after which the connection ends.
    pub(super) fn fatal(&mut self, error: &SqlError) {
        self.report(b'E', error, "FATAL");
    }

    pub(super) fn notice(&mut self, severity: &str, notice: &SqlError) {
        self.report(b'N', notice, severity);
    }

    pub(super) fn notification(&mut self, connection: i32, channel: &str, payload: &str) {
        let start = self.start(b'A');
        self.buffer.put_i32(connection);
        self.string(channel);
        self.string(payload);
        self.end(start);
    }

    /// The client's encoding, in both directions.
    pub(super) fn encoding(&self) -> Encoding {
        self.encoding
    }

    pub(super) fn follow_settings(&mut self, settings: &Settings) {
        self.encoding = if settings.known().is_latin1 { Encoding::Latin1 } else { Encoding::Utf8 };
    }

    /// Reports the settings that the client does not know yet.
    pub(super) fn report_settings(&mut self, settings: &Settings) {
        self.follow_settings(settings);
        let reported = self.reported.replace(settings.clone());
        for (name, value) in settings.reported() {
            if reported.as_ref().and_then(|reported| reported.get(name)) != Some(value) {
                let start = self.start(b'S');
                self.string(name);
                self.string(&report_text(value));
                self.end(start);
            }
        }
    }

    pub(super) fn ready(&mut self, status: Status) {
        self.push(&ReadyForQuery::new(match status {
            Status::Idle => TransactionStatus::Idle,
            Status::Open => TransactionStatus::Transaction,
            Status::Failed => TransactionStatus::Error,
        }));
    }

    pub(super) fn done(&mut self, tag: &str) {
        let start = self.start(b'C');
        self.string(tag);
        self.end(start);
    }

    pub(super) fn parameter_types(&mut self, oids: Vec<u32>) {
        self.push(&ParameterDescription::new(oids));
    }

    pub(super) fn columns(&mut self, fields: &[Field], formats: &[i16]) {
        let start = self.start(b'T');
        self.buffer.put_i16(fields.len() as i16);
        for (at, field) in fields.iter().enumerate() {
            let (table, column) = field.source.unwrap_or_default();
            self.string(&field.name);
            let mut numbers = [0; 18];
            let mut rest = &mut numbers[..];
            rest.put_i32(table as i32);
            rest.put_i16(column as i16);
            rest.put_u32(field.ty.oid());
            rest.put_i16(field.ty.size());
            rest.put_i32(field.modifier.typmod());
            rest.put_i16(format_of(formats, at));
            self.buffer.extend_from_slice(&numbers);
        }
        self.end(start);
    }

    /// A row of `COPY`.
    pub(super) fn copy_data(&mut self, row: &[u8]) -> Result<()> {
        let row = encode(row, self.encoding)?;
        let start = self.start(b'd');
        self.buffer.put_slice(&row);
        self.end(start);
        Ok(())
    }

    /// Writes a row, each column in its requested format.
    pub(super) fn row(&mut self, row: &[Value], format: RowFormat<'_>) -> Result<()> {
        let start = self.start(b'D');
        self.buffer.put_i16(row.len() as i16);
        self.end_with_values(start, row, format)
    }

    pub(super) fn function_result(&mut self, value: &Value, format: RowFormat<'_>) -> Result<()> {
        let start = self.start(b'V');
        self.end_with_values(start, std::slice::from_ref(value), format)
    }

    /// Completes the message at `start`, or removes it if a value cannot be encoded.
    #[inline]
    fn end_with_values(&mut self, start: usize, row: &[Value], format: RowFormat<'_>) -> Result<()> {
        let (mut binary, mut text) = (std::mem::take(&mut self.binary), std::mem::take(&mut self.text));
        for (at, (value, field)) in row.iter().zip(format.fields).enumerate() {
            let written = if value.is_null() {
                self.buffer.put_i32(-1);
                Ok(())
            } else if format_of(format.codes, at) == 1 {
                encode_binary(value, field.ty, self.encoding, &mut binary).map(|()| self.column(&binary))
            } else {
                self.text_column(format.text_in(value, field.ty, &mut text))
            };
            written.inspect_err(|_| self.buffer.truncate(start))?;
        }
        if text.capacity() <= TEXT_BYTES_KEPT {
            self.text = text;
        }
        if binary.capacity() <= TEXT_BYTES_KEPT {
            self.binary = binary;
        }
        self.end(start);
        Ok(())
    }

    fn text_column(&mut self, text: &str) -> Result<()> {
        encode(text.as_bytes(), self.encoding).map(|bytes| self.column(&bytes))
    }

    fn column(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(&(bytes.len() as i32).to_be_bytes());
        self.buffer.extend_from_slice(bytes);
    }
}

/// The format of a column. `formats` has one code for all columns or one for each; the default is text.
pub(super) fn format_of<T: Copy + Default>(formats: &[T], at: usize) -> T {
    match formats {
        [all] => *all,
        each => each.get(at).copied().unwrap_or_default(),
    }
}
