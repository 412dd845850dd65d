//! Passes results to a client: while their statement runs, or after it.

use super::client::{Abort, Client, End, RowFormat};
use futures_util::future::BoxFuture;
use std::borrow::Borrow;
use std::future::poll_fn;
use std::mem::replace;
use std::pin::pin;
use std::task::Poll;
use tokio::sync::Mutex;
use trandb_sql::bind::Field;
use trandb_sql::budget::check_cancelled;
use trandb_sql::functions::Environment;
use trandb_sql::session::{Receiver, StatementResult};
use trandb_sql::value::Row;
use trandb_sql::{Result, SqlError, state};

/// How the first rows of a large result are sent while its statement runs.
#[derive(Clone, Copy)]
pub(super) struct Streaming<'a> {
    pub(super) format_codes: &'a [i16],
    /// The client does not know the columns yet.
    pub(super) with_columns: bool,
}

pub(super) struct RowStream<'a, 'c> {
    client: &'a Mutex<&'c mut dyn Client>,
    streaming: Streaming<'a>,
    has_begun: bool,
    /// See [`Client::may_refuse_rows`].
    may_refuse: bool,
    /// Set if a failure to send ends the session.
    pub(super) end: Option<End>,
}

impl<'a, 'c> RowStream<'a, 'c> {
    pub(super) fn new(
        client: &'a Mutex<&'c mut dyn Client>,
        streaming: Streaming<'a>,
        may_refuse: bool,
    ) -> Self {
        Self { client, streaming, has_begun: false, may_refuse, end: None }
    }

    fn failed(&mut self, abort: Abort) -> SqlError {
        match abort {
            Abort::Statement(error) => error,
            Abort::Session(end) => {
                self.end = Some(end);
                SqlError::new(state::QUERY_CANCELED, "the connection to the client has ended")
            }
        }
    }
}

impl Receiver for RowStream<'_, '_> {
    fn take<'a>(
        &'a mut self,
        fields: &'a [Field],
        rows: Vec<Row>,
        names: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut client = self.client.lock().await;
            if !replace(&mut self.has_begun, true) && self.streaming.with_columns {
                client.columns_in(fields, self.streaming.format_codes);
            }
            let format = RowFormat { fields, codes: self.streaming.format_codes, names };
            unless_cancelled(send_rows(*client, rows.iter(), format))
                .await
                .map_err(|abort| self.failed(abort))
        })
    }

    fn take_copied(
        &mut self,
        width: usize,
        is_binary: bool,
        rows: Vec<Vec<u8>>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut client = self.client.lock().await;
            if !replace(&mut self.has_begun, true) {
                client.begin_copy_out(width, is_binary);
            }
            unless_cancelled(send_copy_rows(*client, rows)).await.map_err(|abort| self.failed(abort))
        })
    }

    fn may_refuse(&self) -> bool {
        self.may_refuse
    }

    fn check(&mut self, result: &StatementResult) -> Result<()> {
        if !self.may_refuse {
            return Ok(());
        }
        let Streaming { format_codes: codes, with_columns } = self.streaming;
        let mut client = self.client.try_lock().expect("no send is in progress after the statement has run");
        let rehearsed = client.rehearse(&|client| match result {
            StatementResult::Rows { fields, rows, names, taken, .. } => {
                if *taken == 0 && with_columns {
                    client.columns_in(fields, codes);
                }
                let format = RowFormat { fields, codes, names: names.as_deref() };
                rows.iter().try_for_each(|row| client.row(row, format))
            }
            StatementResult::CopyOut { messages, .. } => {
                messages.iter().try_for_each(|row| client.copy_row(row)).map_err(Abort::Statement)
            }
            _ => Ok(()),
        });
        rehearsed.map_err(|abort| self.failed(abort))
    }
}

/// A statement waits for a slow client until it is cancelled or times out.
async fn unless_cancelled(send: impl Future<Output = Result<(), Abort>>) -> Result<(), Abort> {
    let mut send = pin!(send);
    poll_fn(|context| match send.as_mut().poll(context) {
        Poll::Pending if let Err(error) = check_cancelled() => Poll::Ready(Err(error.into())),
        polled => polled,
    })
    .await
}

pub(super) async fn send_rows(
    client: &mut dyn Client,
    rows: impl Iterator<Item = impl Borrow<Row>>,
    format: RowFormat<'_>,
) -> Result<(), Abort> {
    for row in rows {
        client.row(row.borrow(), format)?;
        if client.is_full() {
            client.flush().await?;
        }
    }
    Ok(())
}

async fn send_copy_rows(client: &mut dyn Client, rows: Vec<Vec<u8>>) -> Result<(), Abort> {
    for row in rows {
        client.copy_row(&row)?;
        if client.is_full() {
            client.flush().await?;
        }
    }
    Ok(())
}

/// Sends the part of a result that has not been streamed.
pub(super) async fn send(
    client: &mut dyn Client,
    answer: StatementResult,
    codes: &[i16],
) -> Result<(), Abort> {
    match answer {
        StatementResult::Rows { fields, rows, tag, names, taken } => {
            if taken == 0 {
                client.columns_in(&fields, codes);
            }
            let format = RowFormat { fields: &fields, codes, names: names.as_deref() };
            send_rows(client, rows.iter(), format).await?;
            client.complete(&tag);
        }
        StatementResult::Done(tag) => client.complete(&tag),
        StatementResult::Empty => client.empty(),
        StatementResult::CopyOut { width, is_binary, messages, tag, has_begun } => {
            if !has_begun {
                client.begin_copy_out(width, is_binary);
            }
            send_copy_rows(client, messages).await?;
            client.end_copy_out();
            client.complete(&tag);
        }
        StatementResult::CopyIn(_) => unreachable!("its rows were taken before"),
    }
    Ok(())
}
