//! The requests that a standby cluster sends to its primary. All need an administrator's rights, and can be repeated.

pub mod switchover;

use crate::access::Credentials;
use crate::feed::FeedPosition;
use crate::history::{HistoryPage, KeyVersion, ScanPosition};
use crate::ids::{ClusterId, NodeId, PartitionId};
use crate::metadata::{Metadata, MetadataChange};
use crate::timeline::Origin;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use switchover::{SwitchoverReply, SwitchoverRequest};

/// A snapshot of a whole cluster whose history is held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// The cluster.
    pub cluster: ClusterId,
    /// The snapshot's timestamp.
    pub at: Timestamp,
    /// Its origin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Keyspaces and users at that time.
    pub metadata: Metadata,
    /// The number of the first journal entry that `metadata` does not include.
    pub journal_next: u64,
    /// The partitions that hold these keyspaces.
    pub partitions: Vec<PartitionId>,
    /// An estimate of the size of all keys and values.
    pub bytes: u64,
}

/// A request of a standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationRequest {
    /// Creates a history hold for this standby, and returns a [`Baseline`].
    Begin(ClusterId),
    /// Returns a page of the baseline's data.
    Copy {
        /// One of the baseline's partitions.
        partition: PartitionId,
        /// The baseline's timestamp.
        at: Timestamp,
        /// None for the first page.
        start: Option<ScanPosition>,
        /// The number of the standby's cluster version. Zero if the request lacks it, as below version 8.
        #[serde(default)]
        version: u32,
    },
    /// Returns the next changes of data, or the next change of keyspaces or users.
    Changes {
        /// The primary that the positions belong to.
        primary: ClusterId,
        /// The position in its commit order.
        from: FeedPosition,
        /// The origin of that position. If it is set, the response must be [`ReplicationResponse::Verified`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<Origin>,
        /// The position in its journal.
        journal_next: u64,
        /// As for [`Self::Copy`].
        #[serde(default)]
        version: u32,
    },
    /// Moves a standby's hold to this timestamp and journal entry, or releases it.
    Hold(ClusterId, Option<(Timestamp, u64)>),
    /// A step of a switchover.
    Switchover(Box<SwitchoverRequest>),
}

/// The response to a [`ReplicationRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationResponse {
    /// To [`ReplicationRequest::Begin`].
    Baseline(Box<Baseline>),
    /// To [`ReplicationRequest::Copy`].
    Copy(HistoryPage),
    /// Versions in commit order.
    Changes {
        /// The last transaction continues in the next page if the position has a key.
        versions: Vec<KeyVersion>,
        /// Where the next page starts.
        position: FeedPosition,
        /// The origin of that position.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<Origin>,
        /// A timestamp after all commits that were acknowledged before the request.
        now: Timestamp,
        /// The node that answered. It may have sorted the next pages already.
        node: NodeId,
        /// The next journal entry, if it has the changes of roles of the page's last transaction.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        roles: Option<Box<MetadataChange>>,
    },
    /// The journal entry that precedes all further versions.
    Metadata(Box<MetadataChange>),
    /// To [`ReplicationRequest::Hold`].
    Done,
    /// The response of a primary that has checked the request's origin. A bare response means no check.
    Verified(Box<Self>),
    /// To [`ReplicationRequest::Switchover`].
    Switchover(SwitchoverReply),
}

/// The cluster that a standby follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Primary {
    /// Native addresses, separated by commas.
    pub addresses: String,
    /// A directory on the standby's nodes with the primary's CA and a client certificate. If none, the connection is not encrypted.
    pub tls_dir: Option<String>,
    /// The credentials of an administrator of the primary.
    pub credentials: Option<Credentials>,
}
