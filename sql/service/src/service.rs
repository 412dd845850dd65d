//! Serves the calls of the key-value node.

use crate::engine::SqlEngine;
use crate::kv::counters::SEQUENCE_REQUEST;
use crate::kv::sessions::STATISTICS_REQUEST;
use crate::kv::sessions::Sessions;
use crate::kv::store::{Source, User};
use crate::kv::{external, pushdown};
use crate::options::SqlOptions;
use crate::{activity, copied_rows, job_list, policies};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use trandb_backend::{
    Activity, Backend, CatalogSnapshot, DatabaseCopy, Origin, RequestContext, SessionRequest, SqlPolicy,
    SqlService,
};
use trandb_cluster::Error;
use trandb_cluster::access::Rules;
use trandb_cluster::jobs::JobView;
use trandb_sql::session::Shared;

/// The SQL service of the node that has these sessions.
#[inline(never)]
pub fn sql_service(sessions: Arc<Sessions>, options: SqlOptions) -> Arc<dyn SqlService> {
    trandb_sql::register_extensions();
    Arc::new(Service { sessions, options })
}

struct Service {
    sessions: Arc<Sessions>,
    options: SqlOptions,
}

impl Service {
    /// The caller has checked its user's privileges on the sequence.
    fn serve_sequence(
        &self,
        backend: Arc<dyn Backend>,
        request: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        // The renewal returns the unused values later.
        self.sessions.note_use();
        let user = User { signed: context.user, from: context.from.unwrap_or(Ipv4Addr::UNSPECIFIED.into()) };
        let source = Source::new(backend, user, self.options.clone());
        let shared = Shared::new(Arc::new(source), self.sessions.node.clone(), 0);
        Box::pin(async move {
            let response = shared.sequences.serve(&request, &*shared.database).await;
            response.map_err(|error| Error::unavailable(error.to_string()))
        })
    }
}

impl SqlService for Service {
    fn run_fragment(
        &self,
        backend: Arc<dyn Backend>,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        if let Some(request) = fragment.strip_prefix(STATISTICS_REQUEST) {
            let answer = self.sessions.node.statements.counters.serve(request);
            let undecodable = || Error::unavailable("undecodable request for statistics");
            return Box::pin(std::future::ready(answer.ok_or_else(undecodable)));
        }
        if fragment.starts_with(SEQUENCE_REQUEST) {
            return self.serve_sequence(backend, fragment.slice(SEQUENCE_REQUEST.len()..), context);
        }
        Box::pin(async move { pushdown::run_fragment(backend, &fragment, context).await })
    }

    fn filter_rows(
        &self,
        backend: Arc<dyn Backend>,
        filter: Bytes,
        rows: Vec<(Bytes, Bytes)>,
    ) -> BoxFuture<'static, Result<Vec<bool>, Error>> {
        Box::pin(pushdown::filter_rows(backend, filter, rows))
    }

    fn run_forwarded(
        &self,
        request: Bytes,
        origin: Arc<dyn Origin>,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        match self.sessions.runner.get().and_then(Weak::upgrade) {
            Some(runner) => runner.run_forwarded(request, origin),
            None => Box::pin(std::future::ready(Err(Error::unavailable("the node does not serve SQL")))),
        }
    }

    fn serve_sessions(&self, request: SessionRequest) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(async move { self.sessions.serve(request).await.iter().map(activity::to_message).collect() })
    }

    fn list_jobs(
        &self,
        backend: Arc<dyn Backend>,
        context: RequestContext,
    ) -> BoxFuture<'static, Vec<JobView>> {
        Box::pin(job_list::views(backend, self.sessions.node.clone(), self.options.clone(), context))
    }

    fn rewrite_rows(
        &self,
        backend: Arc<dyn Backend>,
        copy: &DatabaseCopy,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let engine = SqlEngine::new(backend, self.sessions.clone(), self.options.clone());
        Box::pin(copied_rows::rewrite(engine, copy.plan.clone()))
    }

    fn catalog_version(&self) -> i64 {
        self.sessions.node.cached_catalog().version
    }

    fn has_placement_policies(&self) -> bool {
        self.sessions.node.cached_catalog().has_placement_policies()
    }

    fn placement_policies(
        &self,
        backend: Arc<dyn Backend>,
    ) -> BoxFuture<'static, Result<Vec<SqlPolicy>, Error>> {
        Box::pin(policies::list(SqlEngine::new(backend, self.sessions.clone(), self.options.clone())))
    }

    fn workload(&self, is_under_pressure: bool) -> Bytes {
        self.sessions.workload(is_under_pressure)
    }

    fn has_hidden_values(&self, keyspace: &str, rules: &Rules) -> bool {
        external::has_hidden_values(keyspace, rules)
    }

    fn parse_catalog<'a>(
        &self,
        entries: &mut dyn Iterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<Arc<dyn CatalogSnapshot>, Error> {
        Ok(Arc::new(external::Snapshot::parse(entries)?))
    }
}
