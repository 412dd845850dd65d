//! Key expiry (TTL) for reads of the latest value.
//!
//! A partition has no clock; only the oracle knows the time. So a timestamp is requested after a read has found a value with an expiry
//! time. If that time has not been reached, the result is valid. Otherwise the read is repeated at that timestamp, because the key may have
//! received another value in the meantime.

use super::{Group, KvClient};
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::wire::{KeyOp, KeyResult, Versioned};
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::fault::{Planted, is_planted};

type Found = Result<KeyResult, Error>;

/// The expiry time of the value that a read of the latest version has found.
fn expiry_of(op: &KeyOp, found: &Found) -> Option<Timestamp> {
    match (op, found) {
        (KeyOp::Get { at: None, .. } | KeyOp::Exists { .. }, Ok(KeyResult::Value(Some(value)))) => value.ends,
        _ => None,
    }
}

impl KvClient {
    /// Replaces the results of a partition whose values had expired when it returned them.
    pub(super) async fn without_expired(
        &self,
        group: &Group,
        mut found: Vec<Found>,
        context: &RequestContext,
    ) -> Vec<Found> {
        let ends = group.ops.iter().zip(&found).map(|(op, found)| expiry_of(op, found)).enumerate();
        let ends: Vec<_> = ends.filter_map(|(position, end)| Some((position, end?))).collect();
        if ends.is_empty() || is_planted(Planted::EndUnseen) {
            return found;
        }
        let now = self.timestamp(context).await;
        let ended = ends.iter().filter(|(_, end)| now.as_ref().is_ok_and(|now| end <= now));
        let positions: Vec<usize> = ended.map(|(position, _)| *position).collect();
        if let Err(error) = &now {
            ends.iter().for_each(|(position, _)| found[*position] = Err(error.clone()));
        } else if !positions.is_empty() {
            let at = now.ok();
            let repeated = |position: &usize| KeyOp::Get { key: group.ops[*position].key().clone(), at };
            let ops = Arc::new(positions.iter().map(repeated).collect());
            let repeated = Group {
                partition: group.partition,
                epoch: group.epoch,
                ops,
                positions: Vec::new(),
                writes: false,
            };
            match self.send_group(&repeated, context).await {
                Ok((values, _)) => {
                    positions.iter().zip(values).for_each(|(position, value)| found[*position] = value)
                }
                Err(error) => positions.iter().for_each(|position| found[*position] = Err(error.clone())),
            }
        }
        for (op, found) in group.ops.iter().zip(&mut found) {
            if let (KeyOp::Exists { .. }, Ok(KeyResult::Value(value))) = (op, &found) {
                *found = Ok(KeyResult::Exists(value.as_ref().map(|Versioned { version, .. }| *version)));
            }
        }
        found
    }
}
