//! Key expiry (TTL) for reads of the latest value.
//!
//! A partition has no clock; only the oracle knows the time. So a timestamp is requested after a read has found a value with an expiry
//! time. If that time has not been reached, the result is valid. Otherwise the read is repeated at that timestamp, because the key may have
//! received another value in the meantime.

use super::{Database, Group, RequestContext};
use std::sync::Arc;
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

impl Database {
    /// Replaces the results of a partition whose values had expired when it returned them.
    pub(super) async fn without_expired(
        &self,
        group: &Group,
        mut found: Vec<Found>,
        context: &RequestContext,
    ) -> Vec<Found> {
        let ends = group.ops.iter().zip(&found).map(|(op, found)| expiry_of(op, found)).enumerate();
        let ends: Vec<_> = ends.filter_map(|(place, end)| Some((place, end?))).collect();
        if ends.is_empty() || is_planted(Planted::EndUnseen) {
            return found;
        }
        let now = self.timestamp(context).await;
        let ended = ends.iter().filter(|(_, end)| now.as_ref().is_ok_and(|now| end <= now));
        let places: Vec<usize> = ended.map(|(place, _)| *place).collect();
        if let Err(error) = &now {
            ends.iter().for_each(|(place, _)| found[*place] = Err(error.clone()));
        } else if !places.is_empty() {
            let at = now.ok();
            let again = |place: &usize| KeyOp::Get { key: group.ops[*place].key().clone(), at };
            let ops = Arc::new(places.iter().map(again).collect());
            let again = Group {
                partition: group.partition,
                epoch: group.epoch,
                ops,
                places: Vec::new(),
                writes: false,
            };
            match self.ask(&again, context).await {
                Ok((values, _)) => places.iter().zip(values).for_each(|(place, value)| found[*place] = value),
                Err(error) => places.iter().for_each(|place| found[*place] = Err(error.clone())),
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
