//! `KvService`: single keys and scans. Transactions and feeds have their own modules.

use super::call::Call;
use super::convert::{self, condition, non_empty, owned, unexpected};
use super::quota::StreamKind;
use super::status::status;
use super::stream::{self, Responder, Responses};
use super::{txn, watch};
use crate::metrics::Kind;
use bytes::Bytes;
use tonic::{Request, Streaming};
use trandb_backend::rules;
use trandb_cluster::change::{Change, Increment};
use trandb_cluster::extension::Extension;
use trandb_cluster::layout::FollowerRead;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyOp, Response, Versioned, decode};
use trandb_cluster::{EncodedKey, Error, Timestamp};
use trandb_proto as proto;
use trandb_proto::kv_service_server::KvService;

type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

pub(super) struct Kv;

#[tonic::async_trait]
impl KvService for Kv {
    type ScanStream = Responses<proto::ScanResponse>;
    type TransactStream = Responses<proto::TransactResponse>;
    type WatchStream = Responses<proto::WatchResponse>;

    async fn get(&self, request: Request<proto::GetRequest>) -> Reply<proto::GetResponse> {
        let (call, get) = Call::of(request);
        let staleness_ms = match get.for_update {
            true => Err(Error::invalid("for_update needs a transaction")),
            false => convert::staleness_ms(get.staleness_ms, get.at),
        };
        let found = if let Ok(Some(staleness_ms)) = staleness_ms {
            let read = FollowerRead { keyspace: non_empty(get.keyspace), key: get.key.clone(), staleness_ms };
            follower_read(&call, read).await.map_err(status)?
        } else {
            let op = staleness_ms
                .and_then(|_| encode(&call, get.keyspace, get.key.clone()))
                .map(|key| KeyOp::Get { key, at: get.at.map(Timestamp) });
            let Response::Value(found) = execute(&call, Kind::Get, op).await? else {
                return Err(status(unexpected()));
            };
            found
        };
        let response = convert::value(get.key, found);
        call.reserve_response(&response).map_err(status)?;
        Ok(response.into())
    }

    async fn put(&self, request: Request<proto::PutRequest>) -> Reply<proto::PutResponse> {
        let (call, put) = Call::of(request);
        let write = encode(&call, put.keyspace, put.key)
            .and_then(|key| rules::write(key, Some(owned(&put.value)), condition(put.condition)?))
            .and_then(|write| rules::ending(write, put.ttl_ms.map(Lifetime::of_ms)));
        match execute(&call, Kind::Put, write.map(KeyOp::Write)).await? {
            Response::Written { version, previous } => {
                Ok(proto::PutResponse { version: version.0, previous_version: previous.map(|at| at.0) }
                    .into())
            }
            _ => Err(status(unexpected())),
        }
    }

    async fn delete(&self, request: Request<proto::DeleteRequest>) -> Reply<proto::DeleteResponse> {
        let (call, delete) = Call::of(request);
        let write = encode(&call, delete.keyspace, delete.key)
            .and_then(|key| rules::write(key, None, condition(delete.condition)?));
        match execute(&call, Kind::Delete, write.map(KeyOp::Write)).await? {
            Response::Written { version, previous } => {
                Ok(proto::DeleteResponse { version: version.0, previous_version: previous.map(|at| at.0) }
                    .into())
            }
            _ => Err(status(unexpected())),
        }
    }

    async fn increment(&self, request: Request<proto::IncrementRequest>) -> Reply<proto::IncrementResponse> {
        let (call, increment) = Call::of(request);
        let change = Change::Increment(Increment { by: increment.delta });
        let write = encode(&call, increment.keyspace, increment.key)
            .and_then(|key| rules::change(key, change, condition(increment.condition)?))
            .and_then(|write| rules::ending(write, increment.ttl_ms.map(Lifetime::of_ms)));
        match execute(&call, Kind::Change, write.map(KeyOp::Write)).await? {
            Response::Changed { version, result, .. } => {
                Ok(proto::IncrementResponse { value: result, version: version.0 }.into())
            }
            _ => Err(status(unexpected())),
        }
    }

