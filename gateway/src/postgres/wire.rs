//! Reads and writes the messages of one connection.

use super::large::{LargeMessages, reserve_for_read};
use super::output::Output;
use super::request::Request;
use crate::connection::{Closed, close_with_message};
use crate::listen::BoxedStream;
use bytes::{Buf, Bytes, BytesMut};
use futures_util::FutureExt;
use pgwire::messages::{DecodeContext, PgWireFrontendMessage as Message};
use std::borrow::Cow;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use trandb_backend::LARGE_BYTES;
use trandb_cluster::Error;
use trandb_runtime::foreign_clients::{ListenerKind, Opening, Places, Protocol, recognise, reject_protocol};
use trandb_runtime::keepalive::{Keepalive, KeepaliveControl};
use trandb_sql::session::Settings;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::encoding::decode;
use trandb_sql_service::session::{End, Interrupts};

/// As in PostgreSQL, a greater length is taken for an error in the framing, and ends the connection.
const LENGTH_MAX: usize = 1 << 30;

const FLUSH: &[u8] = b"H\0\0\0\x04";

/// The limit of bytes read ahead while a statement runs. If a client has sent more, its disconnect cannot be detected meanwhile.
const AHEAD_BYTES_MAX: usize = 64 << 10;

pub(super) fn violation(message: impl ToString) -> End {
    End::Fatal(SqlError::new(state::PROTOCOL_VIOLATION, message.to_string()))
}

/// Messages in both directions.
pub(super) struct Wire {
    stream: BoxedStream,
    /// The control of the socket's keepalives, and their current values.
    keepalive: (KeepaliveControl, Keepalive),
    /// The client is TranDB's own, which knows no domains.
    pub(super) is_native: bool,
    input: BytesMut,
    pub(super) context: DecodeContext,
    pub(super) large: LargeMessages,
    /// Why the last message failed: it was too large, or its statement text is invalid in the client's encoding.
    input_error: Option<SqlError>,
    pub(super) output: Output,
    pub(super) interrupts: Interrupts,
    /// The client speaks another protocol.
    is_foreign: bool,
}

impl Wire {
    pub(super) fn new(
        stream: BoxedStream,
        keepalive: KeepaliveControl,
        close: oneshot::Receiver<Error>,
    ) -> Self {
        Self {
            stream,
            keepalive: (keepalive, Keepalive::DEFAULT),
            is_native: false,
            input: BytesMut::new(),
            context: DecodeContext::default(),
            large: LargeMessages::default(),
            input_error: None,
            output: Output::default(),
            interrupts: Interrupts::new(close),
            is_foreign: false,
        }
    }

    /// Applies the session's keepalives.
    pub(super) fn follow_keepalives(&mut self, settings: &Settings) {
        let [idle, interval, count, user_timeout] = settings.known().keepalives;
        let wanted = Keepalive { idle, interval, count, user_timeout };
        if std::mem::replace(&mut self.keepalive.1, wanted) != wanted {
            self.keepalive.0.set(wanted);
        }
    }

    /// Sends the last messages, and closes the connection.
    pub(super) async fn close(mut self, end: End, places: &Places) -> Closed {
        if self.is_foreign {
            let protocol =
                reject_protocol(&mut self.stream, &self.input, ListenerKind::Postgres, places).await;
            let name = protocol.map_or("another protocol", Protocol::name);
            return Closed::Fault(Error::invalid(format!("the client speaks {name}")));
        }
        if let End::Fatal(error) = &end {
            self.output.fatal(error);
        }
        close_with_message(&mut self.stream, self.output.bytes()).await;
        end.into_closed()
    }

