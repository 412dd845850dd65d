//! Sending answers: at the end, or from the first rows on.

use super::connection::{End, Wire};
use futures_util::future::BoxFuture;
use pgwire::messages::copy::{CopyDone, CopyOutResponse};
use pgwire::messages::response::EmptyQueryResponse;
use tokio::sync::Mutex;
use trandb_sql::bind::Field;
use trandb_sql::functions::Environment;
use trandb_sql::session::{Answer, Receiver};
use trandb_sql::value::Row;
use trandb_sql::{Result, SqlError, state};

/// How the first rows of a large answer are sent, while the others are looked for.
#[derive(Clone, Copy)]
pub(super) struct Early<'a> {
    /// The formats of its columns.
    pub(super) formats: &'a [i16],
    /// The client does not know its columns yet.
    pub(super) with_columns: bool,
}

pub(super) struct Sending<'a, 'w> {
    wire: &'a Mutex<&'w mut Wire>,
    how: Early<'a>,
    has_begun: bool,
    /// Why it failed, if it was not the statement's fault.
    pub(super) end: Option<End>,
}

impl<'a, 'w> Sending<'a, 'w> {
    pub(super) fn new(wire: &'a Mutex<&'w mut Wire>, how: Early<'a>) -> Self {
        Self { wire, how, has_begun: false, end: None }
    }

    fn failed(&mut self, end: End) -> SqlError {
        self.end = Some(end);
        SqlError::new(state::QUERY_CANCELED, "the client is not reading responses")
    }
}

impl Receiver for Sending<'_, '_> {
    fn take<'a>(
        &'a mut self,
        fields: &'a [Field],
        rows: Vec<Row>,
        names: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut wire = self.wire.lock().await;
            if !std::mem::replace(&mut self.has_begun, true) && self.how.with_columns {
                wire.output.columns(fields, self.how.formats);
            }
            for row in &rows {
                wire.output.row(row, fields, self.how.formats, names)?;
                wire.flush_if_full().await.map_err(|end| self.failed(end))?;
            }
            Ok(())
        })
    }

    fn take_copied(
        &mut self,
        width: usize,
        is_binary: bool,
        rows: Vec<Vec<u8>>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut wire = self.wire.lock().await;
            if !std::mem::replace(&mut self.has_begun, true) {
                wire.output.push(&copy_out(width, is_binary));
            }
            for row in rows {
                wire.output.copy_data(&row)?;
                wire.flush_if_full().await.map_err(|end| self.failed(end))?;
            }
            Ok(())
        })
    }
}

fn copy_out(width: usize, is_binary: bool) -> CopyOutResponse {
    let format = i16::from(is_binary);
    CopyOutResponse::new(format as i8, width as i16, vec![format; width])
}

/// Sends an answer with its columns. The inner error is that of a value which cannot be sent.
pub(super) async fn send(wire: &mut Wire, answer: Answer, formats: &[i16]) -> Result<Result<()>, End> {
    match answer {
        Answer::Rows { fields, rows, tag, names, taken } => {
            if taken == 0 {
                wire.output.columns(&fields, formats);
            }
            for row in &rows {
                if let Err(error) = wire.output.row(row, &fields, formats, names.as_deref()) {
                    return Ok(Err(error));
                }
                wire.flush_if_full().await?;
            }
            wire.output.done(&tag);
        }
        Answer::Done(tag) => wire.output.done(&tag),
        Answer::Empty => wire.output.push(&EmptyQueryResponse::new()),
        Answer::CopyOut { width, is_binary, messages, tag, has_begun } => {
            if !has_begun {
                wire.output.push(&copy_out(width, is_binary));
            }
            for message in messages {
                if let Err(error) = wire.output.copy_data(&message) {
                    return Ok(Err(error));
                }
                wire.flush_if_full().await?;
            }
            wire.output.push(&CopyDone::new());
            wire.output.done(&tag);
        }
        Answer::CopyIn(_) => unreachable!("its rows were taken before"),
    }
    Ok(Ok(()))
}
