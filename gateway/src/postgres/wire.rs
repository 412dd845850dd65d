//! Reads and writes the messages of one connection.

use super::output::Output;
use crate::connection::{Closed, farewell};
use crate::listen::BoxedStream;
use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use pgwire::messages::{DecodeContext, PgWireFrontendMessage as Message};
use std::borrow::Cow;
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use trandb_cluster::Error;
use trandb_runtime::strangers::{ListenerKind, Opening, Places, Protocol, recognise, turn_away};
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::encoding::decode;
use trandb_sql_service::session::{End, Interrupts, Timer};

/// Bytes of one message at the most. One that is longer ends the connection, since nothing behind it can be found.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Bytes that are made room for before a read, where there is little.
const READ_BYTES: usize = 8 << 10;

/// Bytes that are read ahead while a statement runs. Of a client that has sent more it is not known then whether it has gone.
const AHEAD_BYTES_MAX: usize = 64 << 10;

/// How long a client may take nothing of what it is sent.
const WRITE_MAX: Duration = Duration::from_secs(60);

pub(super) fn violation(message: impl ToString) -> End {
    End::Fatal(SqlError::new(state::PROTOCOL_VIOLATION, message.to_string()))
}

/// Messages in both directions.
pub(super) struct Wire {
    stream: BoxedStream,
    input: BytesMut,
    pub(super) context: DecodeContext,
    /// Why the statement text of the last message is invalid in the client's encoding.
    encoding_error: Option<SqlError>,
    pub(super) output: Output,
    pub(super) interrupts: Interrupts,
    write_timer: Timer,
    /// The client speaks another protocol.
    is_foreign: bool,
}

impl Wire {
    pub(super) fn new(stream: BoxedStream, close: oneshot::Receiver<Error>) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            context: DecodeContext::default(),
            encoding_error: None,
            output: Output::default(),
            interrupts: Interrupts::new(close),
            write_timer: Timer::default(),
            is_foreign: false,
        }
    }

    /// Sends the last messages, and closes the connection.
    pub(super) async fn close(mut self, end: End, places: &Places) -> Closed {
        if self.is_foreign {
            let protocol = turn_away(&mut self.stream, &self.input, ListenerKind::Postgres, places).await;
            let name = protocol.map_or("another protocol", Protocol::name);
            return Closed::Fault(Error::invalid(format!("the client speaks {name}")));
        }
        if let End::Fatal(error) = &end {
            self.output.fatal(error);
        }
        farewell(&mut self.stream, self.output.bytes()).await;
        end.into_closed()
    }

    /// Sends the buffered output.
    pub(super) async fn send(&mut self) -> Result<(), End> {
        if self.output.len() > 0 {
            let sent = async {
                self.stream.write_all(self.output.bytes()).await?;
                self.stream.flush().await
            };
            match self.write_timer.limit(|| WRITE_MAX, pin!(sent)).await {
                Some(sent) => sent?,
                None => {
                    return Err(io::Error::new(
                        io::ErrorKind::TimedOut,
                        "the client is not reading responses",
                    )
                    .into());
                }
            }
            self.output.clear();
        }
        Ok(())
    }

    /// Whether the next message is there already, and of this type.
    pub(super) fn is_next(&self, kind: u8) -> bool {
        self.input.first() == Some(&kind)
    }

    /// Whether bytes have arrived that are not decoded yet.
    pub(super) fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    /// Fails if the statement text of the last message was invalid.
    pub(super) fn take_encoding_error(&mut self) -> Result<()> {
        self.encoding_error.take().map_or(Ok(()), Err)
    }

    /// The statement text in the next message, if that is a complete Query or Parse.
    fn next_statement_text(&self) -> Option<&[u8]> {
        // A Parse message begins with the statement's name.
        let position = match self.input.first()? {
            b'Q' => 0,
            b'P' => 1,
            _ => return None,
        };
        let length = self.input.get(1..5)?.get_u32() as usize;
        self.input.get(5..=length)?.split(|byte| *byte == 0).nth(position)
    }

    /// Decodes the next message. pgwire takes statement texts for UTF-8 and replaces invalid bytes, so they are
    /// decoded here first.
    fn decode(&mut self) -> Result<Option<Message>, End> {
        let converted = self.next_statement_text().map(|text| match decode(text, self.output.encoding())? {
            Cow::Borrowed(_) => Ok(None),
            Cow::Owned(text) => Ok(Some(text)),
        });
        let mut message = Message::decode(&mut self.input, &self.context).map_err(violation)?;
        self.encoding_error = None;
        match (converted.transpose().map(Option::flatten), &mut message) {
            (Err(error), _) => self.encoding_error = Some(error),
            (Ok(Some(text)), Some(Message::Query(query))) => query.query = text,
            (Ok(Some(text)), Some(Message::Parse(parse))) => parse.query = text,
            _ => {}
        }
        Ok(message)
    }

    fn check_length(&self) -> Result<(), End> {
        let offset = usize::from(!self.context.awaiting_frontend_startup);
        let length = self.input.get(offset..offset + 4).map(|mut length| length.get_u32() as usize);
        match length {
            Some(length) if length > MESSAGE_BYTES_MAX => {
                Err(violation(format!("a message has {length} bytes, the limit is {MESSAGE_BYTES_MAX}")))
            }
            _ => Ok(()),
        }
    }

    /// The next message; none when the client has gone.
    pub(super) async fn next(&mut self) -> Result<Option<Message>, End> {
        loop {
            if let Some(message) = self.received()? {
                return Ok(Some(message));
            }
            self.send().await?;
            if self.read().await? == 0 {
                return Ok(None);
            }
        }
    }

    /// The next message if it is there already.
    pub(super) fn received(&mut self) -> Result<Option<Message>, End> {
        self.interrupts.check()?;
        // What no client of PostgreSQL begins with is looked at before it is taken for a length.
        let is_first =
            self.context.awaiting_frontend_ssl && self.input.first().is_some_and(|first| *first != 0);
        if !is_first && let Some(message) = self.decode()? {
            return Ok(Some(message));
        }
        if self.context.awaiting_frontend_ssl
            && !matches!(
                recognise(&self.input),
                Opening::Of(Protocol::Postgres) | Opening::Unknown | Opening::Unfinished
            )
        {
            self.is_foreign = true;
            return Err(End::DISCONNECTED);
        }
        self.check_length()?;
        Ok(None)
    }

    /// Reads more bytes, and answers how many. Nothing is lost if it is given up.
    pub(super) async fn read(&mut self) -> Result<usize, End> {
        self.make_room();
        tokio::select! {
            biased;
            read = self.stream.read_buf(&mut self.input) => Ok(read?),
            end = self.interrupts.wait() => Err(end),
        }
    }

    /// Has the next read take much at once: left to itself, the buffer has room for 64 bytes.
    fn make_room(&mut self) {
        if self.input.capacity() - self.input.len() < READ_BYTES / 8 {
            self.input.reserve(READ_BYTES);
        }
    }

    /// Whether the client has gone. What it has sent before is kept.
    pub(super) fn has_client_gone(&mut self) -> bool {
        while self.input.len() < AHEAD_BYTES_MAX {
            self.make_room();
            match self.stream.read_buf(&mut self.input).now_or_never() {
                None => return false,
                Some(Ok(0) | Err(_)) => return true,
                Some(Ok(_)) => {}
            }
        }
        false
    }
}
