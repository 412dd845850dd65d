//! The table of paths.

#[cfg(debug_assertions)]
use super::debug;
use super::problem::Failure;
use super::{
    Server, access, admin, change, console, invitations, keys, keyspaces, monitoring, process, prometheus,
    scan, session, sql, txn, watch,
};
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::routing::{MethodRouter, delete, get, post, put};
use std::sync::Arc;
use trandb_cluster::Error;

/// A path and its handlers.
struct Route {
    /// More than one where the router's patterns leave a gap.
    patterns: &'static [&'static str],
    /// The paths in OpenAPI notation, which has no catch-all. There are several if a catch-all covers more than one.
    #[cfg_attr(not(test), expect(dead_code, reason = "tests check the OpenAPI document against it"))]
    documented: &'static [&'static str],
    methods: MethodRouter<Arc<Server>>,
}

fn routes() -> Vec<Route> {
    let route = |patterns, methods| Route { patterns, documented: patterns, methods };
    vec![
        route(&["/"], get(console::page)),
        route(&[session::PATH], get(session::describe).post(session::begin).delete(session::end)),
        route(&["/keys"], get(scan::page)),
        Route {
            documented: &["/keys/{key}"],
            // A catch-all needs at least one byte. The second pattern gives the empty key a specific error.
            ..route(
                &["/keys/{*key}", "/keys/"],
                MethodRouter::new()
                    .get(keys::get)
                    .head(keys::head)
                    .put(keys::put)
                    .delete(keys::delete)
                    .post(change::run),
            )
        },
        route(&["/txn"], post(txn::begin)),
        route(&["/txn/{id}"], get(txn::outcome)),
        route(&["/txn/{id}/commit"], post(txn::commit)),
        route(&["/txn/{id}/abort"], post(txn::abort)),
        route(&["/txn/{id}/keys"], get(txn::keys::page)),
        Route {
            documented: &["/txn/{id}/keys/{key}", "/txn/{id}/keys/{key}/lock"],
            ..route(
                &["/txn/{id}/keys/{*key}", "/txn/{id}/keys/"],
                MethodRouter::new()
                    .get(txn::keys::get)
                    .head(txn::keys::head)
                    .put(txn::keys::put)
                    .delete(txn::keys::delete)
                    .post(txn::keys::lock),
            )
        },
        route(&["/batch"], post(txn::batch::run)),
        route(&["/batch/id"], post(txn::batch::reserve_id)),
        route(&["/sql"], post(sql::run)),
        route(&[prometheus::WRITE_PATH], post(prometheus::write)),
        route(&["/prometheus/read"], post(prometheus::read)),
        route(&["/watch"], get(watch::events)),
        route(&["/healthz"], get(admin::healthz)),
        route(&["/readyz"], get(admin::readyz)),
        route(&["/metrics"], get(admin::metrics)),
        route(&["/version"], get(admin::version)),
        route(&["/openapi.json"], get(admin::openapi)),
        route(&["/admin/cluster"], get(admin::cluster)),
        route(&["/admin/placement"], get(admin::placement)),
        route(&["/admin/policies"], get(admin::policies)),
        route(&["/admin/databases"], get(admin::databases)),
        route(&["/admin/databases/{name}/gather"], post(admin::gather)),
        route(&["/admin/jobs"], get(admin::jobs)),
        route(&["/admin/history"], get(monitoring::history)),
        route(&["/admin/hot-partitions"], get(monitoring::hot_partitions)),
        route(&["/admin/forecast"], get(monitoring::forecast)),
        route(&["/admin/logs"], get(process::logs)),
        route(&["/admin/profile"], get(process::profile)),
        route(&["/admin/config/reload"], post(process::reload)),
        route(&["/admin/verify"], get(admin::verify)),
        route(&["/admin/checkpoint"], post(admin::checkpoint)),
        route(&["/admin/upgrade"], get(admin::upgrade_status)),
        route(&["/admin/upgrade/finalize"], post(admin::finalize_upgrade)),
        route(&["/admin/invitations"], get(invitations::list).post(invitations::make)),
        route(&["/admin/invitations/{id}"], delete(invitations::revoke)),
        route(&["/admin/keyspaces"], get(keyspaces::list)),
        route(
            &["/admin/keyspaces/{name}"],
            put(keyspaces::make).patch(keyspaces::alter).delete(keyspaces::remove),
        ),
        route(&["/admin/users"], get(access::list)),
        route(&["/admin/users/{name}"], put(access::put_user).delete(access::drop_user)),
        route(&["/admin/roles/{name}"], put(access::put_role).delete(access::drop_role)),
        route(&["/admin/tokens"], post(access::make_token)),
        route(&["/admin/tokens/{id}"], delete(access::drop_token)),
        route(&["/admin/nodes/{node}"], delete(admin::remove_node)),
    ]
}

/// All paths in OpenAPI notation, grouped by route.
#[cfg(test)]
pub(super) fn documented() -> Vec<&'static [&'static str]> {
    routes().iter().map(|route| route.documented).collect()
}

/// The router.
pub(super) fn router(server: Arc<Server>) -> Router {
    let mut router = Router::new();
    for Route { patterns, methods, .. } in routes() {
        for pattern in patterns {
            router = router.route(pattern, methods.clone());
        }
    }
    #[cfg(debug_assertions)]
    let router = router
        .route("/admin/debug/panic", post(debug::panic))
        .route("/admin/debug/kill", post(debug::kill))
        .route("/admin/debug/flip", post(debug::flip))
        .route("/admin/debug/end", post(debug::end))
        .route("/admin/debug/hold", post(debug::hold));
    router.fallback(no_such_path).method_not_allowed_fallback(no_such_method).with_state(server)
}

async fn no_such_path(request: Request) -> Failure {
    Error::not_found(format!("no such path: {}", request.uri().path())).into()
}

async fn no_such_method(request: Request) -> Failure {
    let error = Error::invalid(format!("method {} is not allowed for this path", request.method()));
    Failure::from(error).with_status(StatusCode::METHOD_NOT_ALLOWED)
}
