//! Applies the rows of `trandb import` as sorted batches.
//!
//! A request is sent to its partitions once. The client chooses its lease, and stores the rows in a transaction if it fails.

use super::Database;
use crate::access::{Admission, Authorizer};
use crate::kv::Ingestion;
use trandb_backend::{RequestContext, rules};
use trandb_cluster::access::Permission;
use trandb_cluster::command::Condition;
use trandb_cluster::extension::Import;
use trandb_cluster::ingest::BatchBuilder;
use trandb_cluster::limits::TXN_OPS_MAX;
use trandb_cluster::wire::KeyOp;
use trandb_cluster::{Error, Timestamp};

impl Database {
    /// A fresh timestamp.
    pub(super) async fn import_clock(&self, context: &RequestContext) -> Result<Timestamp, Error> {
        Authorizer::of(&self.kv).allow(context, &Permission::SignedIn)?;
        self.kv.timestamp(context).await
    }

    /// Returns the number of existing values that were kept.
    pub(super) async fn import(&self, import: Import, context: &RequestContext) -> Result<u32, Error> {
        Authorizer::of(&self.kv).allow(context, &Permission::SignedIn)?;
        let Import { keyspace, puts, keeps_existing, before } = import;
        if puts.len() > TXN_OPS_MAX {
            return Err(Error::too_large(format!("the batch has more than {TXN_OPS_MAX} operations")));
        }
        if !puts.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(Error::invalid("the keys of an imported batch are not ascending"));
        }

        let keyspace = self.kv.keyspace(keyspace.as_deref())?;
        let condition = if keeps_existing { Condition::Absent } else { Condition::Any };
        let (mut builder, mut writes) = (BatchBuilder::default(), Vec::with_capacity(puts.len()));
        for (key, value) in puts {
            rules::value_bytes(value.len())?;
            builder.add(keyspace, &key, &value, keeps_existing)?;
            writes.push(KeyOp::Write(rules::write(rules::key(keyspace, key)?, Some(value), condition)?));
        }
        let batches = builder.finish()?;

        let apply = async move {
            if batches.first().is_some_and(|batch| self.kv.lifetime(&batch.bounds()[0]).is_some()) {
                return Err(Error::invalid("sorted batches cannot apply the default TTL of a keyspace"));
            }
            self.kv.check_ingest_quota(&batches)?;
            // There is no earlier copy, so every existing value is a duplicate.
            let mut ingestion = Ingestion::new(batches, Timestamp::MAX);
            self.kv.route_ingest(&mut ingestion, context).await?;
            self.kv.send_ingest(&mut ingestion, before, context).await?;
            Ok(ingestion.duplicates)
        };
        Admission::of(&self.kv).write_together_allowed(writes, context, apply).await
    }
}
