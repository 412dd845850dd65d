//! `SqlService`. Each stream has a session in a task of its own, so that a cancelled call ends at once while its
//! session rolls back.

mod arguments;
mod command;
pub(super) mod memory;
mod session;
mod values;
mod worker;

use super::call::Call;
use super::methods::{Reply, methods};
use super::quota::StreamKind;
use super::stream::{self, Responses};
use std::sync::Arc;
use tonic::Streaming;
use trandb_proto::sql_service_server::SqlService;
use trandb_proto::{SessionRequest, SessionResponse};

pub(super) struct Sql;

impl SqlService for Sql {
    type SessionStream = Responses<SessionResponse>;

    methods! {
        session(Streaming<SessionRequest>) -> Responses<SessionResponse>;
    }
}

async fn session(call: Arc<Call>, requests: Streaming<SessionRequest>) -> Reply<Responses<SessionResponse>> {
    stream::spawn(call, StreamKind::Session, |responder| session::serve(responder, requests))
}
