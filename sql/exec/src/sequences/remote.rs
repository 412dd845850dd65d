//! Requests to the node that leads a sequence's counter. It holds the values in strict order, because it reads the counter without a message.
//!
//! Any node can serve them correctly. So if the leader does not answer, the caller does the work itself.
//!
//! In a spread database, a forwarded statement takes its values from its origin instead. They then rise within its session, wherever it runs.

use super::cache::{Draw, Grant};
use super::{Position, Sequences, counter_key, may_be_strict};
use crate::kv::Database;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use trandb_sql_catalog::definitions::Sequence;
use trandb_sql_types::error::{Result, SqlError, state};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Request {
    /// Gives back the rest of an earlier grant, and takes up to `count` values.
    Draw {
        unused: Option<Grant>,
        count: usize,
    },
    GiveBack(Grant),
    /// See [`Sequences::position`].
    Position,
    /// See [`Sequences::release`].
    Release,
    /// The same as `Draw`, from the receiver's own blocks, and after the session's last value.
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
    if !may_be_strict(sequence) {
        return None;
    }
    let sent = database.call_counter_leader(&counter_key(sequence), &|| {
        encode(&Call { sequence: Cow::Borrowed(sequence), request })
    })?;
    rmp_serde::from_slice(&sent.await?).ok()
}

async fn request_from_origin(
    sequence: &Sequence,
    request: Request,
    database: &dyn Database,
) -> Option<Response> {
    rmp_serde::from_slice(
        &database.call_origin(encode(&Call { sequence: Cow::Borrowed(sequence), request })).await?,
    )
    .ok()
}

/// Takes between one and `count` values from the node of the statement's session.
pub(super) async fn grant_from_origin(
    sequence: &Sequence,
    (unused, count): (Option<Grant>, usize),
    last: Option<i64>,
    database: &dyn Database,
) -> Result<Grant> {
    match request_from_origin(sequence, Request::DrawForSession { unused, count, last }, database).await {
        Some(Response::Granted(grant)) => Ok(grant),
        _ => Err(SqlError::new(
            state::CANNOT_CONNECT_NOW,
            "the client's node has not supplied a value of a sequence",
        )),
    }
}

/// Gives back the rest of such a grant. If that fails, it leaves a gap.
pub(super) async fn give_back_to_origin(sequence: &Sequence, unused: Grant, database: &dyn Database) {
    request_from_origin(sequence, Request::GiveBack(unused), database).await;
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
            Ok(encode(&match request {
                Request::Draw { unused, count } => {
                    Response::Granted(self.grant_locally(&sequence, unused, count, database).await?)
                }
                Request::DrawForSession { unused, count, last } => {
                    unused.into_iter().for_each(|unused| self.give_back_locally(&sequence, unused));
                    last.into_iter().for_each(|last| self.skip_past(&sequence, last));
                    let draw = Draw { wanted: count, takes_all: true, ..Draw::default() };
                    Response::Granted(self.take(&sequence, draw, database).await?)
                }
                Request::GiveBack(unused) => {
                    self.give_back_locally(&sequence, unused);
                    Response::Done
                }
                Request::Position => Response::Position(self.local_position(&sequence, database).await?),
                Request::Release => {
                    self.release_locally(&sequence, database).await.map(|()| Response::Done)?
                }
            }))
        })
    }

    /// Takes between one and `count` values, each later than all that any node has returned.
    pub(super) async fn grant(
        &self,
        sequence: &Sequence,
        unused: Option<Grant>,
        count: usize,
        database: &dyn Database,
    ) -> Result<Grant> {
        match request_from_leader(sequence, Request::Draw { unused, count }, database).await {
            Some(Response::Granted(grant)) => Ok(grant),
            _ => self.grant_locally(sequence, unused, count, database).await,
        }
    }

    async fn grant_locally(
        &self,
        sequence: &Sequence,
        unused: Option<Grant>,
        count: usize,
        database: &dyn Database,
    ) -> Result<Grant> {
        unused.into_iter().for_each(|unused| self.give_back_locally(sequence, unused));
        self.take(
            sequence,
            Draw { wanted: count, takes_all: true, is_strict: true, ..Draw::default() },
            database,
        )
        .await
    }

    /// Gives back the rest of a grant. If that fails, it leaves a gap.
    pub(super) async fn give_back(&self, sequence: &Sequence, unused: Grant, database: &dyn Database) {
        if request_from_leader(sequence, Request::GiveBack(unused), database).await.is_none() {
            self.give_back_locally(sequence, unused);
        }
    }

    fn give_back_locally(&self, sequence: &Sequence, unused: Grant) {
        self.with_cache(sequence, |cache| {
            cache.give_back(unused);
            Some(())
        });
    }
}
