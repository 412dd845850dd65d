//! An established replication connection.

use super::wire::{Reader, Wire, Writer, broken, text_row, unexpected};
use crate::kv::store::Source;
use futures_util::future::BoxFuture;
use postgres_protocol::message::frontend;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use trandb_sql::kv::{CopyOutput, PublisherConnection, Runtime, TextRow};
use trandb_sql::pgoutput::Frame;
use trandb_sql::{Result, SqlError, state};

/// A command fails after this time without a response. Creating a slot waits for the publisher's open transactions.
const COMMAND_MAX: Duration = Duration::from_secs(600);

/// The same for a stream, on which status updates ask for replies.
const STREAM_SILENCE_MAX: Duration = Duration::from_secs(60);

const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// A larger result, such as the list of published tables, fails its command.
const RESULT_BYTES_MAX: usize = 16 << 20;

pub(super) struct Connection {
    reader: Reader,
    /// None once the task that sends status updates has it.
    writer: Option<Writer>,
    confirmed_lsn: watch::Sender<u64>,
    /// How long it has waited since it last received anything.
    silence: Duration,
    source: Source,
}

impl Connection {
    pub(super) fn new(Wire { reader, writer }: Wire, source: Source) -> Self {
        Self {
            reader,
            writer: Some(writer),
            confirmed_lsn: watch::Sender::new(0),
            silence: Duration::ZERO,
            source,
        }
    }

    async fn run(&mut self, command: &str) -> Result<Vec<TextRow>> {
        self.writer.as_mut().ok_or_else(unexpected)?.send(|out| frontend::query(command, out)).await?;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes <= RESULT_BYTES_MAX {
            match self.reader.next().await? {
                // RowDescription, CommandComplete
                (b'T' | b'C', _) => {}
                (b'D', body) => {
                    bytes += size_of::<TextRow>() + body.len();
                    rows.push(text_row(&body).ok_or_else(unexpected)?);
                }
                // ReadyForQuery, CopyOutResponse
                (b'Z' | b'H', _) => return Ok(rows),
                // CopyBothResponse
                (b'W', _) => {
                    let writer = self.writer.take().ok_or_else(unexpected)?;
                    tokio::spawn(send_status(writer, self.confirmed_lsn.subscribe(), self.source.clone()));
                    return Ok(rows);
                }
                _ => return Err(unexpected()),
            }
        }
        let message = format!("a result of the publisher has more than {} MiB", RESULT_BYTES_MAX >> 20);
        Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message))
    }
}

impl PublisherConnection for Connection {
    fn query<'a>(&'a mut self, command: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>>> {
        Box::pin(async move {
            timeout(COMMAND_MAX, self.run(command)).await.map_err(|_| broken("a command has timed out"))?
        })
    }

    fn receive(&mut self, wait_micros: u64) -> BoxFuture<'_, Result<CopyOutput>> {
        Box::pin(async move {
            let (wait, buffered) = (Duration::from_micros(wait_micros), self.reader.buffered_bytes());
            let message = timeout(wait, self.reader.next()).await.ok().transpose()?;
            let is_silent = message.is_none() && self.reader.buffered_bytes() == buffered;
            self.silence = if is_silent { self.silence + wait } else { Duration::ZERO };

            let silence_max = if self.writer.is_some() { COMMAND_MAX } else { STREAM_SILENCE_MAX };
            match message {
                Some((b'd', data)) => Ok(CopyOutput::Data(data)),
                // CopyDone, CommandComplete
                Some((b'c' | b'C', _)) => Ok(CopyOutput::End),
                Some(_) => Err(unexpected()),
                None if self.silence > silence_max => Err(broken("it has timed out")),
                None => Ok(CopyOutput::Idle),
            }
        })
    }

    fn confirm(&mut self, lsn: u64) {
        self.confirmed_lsn.send_replace(lsn);
    }
}

/// Ends when the connection is dropped or fails. The reader reports a failure.
async fn send_status(mut writer: Writer, mut confirmed_lsn: watch::Receiver<u64>, source: Source) {
    loop {
        let reply_requested = match timeout(STATUS_INTERVAL, confirmed_lsn.changed()).await {
            Ok(Ok(())) => false,
            Ok(Err(_)) => return,
            Err(_) => true,
        };
        let (lsn, mut frame) = (*confirmed_lsn.borrow(), Vec::new());
        Frame::StatusUpdate {
            written_lsn: lsn,
            flushed_lsn: lsn,
            applied_lsn: lsn,
            time: source.now(),
            reply_requested,
        }
        .encode(&mut frame);

        let sent = writer.send(|out| frontend::CopyData::new(&frame[..]).map(|message| message.write(out)));
        if !matches!(timeout(STREAM_SILENCE_MAX, sent).await, Ok(Ok(()))) {
            return;
        }
    }
}
