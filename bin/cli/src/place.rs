//! Runs data commands either directly on the cluster or in an open transaction.

use super::failure::{Failure, USAGE};
use trandb_client::{
    Change, Client, Condition, Lifetime, Page, ScanRequest, Timestamp, Txn, Versioned, Written,
};

#[derive(clap::Args)]
pub(crate) struct Get {
    /// The key.
    pub(crate) key: String,
    /// Read as of this version.
    #[arg(long, value_name = "VERSION")]
    pub(crate) at: Option<Timestamp>,
    /// Lock the key until the transaction ends, then read its latest value. Requires an open transaction.
    #[arg(long, conflicts_with = "at")]
    pub(crate) for_update: bool,
    /// Let the first node of --addr serve it from its replica, at most this far behind; 0 is linearizable.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["at", "for_update"], value_parser = trandb_cluster::times::parse_ms)]
    pub(crate) staleness: Option<u64>,
}

/// The cluster itself, or an open transaction on it.
#[derive(Clone, Copy)]
pub(crate) enum Place<'a> {
    Cluster(&'a Client),
    Txn(&'a Client, &'a Txn),
}

impl<'a> Place<'a> {
    /// The client, for commands that do not access keys.
    pub(crate) fn client(self) -> &'a Client {
        match self {
            Self::Cluster(client) | Self::Txn(client, _) => client,
        }
    }

    pub(crate) async fn get(self, args: &Get) -> Result<Option<Versioned>, Failure> {
        Ok(match (self, args.at) {
            (Self::Cluster(_), _) if args.for_update => {
                return Err(Failure::new(USAGE, "--for-update is only for an open transaction"));
            }
            (Self::Cluster(client), _) if let Some(ms) = args.staleness => {
                client.get_nearby(&args.key, std::time::Duration::from_millis(ms)).await?
            }
            (Self::Txn(..), _) if args.staleness.is_some() => return Err(stale_in_transaction()),
            (Self::Cluster(client), Some(at)) => client.get_at(&args.key, at).await?,
            (Self::Cluster(client), None) => client.get(&args.key).await?,
            (Self::Txn(..), Some(_)) => return Err(at_in_transaction()),
            (Self::Txn(_, txn), None) if args.for_update => txn.get_for_update(&args.key).await?,
            (Self::Txn(_, txn), None) => txn.get(&args.key).await?,
        })
    }

    pub(crate) async fn exists(self, key: &str) -> Result<Option<Timestamp>, Failure> {
        Ok(match self {
            Self::Cluster(client) => client.exists(key).await?,
            Self::Txn(_, txn) => txn.exists(key).await?,
        })
    }

    /// Writes a key. Returns none in a transaction, where the write is not committed yet.
    pub(crate) async fn put(
        self,
        key: &str,
        value: Vec<u8>,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Result<Option<Written>, Failure> {
        Ok(match self {
            Self::Cluster(client) => Some(client.put_as(key, value, condition, lifetime).await?),
            Self::Txn(_, txn) => {
                txn.put_as(key, value, condition, lifetime).await?;
                None
            }
        })
    }

    /// Applies an atomic change, and returns its result.
    pub(crate) async fn change(self, key: &str, change: Change) -> Result<i64, Failure> {
        Ok(match self {
            Self::Cluster(client) => client.change_if(key, change, Condition::Any).await?.result,
            Self::Txn(_, txn) => txn.change(key, &change).await?,
        })
    }

    /// Deletes a key. The result is as for [`put`](Self::put).
    pub(crate) async fn delete_if(self, key: &str, condition: Condition) -> Result<Option<Written>, Failure> {
        Ok(match self {
            Self::Cluster(client) => Some(client.delete_if(key, condition).await?),
            Self::Txn(_, txn) => {
                txn.delete_if(key, condition).await?;
                None
            }
        })
    }

    pub(crate) async fn scan(self, scan: ScanRequest, staleness_ms: Option<u64>) -> Result<Page, Failure> {
        Ok(match self {
            Self::Cluster(client) if let Some(ms) = staleness_ms => {
                client.scan_nearby(scan, std::time::Duration::from_millis(ms)).await?
            }
            Self::Cluster(client) => client.scan(scan).await?,
            Self::Txn(..) if staleness_ms.is_some() => return Err(stale_in_transaction()),
            Self::Txn(..) if scan.at.is_some() => return Err(at_in_transaction()),
            Self::Txn(_, txn) => txn.scan(scan).await?,
        })
    }
}

fn at_in_transaction() -> Failure {
    Failure::new(USAGE, "--at cannot be used in a transaction, which reads at its own timestamp")
}

fn stale_in_transaction() -> Failure {
    Failure::new(USAGE, "--staleness cannot be used in a transaction, which reads at its own timestamp")
}
