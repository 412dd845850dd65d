//! `KvService`: single keys and scans. Transactions and feeds have their own modules.

use super::call::Call;
use super::convert::{self, condition, non_empty, owned};
use super::methods::{Reply, methods};
use super::quota::StreamKind;
use super::status::status;
use super::stream::{self, Responder, Responses};
use super::{txn, watch};
use crate::metrics::Kind;
use bytes::Bytes;
use std::sync::Arc;
use tonic::Streaming;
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

pub(super) struct Kv;

impl KvService for Kv {
    type ScanStream = Responses<proto::ScanResponse>;
    type TransactStream = Responses<proto::TransactResponse>;
    type WatchStream = Responses<proto::WatchResponse>;

    methods! {
        get(proto::GetRequest) -> proto::GetResponse;
        put(proto::PutRequest) -> proto::PutResponse;
        delete(proto::DeleteRequest) -> proto::DeleteResponse;
        increment(proto::IncrementRequest) -> proto::IncrementResponse;
        delete_range(proto::DeleteRangeRequest) -> proto::DeleteRangeResponse;
        scan(proto::ScanRequest) -> Responses<proto::ScanResponse>;
        reserve_batch_id(proto::ReserveBatchIdRequest) -> proto::ReserveBatchIdResponse;
        batch(proto::BatchRequest) -> proto::BatchResponse;
        transact(Streaming<proto::TransactRequest>) -> Responses<proto::TransactResponse>;
        get_outcome(proto::GetOutcomeRequest) -> proto::GetOutcomeResponse;
        watch(proto::WatchRequest) -> Responses<proto::WatchResponse>;
    }
}

async fn get(call: Arc<Call>, get: proto::GetRequest) -> Reply<proto::GetResponse> {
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
            return Err(status(Error::unexpected_response()));
        };
        found
    };
    let response = convert::value(get.key, found);
    call.reserve_response(&response).map_err(status)?;
    Ok(response.into())
}

async fn put(call: Arc<Call>, put: proto::PutRequest) -> Reply<proto::PutResponse> {
    let write = encode(&call, put.keyspace, put.key)
        .and_then(|key| rules::write(key, Some(owned(&put.value)), condition(put.condition)?))
        .and_then(|write| rules::ending(write, put.ttl_ms.map(Lifetime::of_ms)));
    match execute(&call, Kind::Put, write.map(KeyOp::Write)).await? {
        Response::Written { version, previous } => {
            Ok(proto::PutResponse { version: version.0, previous_version: previous.map(|at| at.0) }.into())
        }
        _ => Err(status(Error::unexpected_response())),
    }
}

async fn delete(call: Arc<Call>, delete: proto::DeleteRequest) -> Reply<proto::DeleteResponse> {
    let write = encode(&call, delete.keyspace, delete.key)
        .and_then(|key| rules::write(key, None, condition(delete.condition)?));
    match execute(&call, Kind::Delete, write.map(KeyOp::Write)).await? {
        Response::Written { version, previous } => {
            Ok(proto::DeleteResponse { version: version.0, previous_version: previous.map(|at| at.0) }.into())
        }
        _ => Err(status(Error::unexpected_response())),
    }
}

async fn increment(call: Arc<Call>, increment: proto::IncrementRequest) -> Reply<proto::IncrementResponse> {
    let change = Change::Increment(Increment { by: increment.delta });
    let write = encode(&call, increment.keyspace, increment.key)
        .and_then(|key| rules::change(key, change, condition(increment.condition)?))
        .and_then(|write| rules::ending(write, increment.ttl_ms.map(Lifetime::of_ms)));
    match execute(&call, Kind::Change, write.map(KeyOp::Write)).await? {
        Response::Changed { version, result, .. } => {
            Ok(proto::IncrementResponse { value: result, version: version.0 }.into())
        }
        _ => Err(status(Error::unexpected_response())),
    }
}

async fn delete_range(
    call: Arc<Call>,
    request: proto::DeleteRangeRequest,
) -> Reply<proto::DeleteRangeResponse> {
    txn::delete_range(&call, request).await.map(Into::into).map_err(status)
}

async fn scan(call: Arc<Call>, request: proto::ScanRequest) -> Reply<Responses<proto::ScanResponse>> {
    stream::spawn(call, StreamKind::Scan, |responder| send_pages(responder, request))
}

async fn reserve_batch_id(
    call: Arc<Call>,
    _: proto::ReserveBatchIdRequest,
) -> Reply<proto::ReserveBatchIdResponse> {
    match txn::request(&call, TxnRequest::Names { count: 1 }).await.map_err(status)? {
        TxnResponse::Names { first, .. } => {
            Ok(proto::ReserveBatchIdResponse { id: first.to_string() }.into())
        }
        _ => Err(status(Error::unexpected_response())),
    }
}

async fn batch(call: Arc<Call>, request: proto::BatchRequest) -> Reply<proto::BatchResponse> {
    txn::batch(&call, request).await.map(Into::into).map_err(status)
}

async fn transact(
    call: Arc<Call>,
    requests: Streaming<proto::TransactRequest>,
) -> Reply<Responses<proto::TransactResponse>> {
    stream::spawn(call, StreamKind::Transaction, |responder| txn::transact(responder, requests))
}

async fn get_outcome(call: Arc<Call>, request: proto::GetOutcomeRequest) -> Reply<proto::GetOutcomeResponse> {
    let txn = request.id.parse().map_err(status)?;
    match txn::request(&call, TxnRequest::Outcome { txn }).await.map_err(status)? {
        TxnResponse::Outcome(outcome) => Ok(convert::outcome(outcome).into()),
        _ => Err(status(Error::unexpected_response())),
    }
}

async fn watch(call: Arc<Call>, request: proto::WatchRequest) -> Reply<Responses<proto::WatchResponse>> {
    stream::spawn(call, StreamKind::Feed, |responder| watch::follow(responder, request))
}

fn encode(call: &Call, keyspace: String, key: Bytes) -> Result<EncodedKey, Error> {
    rules::key(call.backend().keyspace(non_empty(keyspace).as_deref())?, key)
}

/// Runs an operation. An invalid one is counted too.
async fn execute(call: &Call, kind: Kind, op: Result<KeyOp, Error>) -> Result<Response, tonic::Status> {
    let request = |context| async move {
        let reply = call.backend().execute(vec![op?], context).await.pop();
        rules::response(reply.ok_or_else(|| Error::unexpected_response())?.result?)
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

async fn send_pages(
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
