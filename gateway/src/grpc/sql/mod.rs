//! `SqlService`. Each stream has a session in a task of its own, so that a cancelled call ends at once while its
//! session rolls back.

mod arguments;
mod command;
pub(super) mod memory;
mod session;
mod values;
mod worker;

use super::call::Call;
use super::quota::StreamKind;
use super::stream::{self, Responses};
use tonic::{Request, Response, Status, Streaming};
use trandb_proto::sql_service_server::SqlService;
use trandb_proto::{SessionRequest, SessionResponse};

pub(super) struct Sql;

#[tonic::async_trait]
impl SqlService for Sql {
    type SessionStream = Responses<SessionResponse>;

    async fn session(
        &self,
        request: Request<Streaming<SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (call, requests) = Call::of(request);
        stream::spawn(call, StreamKind::Session, |responder| session::serve(responder, requests))
    }
}
