//! Requests to the node that leads a sequence's counter. It holds the values in strict order, because it reads the counter without a message.
//!
//! Any node can serve them correctly. So if the leader does not answer, the caller does the work itself.

use super::cache::{Draw, Grant};
use super::{Position, Sequences, counter_key};
use crate::kv::Database;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use trandb_sql_catalog::definitions::Sequence;
use trandb_sql_types::error::{Result, SqlError};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Request {
    /// Gives back the rest of an earlier grant, and takes up to `count` values, each later than all that any node has returned.
    Draw {
        unused: Option<Grant>,
        count: usize,
    },
    GiveBack(Grant),
    /// See [`Sequences::position`].
    Position,
    /// See [`Sequences::release`].
    Release,
    /// Like `Draw`, but the values need only follow the session's last one.
    DrawForSession {
        unused: Option<Grant>,
        count: usize,
        last: Option<i64>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Granted(Grant),
    Position(Position),
    Done,
}

/// The definition travels along, because the caller's transaction may have created or altered the sequence.
#[derive(Serialize, Deserialize)]
struct Call<'a> {
    sequence: Cow<'a, Sequence>,
    request: Request,
}

fn encode(value: &impl Serialize) -> Bytes {
    rmp_serde::to_vec_named(value).expect("plain data always encodes").into()
}

/// Sends a request to the leader of the counter. None if that is this node, or if it fails.
pub(super) async fn request_from_leader(
    sequence: &Sequence,
    request: Request,
    database: &dyn Database,
) -> Option<Response> {
    let sent = database.call_counter_leader(&counter_key(sequence), &|| {
        encode(&Call { sequence: Cow::Borrowed(sequence), request })
    })?;
    rmp_serde::from_slice(&sent.await?).ok()
}

impl Sequences {
    /// Serves a request that another node has sent with [`call_counter_leader`](crate::kv::Counters::call_counter_leader).
    ///
    /// # Errors
    /// Database errors.
    pub fn serve<'f>(&'f self, call: &'f [u8], database: &'f dyn Database) -> BoxFuture<'f, Result<Bytes>> {
        Box::pin(async move {
            let Call { sequence, request } = rmp_serde::from_slice(call).map_err(|error| {
                SqlError::internal(format!("undecodable request for a sequence: {error}"))
            })?;
            Ok(encode(&self.answer(&sequence, request, database).await?))
        })
    }

    async fn answer(
        &self,
        sequence: &Sequence,
        request: Request,
        database: &dyn Database,
    ) -> Result<Response> {
        let give_back = |unused: Option<Grant>| {
            if let Some(unused) = unused {
                self.with_cache(sequence, |cache| {
                    cache.give_back(unused);
                    Some(())
                });
            }
        };
        let (wanted, is_strict) = match request {
            Request::Draw { unused, count } => {
                give_back(unused);
                (count, true)
            }
            Request::DrawForSession { unused, count, last } => {
                give_back(unused);
                last.into_iter().for_each(|last| self.skip_past(sequence, last));
                (count, false)
            }
            Request::GiveBack(unused) => {
                give_back(Some(unused));
                return Ok(Response::Done);
            }
            Request::Position => {
                return self.local_position(sequence, database).await.map(Response::Position);
            }
            Request::Release => {
                return self.release_locally(sequence, database).await.map(|()| Response::Done);
            }
        };
        let draw = Draw { wanted, takes_all: true, is_strict, ..Draw::default() };
        self.take(sequence, draw, database).await.map(Response::Granted)
    }

    /// Has the counter's leader answer a request if `asks_leader` is set, and otherwise or after a failure answers it on this node.
    pub(super) async fn request(
        &self,
        sequence: &Sequence,
        request: Request,
        asks_leader: bool,
        database: &dyn Database,
    ) -> Result<Response> {
        if asks_leader && let Some(response) = request_from_leader(sequence, request, database).await {
            return Ok(response);
        }
        self.answer(sequence, request, database).await
    }

    /// [`Self::request`] for values. The grant has at least one.
    pub(super) async fn grant(
        &self,
        sequence: &Sequence,
        request: Request,
        asks_leader: bool,
        database: &dyn Database,
    ) -> Result<Grant> {
        match self.request(sequence, request, asks_leader, database).await? {
            Response::Granted(grant) => Ok(grant),
            _ => Err(SqlError::internal("a request for values of a sequence has returned none")),
        }
    }
}
