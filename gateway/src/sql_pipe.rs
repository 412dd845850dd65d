//! An in-memory connection to an embedded session, which is an actor under the listener.

use crate::postgres::{Embedding, SqlEngine};
use crate::session::{Session, SessionArguments, SessionMessage};
use bytes::BytesMut;
use postgres_protocol::message::backend::Message;
use ractor::{Actor, ActorCell, ActorRef};
use std::io;
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::oneshot;
use trandb_cluster::Error;
use trandb_cluster::feed::NODE_IS_STOPPING;
use trandb_sql::store::Signal;

/// The buffer in each direction.
const PIPE_BYTES: usize = 64 << 10;

pub(crate) struct Pipe {
    reader: ReadHalf<DuplexStream>,
    writer: WriteHalf<DuplexStream>,
    input: BytesMut,
    output: BytesMut,
    actor: ActorRef<SessionMessage>,
}

impl Pipe {
    /// Starts a session, unless the listener has stopped.
    pub(crate) async fn open(
        engine: SqlEngine,
        embedding: Embedding,
        protocol: &'static str,
        from: IpAddr,
        listener: Option<ActorCell>,
    ) -> Result<Self, Error> {
        let ((near, far), (close, closed)) = (tokio::io::duplex(PIPE_BYTES), oneshot::channel());
        let pump =
            Box::new(move |actor| engine.serve_embedded(Box::new(far), from, embedding, closed, actor));
        let arguments = SessionArguments { pump, close, door: protocol, peer: from.to_string() };

        // As a child of the connection's actor, it would be killed before it could roll back.
        let listener = listener.ok_or_else(|| Error::unavailable(NODE_IS_STOPPING))?;
        let spawned = Actor::spawn_linked(None, Session, arguments, listener).await;
        let (actor, _) = spawned.map_err(|error| Error::unavailable(error.to_string()))?;
        let (reader, writer) = tokio::io::split(near);
        Ok(Self { reader, writer, input: BytesMut::new(), output: BytesMut::new(), actor })
    }

    /// Queues messages. Encoding fails for a string with a zero byte, which ends the session before any of them is sent.
    pub(crate) fn queue(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<(), Error> {
        encode(&mut self.output).map_err(|error| Error::invalid(error.to_string()))
    }

    /// Sends the queued messages while it waits for the next one. With `until_sent`, it returns none once all are sent. Safe to cancel.
    pub(crate) async fn next(&mut self, until_sent: bool) -> Result<Option<Message>, Error> {
        loop {
            if let Some(message) =
                Message::parse(&mut self.input).map_err(|error| Error::internal(error.to_string()))?
            {
                return Ok(Some(message));
            }
            self.input.reserve(PIPE_BYTES / 16);
            tokio::select! {
                biased;
                read = self.reader.read_buf(&mut self.input) => if !matches!(read, Ok(1..)) {
                    return Err(Error::unknown("the session has ended"));
                },
                written = self.writer.write_buf(&mut self.output), if !self.output.is_empty() => {
                    // After a failure, the reader gets the reason. Either way a large buffer is released.
                    if written.is_err() || self.output.is_empty() {
                        self.output = BytesMut::new();
                    }
                }
                () = std::future::ready(()), if until_sent && self.output.is_empty() => return Ok(None),
            }
        }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        // Interrupts a running statement. The session may have ended already.
        let _ =
            self.actor.cast(SessionMessage::Inspect(Some(Signal::Terminate), oneshot::channel().0.into()));
    }
}