    async fn delete_range(
        &self,
        request: Request<proto::DeleteRangeRequest>,
    ) -> Reply<proto::DeleteRangeResponse> {
        let (call, request) = Call::of(request);
        txn::delete_range(&call, request).await.map(Into::into).map_err(status)
    }

    async fn scan(&self, request: Request<proto::ScanRequest>) -> Reply<Self::ScanStream> {
        let (call, request) = Call::of(request);
        stream::spawn(call, StreamKind::Scan, |responder| scan(responder, request))
    }

    async fn reserve_batch_id(
        &self,
        request: Request<proto::ReserveBatchIdRequest>,
    ) -> Reply<proto::ReserveBatchIdResponse> {
        let (call, _) = Call::of(request);
        match txn::request(&call, TxnRequest::Names { count: 1 }).await.map_err(status)? {
            TxnResponse::Names { first, .. } => {
                Ok(proto::ReserveBatchIdResponse { id: first.to_string() }.into())
            }
            _ => Err(status(unexpected())),
        }
    }

    async fn batch(&self, request: Request<proto::BatchRequest>) -> Reply<proto::BatchResponse> {
        let (call, request) = Call::of(request);
        txn::batch(&call, request).await.map(Into::into).map_err(status)
    }

    async fn transact(
        &self,
        request: Request<Streaming<proto::TransactRequest>>,
    ) -> Reply<Self::TransactStream> {
        let (call, requests) = Call::of(request);
        stream::spawn(call, StreamKind::Transaction, |responder| txn::transact(responder, requests))
    }

    async fn get_outcome(
        &self,
        request: Request<proto::GetOutcomeRequest>,
    ) -> Reply<proto::GetOutcomeResponse> {
        let (call, request) = Call::of(request);
        let txn = request.id.parse().map_err(Error::from).map_err(status)?;
        match txn::request(&call, TxnRequest::Outcome { txn }).await.map_err(status)? {
            TxnResponse::Outcome(outcome) => Ok(convert::outcome(outcome).into()),
            _ => Err(status(unexpected())),
        }
    }

    async fn watch(&self, request: Request<proto::WatchRequest>) -> Reply<Self::WatchStream> {
        let (call, request) = Call::of(request);
        stream::spawn(call, StreamKind::Feed, |responder| watch::follow(responder, request))
    }
}

fn encode(call: &Call, keyspace: String, key: Bytes) -> Result<EncodedKey, Error> {
    rules::key(call.backend().keyspace(non_empty(keyspace).as_deref())?, key)
}

/// Runs an operation. An invalid one is counted too.
async fn execute(call: &Call, kind: Kind, op: Result<KeyOp, Error>) -> Result<Response, tonic::Status> {
    let request = |context| async move {
        let reply = call.backend().execute(vec![op?], context).await.pop();
        rules::response(reply.ok_or_else(unexpected)?.result?)
    };
    call.run((kind, kind.is_write()), call.timeout(), |found| matches!(found, Response::Value(None)), request)
        .await
        .map_err(status)
}

async fn follower_read(call: &Call, read: FollowerRead) -> Result<Option<Versioned>, Error> {
    let request = |context| async move {
        decode::<Option<Versioned>>(&call.backend().extension(Extension::Read(read), context).await?)
    };
    call.run((Kind::Get, false), call.timeout(), Option::is_none, request).await
}

async fn scan(
    responder: Responder<proto::ScanResponse>,
    mut request: proto::ScanRequest,
) -> Result<(), Error> {
    let call = &responder.call;
    let staleness_ms = convert::staleness_ms(request.staleness_ms, request.at)?;
    loop {
        let scan = convert::scan(request.clone())?;
        let read = call.run(
            (Kind::Scan, false),
            call.timeout(),
            |_| false,
            |context| crate::scan::page(call.backend(), scan, staleness_ms, context),
        );
        let page = convert::page(responder.interruptible(read).await??);

        let count = page.entries.len() as u64;
        let is_last = page.cursor.is_empty() || (1..=count).contains(&request.limit);
        request.limit = request.limit.saturating_sub(count);
        request.cursor = page.cursor.clone();
        responder.interruptible(responder.send(page)).await??;
        if is_last {
            return Ok(());
        }
    }
}
