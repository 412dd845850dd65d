//! Encodes a session's results as messages.

use super::request::Request;
use super::wire::{Wire, violation};
use futures_util::future::BoxFuture;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::copy::{CopyBothResponse, CopyDone, CopyInResponse, CopyOutResponse};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::EmptyQueryResponse;
use trandb_sql::bind::Field;
use trandb_sql::session::Settings;
use trandb_sql::types::Type;
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError};
use trandb_sql_service::session::encoding::Encoding;
use trandb_sql_service::session::{Abort, Client, CopyInput, End, RowFormat};

/// Output of this size is sent although more may follow.
const OUTPUT_BYTES: usize = 64 << 10;

impl Client for Wire {
    fn columns_in(&mut self, fields: &[Field], format_codes: &[i16]) {
        self.output.columns(fields, format_codes);
    }

    fn row(&mut self, row: &[Value], format: RowFormat<'_>) -> Result<(), Abort> {
        Ok(self.output.row(row, format)?)
    }

    fn may_refuse_rows(&self) -> bool {
        self.output.encoding() == Encoding::Latin1
    }

    fn rehearse(&mut self, send: &dyn Fn(&mut dyn Client) -> Result<(), Abort>) -> Result<(), Abort> {
        let before = self.output.len();
        let sent = send(self);
        self.output.truncate(before);
        sent
    }

    fn function_result(&mut self, value: &Value, format: RowFormat<'_>) -> Result<()> {
        self.output.function_result(value, format)
    }

    fn complete(&mut self, tag: &str) {
        self.output.done(tag);
    }

    fn empty(&mut self) {
        self.output.push(&EmptyQueryResponse::new());
    }

    fn suspended(&mut self) {
        self.output.push(&PortalSuspended::new());
    }

    fn error(&mut self, error: &SqlError) {
        self.output.error(error);
    }

    fn notice(&mut self, severity: &str, notice: &SqlError) {
        self.output.notice(severity, notice);
    }

    fn notification(&mut self, pid: i32, channel: &str, payload: &str) {
        self.output.notification(pid, channel, payload);
    }

    fn is_full(&self) -> bool {
        self.output.len() >= OUTPUT_BYTES
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), End>> {
        Box::pin(self.send())
    }

    fn has_disconnected(&mut self) -> bool {
        self.poll_disconnect()
    }

    fn begin_copy_out(&mut self, width: usize, is_binary: bool) {
        self.output.push(&CopyOutResponse::new(
            is_binary.into(),
            width as i16,
            vec![is_binary.into(); width],
        ));
    }

    fn copy_row(&mut self, row: &[u8]) -> Result<()> {
        self.output.copy_data(row)
    }

    fn end_copy_out(&mut self) {
        self.output.push(&CopyDone::new());
    }

    fn begin_copy_both(&mut self) {
        self.interrupts.set_in_transaction(false);
        self.output.push(&CopyBothResponse::new(0, 0, Vec::new()));
    }

    fn begin_copy_in(&mut self, types: &[Type], is_binary: bool) {
        self.interrupts.set_in_transaction(true);
        let width = types.len();
        self.output.push(&CopyInResponse::new(is_binary.into(), width as i16, vec![is_binary.into(); width]));
    }

    fn copy_input(&mut self) -> BoxFuture<'_, Result<CopyInput, End>> {
        Box::pin(async move {
            loop {
                let unexpected = || violation("unexpected message type during COPY from stdin");
                let message = match self.next().await?.ok_or(End::DISCONNECTED)? {
                    Request::Other(message) => *message,
                    // Drivers send Sync and Flush after the statement, before they know that it expects rows.
                    Request::Sync => continue,
                    _ => return Err(unexpected()),
                };
                match message {
                    Message::CopyData(data) => return Ok(CopyInput::Data(self.with_copy_data(data.data))),
                    Message::CopyDone(_) => return Ok(CopyInput::Done),
                    Message::CopyFail(fail) => return Ok(CopyInput::Fail(fail.message)),
                    Message::Flush(_) => {}
                    _ => return Err(unexpected()),
                }
            }
        })
    }

    fn encoding(&self) -> Encoding {
        self.output.encoding()
    }

    fn follow_settings(&mut self, settings: &Settings) {
        self.output.follow_settings(settings);
    }

    fn report_settings(&mut self, settings: &Settings) {
        self.output.report_settings(settings);
    }
}
