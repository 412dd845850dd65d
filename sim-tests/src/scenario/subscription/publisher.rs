//! A mock of PostgreSQL, with one slot. Its transaction `n` inserts `n` into `debits` and into `credits`.
//!
//! Unlike PostgreSQL, it streams to several workers at once, so only the subscriber keeps them apart.

use bytes::BufMut;
use std::cell::Cell;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::sleep;
use trandb_runtime::net::{BoxedStream, Listener};
use trandb_sql::pgoutput::{Column, Datum, Frame, Message, Relation};

const TABLES: [&str; 2] = ["debits", "credits"];

const SEND_INTERVAL: Duration = Duration::from_millis(30);

/// Transaction `n` commits at the LSN `n`, and ends at `n + 1`.
#[derive(Default)]
pub(super) struct Publisher {
    /// The number of the last transaction.
    pub(super) committed: Cell<u64>,
    pub(super) confirmed_lsn: Cell<u64>,
    /// The node that has last started to stream.
    pub(super) subscriber: Cell<Option<IpAddr>>,
    /// Incrementing it ends the streams of all connections so far, in the middle of a transaction.
    pub(super) restarts: Cell<u64>,
    /// Incrementing it changes the commit times of all transactions.
    pub(super) rollbacks: Cell<i64>,
}

impl Publisher {
    pub(super) async fn serve(self: Rc<Self>, listener: Box<dyn Listener>) -> io::Result<()> {
        loop {
            let (stream, from) = listener.accept().await?;
            tokio::task::spawn_local(self.clone().session(stream, from.ip()));
        }
    }

    async fn session(self: Rc<Self>, mut stream: BoxedStream, from: IpAddr) -> io::Result<()> {
        let restarts = self.restarts.get();
        read_body(&mut stream).await?;
        stream.write_all(&message(b'R', &[0; 4])).await?;
        loop {
            stream.write_all(&message(b'Z', b"I")).await?;
            stream.read_u8().await?;
            let command = String::from_utf8(read_body(&mut stream).await?).map_err(io::Error::other)?;
            if let Some(start) =
                command.split(' ').find_map(|word| u64::from_str_radix(word.strip_prefix("0/")?, 16).ok())
            {
                self.subscriber.set(Some(from));
                let (reader, writer) = tokio::io::split(stream);
                return futures_util::future::try_join(
                    self.receive_status(reader, restarts),
                    self.send_changes(writer, start, restarts),
                )
                .await
                .map(drop);
            }
            stream.write_all(&self.rows(&command)).await?;
        }
    }

    fn rows(&self, command: &str) -> Vec<u8> {
        let lsn = |lsn: u64| format!("0/{lsn:X}");
        match command {
            _ if command.contains("pg_publication_tables") => {
                TABLES.map(|table| data_row(&["public", table])).concat()
            }
            _ if command.contains("pg_replication_slots") => data_row(&[&lsn(self.confirmed_lsn.get())]),
            _ if command.contains("IDENTIFY_SYSTEM") => data_row(&["1", "1", &lsn(self.committed.get() + 1)]),
            _ => Vec::new(),
        }
    }

    async fn receive_status(&self, mut reader: impl AsyncRead + Unpin, restarts: u64) -> io::Result<()> {
        loop {
            reader.read_u8().await?;
            let frame = Frame::decode(read_body(&mut reader).await?.into()).map_err(io::Error::other)?;
            if let Frame::StatusUpdate { flushed_lsn, .. } = frame
                && self.restarts.get() == restarts
            {
                self.confirmed_lsn.set(self.confirmed_lsn.get().max(flushed_lsn));
            }
        }
    }

    async fn send_changes(
        &self,
        mut writer: impl AsyncWrite + Unpin,
        start: u64,
        restarts: u64,
    ) -> io::Result<()> {
        let mut next = start.max(self.confirmed_lsn.get()).max(1);
        let mut unsent = [message(b'W', &[0; 3]), xlog_data(&relation(0)), xlog_data(&relation(1))].concat();
        while self.restarts.get() == restarts {
            while next <= self.committed.get() {
                unsent.extend(transaction(next, self.rollbacks.get() + 1).iter().flat_map(xlog_data));
                next += 1;
            }
            unsent.extend(copy_data(&Frame::Keepalive { end_lsn: next, time: 0, reply_requested: false }));

            // The subscriber has to wait within transactions and messages.
            let rest = unsent.split_off(unsent.len() * 2 / 3);
            writer.write_all(&std::mem::replace(&mut unsent, rest)).await?;
            sleep(SEND_INTERVAL).await;
        }
        Err(io::ErrorKind::ConnectionReset.into())
    }
}

fn relation(oid: u32) -> Message {
    let columns = vec![Column { key: false, name: "n".to_owned(), type_oid: 23, type_modifier: -1 }];
    let (schema, name) = ("public".to_owned(), TABLES[oid as usize].to_owned());
    Message::Relation(Relation { oid, schema, name, replica_identity: b'n', columns })
}

fn transaction(number: u64, time: i64) -> [Message; 4] {
    let insert = |relation| Message::Insert { relation, new: vec![Datum::Text(number.to_string().into())] };
    [
        Message::Begin { commit_lsn: number, time, xid: number as u32 },
        insert(0),
        insert(1),
        Message::Commit { commit_lsn: number, end_lsn: number + 1, time },
    ]
}

async fn read_body(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut body = vec![0; reader.read_u32().await? as usize - 4];
    reader.read_exact(&mut body).await?;
    Ok(body)
}

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    let mut message = vec![tag];
    message.put_u32(body.len() as u32 + 4);
    message.put_slice(body);
    message
}

fn data_row(values: &[&str]) -> Vec<u8> {
    let mut body = Vec::new();
    body.put_u16(values.len() as u16);
    for value in values {
        body.put_u32(value.len() as u32);
        body.put_slice(value.as_bytes());
    }
    message(b'D', &body)
}

fn copy_data(frame: &Frame) -> Vec<u8> {
    let mut body = Vec::new();
    frame.encode(&mut body);
    message(b'd', &body)
}

fn xlog_data(message: &Message) -> Vec<u8> {
    let mut data: Vec<u8> = Vec::new();
    message.encode(&mut data);
    copy_data(&Frame::XLogData { start_lsn: 0, end_lsn: 0, time: 0, data: data.into() })
}