    /// Sends the buffered output, however long the client takes to read it. It is cancellation safe.
    pub(super) async fn send(&mut self) -> Result<(), End> {
        let Self { stream, output, interrupts, .. } = self;
        if output.len() == 0 {
            return Ok(());
        }
        let sent = async {
            while output.len() > 0 {
                match stream.write(output.bytes()).await? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    bytes => output.advance(bytes),
                }
            }
            stream.flush().await
        };
        tokio::select! {
            biased;
            sent = sent => Ok(sent?),
            end = interrupts.terminated() => Err(end),
        }
    }

    /// Whether a Sync has arrived as the next message, or as the next after a Flush.
    pub(super) fn is_sync_next(&self) -> bool {
        self.input.strip_prefix(FLUSH).unwrap_or(&self.input).first() == Some(&b'S')
    }

    /// Appends the data of the CopyData messages that have arrived completely. Many clients send one for each row.
    pub(super) fn with_copy_data(&mut self, first: Bytes) -> Bytes {
        let (mut joined, mut rest) = (Vec::new(), &self.input[..]);
        while let Some((&[b'd', length @ ..], _)) = rest.split_first_chunk::<5>()
            && let Some(data) = rest.get(5..=u32::from_be_bytes(length) as usize)
        {
            if joined.is_empty() {
                joined.reserve(first.len() + rest.len());
                joined.extend_from_slice(&first);
            }
            joined.extend_from_slice(data);
            rest = &rest[5 + data.len()..];
        }
        let taken = self.input.len() - rest.len();
        self.input.advance(taken);
        self.input.reserve(AHEAD_BYTES_MAX);
        if taken == 0 { first } else { joined.into() }
    }

    /// Whether bytes have arrived that are not decoded yet.
    pub(super) fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    /// Fails if the last message was discarded, or its statement text was invalid.
    pub(super) fn take_input_error(&mut self) -> Result<()> {
        self.input_error.take().map_or(Ok(()), Err)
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
        self.input_error = None;
        match (converted.transpose().map(Option::flatten), &mut message) {
            (Err(error), _) => self.input_error = Some(error),
            (Ok(Some(text)), Some(Message::Query(query))) => query.query = text,
            (Ok(Some(text)), Some(Message::Parse(parse))) => parse.query = text,
            _ => {}
        }
        Ok(message)
    }

    fn check_length(&self) -> Result<(), End> {
        let offset = usize::from(!self.context.awaiting_frontend_startup);
        let bytes_max = if self.large.are_accepted() { LENGTH_MAX } else { LARGE_BYTES };
        let length = self.input.get(offset..offset + 4).map(|mut length| length.get_u32() as usize);
        match length {
            Some(length) if length > bytes_max => {
                Err(violation(format!("a message has {length} bytes, the limit is {bytes_max}")))
            }
            _ => Ok(()),
        }
    }

    /// The next message; none when the client has disconnected.
    pub(super) async fn next(&mut self) -> Result<Option<Request>, End> {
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

    /// The same before the client has authenticated.
    pub(super) async fn next_in_startup(&mut self) -> Result<Option<Message>, End> {
        match self.next().await? {
            Some(Request::Other(message)) => Ok(Some(*message)),
            Some(_) => Err(violation("unexpected message type before authentication")),
            None => Ok(None),
        }
    }

    /// The next message, if it has already arrived.
    #[inline]
    pub(super) fn received(&mut self) -> Result<Option<Request>, End> {
        self.interrupts.check()?;
        if !self.large.is_discarding() {
            if self.input.is_empty() {
                return Ok(None);
            }
            if let Some(request) = self.large.are_accepted().then(|| Request::take(&mut self.input)).flatten()
            {
                self.input_error = None;
                return Ok(Some(request));
            }
        }
        Ok(self.other_received()?.map(Request::from))
    }

    #[inline(never)]
    fn other_received(&mut self) -> Result<Option<Message>, End> {
        if self.large.is_discarding() {
            let Some((substitute, error)) = self.large.discard(&mut self.input) else { return Ok(None) };
            self.input_error = Some(error);
            return Ok(Some(substitute));
        }
        // pgwire knows no FunctionCall, and this one is incomplete.
        if self.large.are_accepted() && self.input.first() == Some(&b'F') {
            return match self.input.get(1..5).map(|mut length| length.get_u32()) {
                Some(..4) => Err(violation("invalid message length")),
                _ => self.check_length().map(|()| None),
            };
        }
        // No PostgreSQL client starts with a nonzero byte. Check for another protocol before interpreting it as a length.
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
        Ok(self.large.split_copy_data(&mut self.input))
    }

    /// Reads more bytes, and returns their number. It is cancellation safe.
    pub(super) async fn read(&mut self) -> Result<usize, End> {
        let Self { stream, input, large, context, interrupts, .. } = self;
        let read = async {
            if !context.awaiting_frontend_startup && large.is_involved(input) {
                return Box::pin(large.read(input, stream)).await;
            }
            reserve_for_read(input);
            Ok(stream.read_buf(input).await?)
        };
        tokio::select! {
            biased;
            read = read => read,
            end = interrupts.wait() => Err(end),
        }
    }

    /// Whether the client has disconnected. Data that it sent before is kept.
    pub(super) fn poll_disconnect(&mut self) -> bool {
        while self.input.len() < AHEAD_BYTES_MAX {
            reserve_for_read(&mut self.input);
            match self.stream.read_buf(&mut self.input).now_or_never() {
                None => return false,
                Some(Ok(0) | Err(_)) => return true,
                Some(Ok(_)) => {}
            }
        }
        false
    }
}
