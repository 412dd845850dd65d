//! Deliberately planted bugs, enabled one at a time to show that the checkers detect them.
//!
//! Each injection site calls [`is_planted`], which is constantly false in a release build. The fault is selected for the whole process
//! before any node starts: a simulation has its process to itself, and a debug build of a node reads the variable `TRANDB_PLANT`.

#[cfg(debug_assertions)]
use std::sync::atomic::{AtomicU8, Ordering};

/// A fault that can be planted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Planted {
    /// The log acknowledges writes before syncing them.
    AckBeforeSync = 1,
    /// A vote is not persisted.
    ForgetVote,
    /// A replica votes right after a restart, and forgets the lease that it granted before.
    VoteAfterRestart,
    /// A leader serves reads without checking its lease.
    ReadWhenDeposed,
    /// A new system leader issues timestamps of the window that the old one had reserved.
    ReuseWindow,
    /// A write whose outcome is unknown is retried.
    RetryUnknown,
    /// The first entries after a start are applied twice.
    ApplyTwice,
    /// A snapshot lacks its last version.
    SnapshotWithoutLast,
    /// A router that knows a leader ignores reports of a different one.
    StaleRouter,
    /// After a link reconnects, messages are also delivered over the old session.
    DoubleSession,
    /// An anchor loses its record of a commit before it is queried.
    LoseAnchorRecord,
    /// A transaction commits without validating its reads.
    SkipValidation,
    /// Readers skip intents without checking whether their transactions have been decided.
    PassIntent,
    /// A resolution without a timestamp installs versions above the partition's applied timestamp.
    ResolveKeepsTimestamp,
    /// All partitions of a commit but one receive a later timestamp.
    ResolveWrongTimestamp,
    /// A leader that has woken serves reads before a majority has confirmed it.
    WakingRenewsLease,
    /// A replica serves historical reads at timestamps that it has not applied yet.
    ReadAheadOfLog,
    /// A new segment of the log is used before its name is durable.
    SegmentWithoutName,
    /// The storage engine's files are not synced when it commits.
    EngineWithoutSync,
    /// A leader stops tracking its in-flight entries once it has reported their outcome as unknown.
    ForgetInFlight,
    /// A leader still relies on its lease in the term in which it transferred leadership.
    LeaseWhenGivenAway,
    /// A leader that is not a voter keeps leading.
    LeadWithoutVote,
    /// A restarted member knows only the peers in its checkpoint.
    PeersForgotten,
    /// A restarted node starts only the replicas that are assigned to it in the target placement.
    MovingForgotten,
    /// A starting member reports that it belongs to no cluster.
    StartingIsFresh,
    /// A majority of empty seeds founds a cluster, whatever `node.bootstrap` and the join token say.
    MajorityFounds,
    /// A new node considers only the first address of each seed.
    FirstAddressOnly,
    /// A member whose address has changed and that has no link does not announce the address.
    MovedUnsaid,
    /// A starting member uses the peer addresses in its last checkpoint and ignores its log.
    LogOverlooked,
    /// Peers accept links to a node whose data directory is an older copy.
    OlderCopyUnnoticed,
    /// A leader derives its lease duration from its own settings instead of its followers' promises.
    LeaseOfOwn,
    /// A replica that has lost its leader campaigns only while the link to that leader's node is down.
    StandWhenDown,
    /// Nodes are admitted without an invitation.
    TakesInAnybody,
    /// Partitions accept requests for dropped keyspaces from senders that have a stale map.
    OldMapTaken,
    /// Timestamps follow the system leader's own clock, whatever the other clocks read.
    TrustOwnClock,
    /// A new system leader starts at the end of its predecessor's window before that time has come.
    SkipWindow,
    /// A broken link is not relayed through a third node.
    NeverRelay,
    /// Failure detection and elections ignore the measured round trip.
    FixedTimeouts,
    /// The latest value is returned without checking its expiry.
    EndUnseen,
    /// A multi-partition transaction commits although a value that it read has expired since.
    EndedRead,
    /// The commit index is stored only when it changes together with other records, so a restarted replica can use an old membership.
    CommitIndexUnsaved,
    /// A lock replaces the checks of the reads and writes of its key, and a transaction without writes is not validated.
    LockWeakensChecks,
    /// A dropped keyspace's partitions are removed while other partitions still need their decisions.
    DropIgnoresIntents,
    /// The oracle measures elapsed time with its wall clock, so timestamps leap when that clock is corrected.
    WallClockElapsed,
    /// An SQL schema change does not look for conflicts with those that commit before it.
    SchemaConflictsIgnored,
    /// A renewal of a node's SQL catalog that is in flight overwrites an invalidation.
    RenewalOverwritesInvalidation,
    /// The log of SQL catalog changes lists new records, but not changed ones.
    CatalogLogOmitsChanges,
    /// A replication slot advances beyond the position that its consumer has confirmed.
    SlotSkipsUnconfirmed,
    /// An entry is applied without loading its evicted keys, which then count as absent.
    ApplyWithoutLoad,
    /// A merge discards tombstones, and keeps the versions that they hide.
    MergeDropsTombstones,
    /// The keys of an ingested batch are counted and cached, but no checkpoint writes them.
    IngestedBlocksLost,
    /// A sorted batch replaces keys that a prepared transaction has read.
    IngestIgnoresGuards,
    /// An index that was loaded from a snapshot keeps the entries of the rows that have changed since.
    IndexKeepsOutdatedEntries,
    /// A history scan does not wait for undecided transactions, so a change feed misses their writes.
    FeedIgnoresIntents,
    /// A standby commits the changes of one page in two transactions.
    StandbySplitsTransactions,
    /// A split or merge does not copy the writes of its last moments.
    ReshapeSkipsTail,
    /// A target of a split or merge shares the runs of a checkpoint that lacks the newest writes.
    BaseFromOldCheckpoint,
    /// A request that a retired partition refuses does not follow the keyspaces that were gathered in another ring.
    RerouteIgnoresGather,
    /// A partition is retired although transactions are prepared in it.
    FenceIgnoresIntents,
    /// A retired partition keeps serving reads.
    RetiredServesReads,
    /// A follower serves a linearizable read without waiting for the leader's read index.
    FollowerSkipsReadIndex,
    /// An update leaves the entries of an inverted index as they are.
    InvertedIndexIgnoresUpdates,
    /// An update deletes the large values that the row still points to.
    UpdatesFreeKeptValues,
    /// `AFTER` triggers do not fire for deleted rows.
    TriggersIgnoreDeletes,
    /// Statements on a table do not wait for its `LOCK TABLE`.
    TableLocksIgnored,
    /// SQL queries take no table locks, so schema changes do not wait for them.
    QueriesTakeNoLocks,
    /// An online index build does not wait for the open writers of its table.
    IndexBuildSkipsWait,
    /// Snapshots and locked rows are not checked against the definitions of their statement.
    DefinitionsUnchecked,
    /// The check of an exclusion constraint relies on its locks alone, and their loss goes unnoticed.
    ExclusionChecksUnguarded,
    /// An update leaves the entry of a spatial index as it is.
    SpatialIndexIgnoresUpdates,
    /// Deleting rows does not invalidate the buckets of continuous aggregates.
    DeletesSkipInvalidation,
    /// `UPDATE` and `DELETE` do not decompress the rows that they match.
    WritesIgnoreCompressedRows,
    /// A graph traversal ends one level early.
    TraversalSkipsLastLevel,
    /// Every node runs a due SQL job, without claiming it.
    JobsRunUnclaimed,
    /// A subscription commits its position after the rows, in a transaction of its own.
    SubscriptionPositionApart,
    /// A subscription continues at its position without comparing what its slot sends again.
    SubscriptionSkipsReplay,
    /// A subscription applies its own database's changes when they return through further databases.
    SubscriptionIgnoresRings,
    /// Statements that read an automatic index become slower.
    AutomaticIndexRegresses,
    /// Deadlock detection does not know which transactions belong to the same SQL session.
    ProbesIgnoreSiblings,
    /// A cycle that a probe has found counts as a deadlock without asking the leaders.
    DeadlocksUnconfirmed,
    /// A statement uses its transaction's ID, which was issued earlier, as its snapshot.
    CachedSnapshot,
    /// A lock comes with the applied value of its key, although an intent or a write in flight covers the key.
    GrantIgnoresPendingWrites,
    /// Forwarded work whose reply was lost runs again, without an inquiry whether it has committed.
    ForwardedRunsTwice,
    /// Cursors and the positions of backups and standbys are accepted from any timeline.
    TimelinesIgnored,
    /// A standby becomes writable although its primary has not confirmed the demotion.
    SwitchoverAssumesDemotion,
    /// Only the node that receives a write checks the fence of a switchover.
    PartitionsIgnoreFence,
    /// A partition drops the intents of a node that has reportedly exited, without the anchor's decision.
    OrphansSkipAnchor,
    /// The staged parts of a spilled transaction keep no reader or writer from their keys.
    StagedPartsUnguarded,
    /// A value that expires while it is evicted stays in the key count and the digest.
    EvictedValuesNeverExpire,
    /// A leveled merge leaves out its oldest input, which then hides the newer versions.
    LeveledMergeSkipsRun,
    /// A leader closes a timestamp without waiting for its writes in flight.
    ClosingIgnoresWrites,
    /// A leader closes a timestamp without waiting for its prepared transactions.
    ClosingIgnoresIntents,
    /// A transaction commits although its locks were revoked.
    RevokedLocksCommit,
    /// An unfit node never transfers leadership.
    UnfitLeaderStays,
    /// A relocation leaves the change records of its keyspaces behind.
    RecordsStayBehind,
    /// A leader chooses the snapshot of a token that has an intent.
    TokenSnapshotIgnoresIntents,
    /// A node that stops within a token of a `DISTINCT` aggregate lets the next request continue there.
    FragmentSplitsToken,
    /// A write to a reference table does not expire the nodes' copies.
    ReferenceWritesUnannounced,
    /// A node scans its partitions for another node whose partition map is older, and takes those that it lacks as empty.
    NodeScanIgnoresSplits,
    /// A session returns rows, notices and errors without waiting for its transaction's predecessors.
    ResultsIgnorePredecessors,
    /// A commit is not compared with the pending values that it has built on.
    PendingValuesUnchecked,
    /// A transaction reads without waiting for its predecessors.
    ReadsIgnorePredecessors,
    /// The prepared changes of roles are discarded when their node fails, even if their transaction has committed.
    RolesSkipInquiry,
    /// Listeners stay connected when a link to another node goes down or comes up.
    LostLinkHidesGap,
    /// A node does not report the notifications that another has not confirmed.
    UnconfirmedHidesGap,
}

/// All faults, by name.
pub const PLANTED: &[(&str, Planted)] = &[
    ("ack-before-sync", Planted::AckBeforeSync),
    ("forget-vote", Planted::ForgetVote),
    ("vote-after-restart", Planted::VoteAfterRestart),
    ("read-when-deposed", Planted::ReadWhenDeposed),
    ("reuse-window", Planted::ReuseWindow),
    ("retry-unknown", Planted::RetryUnknown),
    ("apply-twice", Planted::ApplyTwice),
    ("snapshot-without-last", Planted::SnapshotWithoutLast),
    ("stale-router", Planted::StaleRouter),
    ("double-session", Planted::DoubleSession),
    ("lose-anchor-record", Planted::LoseAnchorRecord),
    ("skip-validation", Planted::SkipValidation),
    ("pass-intent", Planted::PassIntent),
    ("resolve-keeps-timestamp", Planted::ResolveKeepsTimestamp),
    ("resolve-wrong-timestamp", Planted::ResolveWrongTimestamp),
    ("waking-renews-lease", Planted::WakingRenewsLease),
    ("read-ahead-of-log", Planted::ReadAheadOfLog),
    ("segment-without-name", Planted::SegmentWithoutName),
    ("engine-without-sync", Planted::EngineWithoutSync),
    ("forget-in-flight", Planted::ForgetInFlight),
    ("lease-when-given-away", Planted::LeaseWhenGivenAway),
    ("lead-without-vote", Planted::LeadWithoutVote),
    ("peers-forgotten", Planted::PeersForgotten),
    ("moving-forgotten", Planted::MovingForgotten),
    ("starting-is-fresh", Planted::StartingIsFresh),
    ("majority-founds", Planted::MajorityFounds),
    ("first-address-only", Planted::FirstAddressOnly),
    ("moved-unsaid", Planted::MovedUnsaid),
    ("log-overlooked", Planted::LogOverlooked),
    ("older-copy-unnoticed", Planted::OlderCopyUnnoticed),
    ("lease-of-own", Planted::LeaseOfOwn),
    ("stand-when-down", Planted::StandWhenDown),
    ("takes-in-anybody", Planted::TakesInAnybody),
    ("old-map-taken", Planted::OldMapTaken),
    ("trust-own-clock", Planted::TrustOwnClock),
    ("skip-window", Planted::SkipWindow),
    ("never-relay", Planted::NeverRelay),
    ("fixed-timeouts", Planted::FixedTimeouts),
    ("end-unseen", Planted::EndUnseen),
    ("ended-read", Planted::EndedRead),
    ("commit-index-unsaved", Planted::CommitIndexUnsaved),
    ("lock-weakens-checks", Planted::LockWeakensChecks),
    ("drop-ignores-intents", Planted::DropIgnoresIntents),
    ("wall-clock-elapsed", Planted::WallClockElapsed),
    ("schema-conflicts-ignored", Planted::SchemaConflictsIgnored),
    ("renewal-overwrites-invalidation", Planted::RenewalOverwritesInvalidation),
    ("catalog-log-omits-changes", Planted::CatalogLogOmitsChanges),
    ("slot-skips-unconfirmed", Planted::SlotSkipsUnconfirmed),
    ("apply-without-load", Planted::ApplyWithoutLoad),
    ("merge-drops-tombstones", Planted::MergeDropsTombstones),
    ("ingested-blocks-lost", Planted::IngestedBlocksLost),
    ("ingest-ignores-guards", Planted::IngestIgnoresGuards),
    ("index-keeps-outdated-entries", Planted::IndexKeepsOutdatedEntries),
    ("feed-ignores-intents", Planted::FeedIgnoresIntents),
    ("standby-splits-transactions", Planted::StandbySplitsTransactions),
    ("reshape-skips-tail", Planted::ReshapeSkipsTail),
    ("base-from-old-checkpoint", Planted::BaseFromOldCheckpoint),
    ("reroute-ignores-gather", Planted::RerouteIgnoresGather),
    ("fence-ignores-intents", Planted::FenceIgnoresIntents),
    ("retired-serves-reads", Planted::RetiredServesReads),
    ("follower-skips-read-index", Planted::FollowerSkipsReadIndex),
    ("inverted-index-ignores-updates", Planted::InvertedIndexIgnoresUpdates),
    ("updates-free-kept-values", Planted::UpdatesFreeKeptValues),
    ("triggers-ignore-deletes", Planted::TriggersIgnoreDeletes),
    ("table-locks-ignored", Planted::TableLocksIgnored),
    ("queries-take-no-locks", Planted::QueriesTakeNoLocks),
    ("index-build-skips-wait", Planted::IndexBuildSkipsWait),
    ("definitions-unchecked", Planted::DefinitionsUnchecked),
    ("exclusion-checks-unguarded", Planted::ExclusionChecksUnguarded),
    ("spatial-index-ignores-updates", Planted::SpatialIndexIgnoresUpdates),
    ("deletes-skip-invalidation", Planted::DeletesSkipInvalidation),
    ("writes-ignore-compressed-rows", Planted::WritesIgnoreCompressedRows),
    ("traversal-skips-last-level", Planted::TraversalSkipsLastLevel),
    ("jobs-run-unclaimed", Planted::JobsRunUnclaimed),
    ("subscription-position-apart", Planted::SubscriptionPositionApart),
    ("subscription-skips-replay", Planted::SubscriptionSkipsReplay),
    ("subscription-ignores-rings", Planted::SubscriptionIgnoresRings),
    ("automatic-index-regresses", Planted::AutomaticIndexRegresses),
    ("probes-ignore-siblings", Planted::ProbesIgnoreSiblings),
    ("deadlocks-unconfirmed", Planted::DeadlocksUnconfirmed),
    ("cached-snapshot", Planted::CachedSnapshot),
    ("grant-ignores-pending-writes", Planted::GrantIgnoresPendingWrites),
    ("forwarded-runs-twice", Planted::ForwardedRunsTwice),
    ("timelines-ignored", Planted::TimelinesIgnored),
    ("switchover-assumes-demotion", Planted::SwitchoverAssumesDemotion),
    ("partitions-ignore-fence", Planted::PartitionsIgnoreFence),
    ("orphans-skip-anchor", Planted::OrphansSkipAnchor),
    ("staged-parts-unguarded", Planted::StagedPartsUnguarded),
    ("evicted-values-never-expire", Planted::EvictedValuesNeverExpire),
    ("leveled-merge-skips-run", Planted::LeveledMergeSkipsRun),
    ("closing-ignores-writes", Planted::ClosingIgnoresWrites),
    ("closing-ignores-intents", Planted::ClosingIgnoresIntents),
    ("revoked-locks-commit", Planted::RevokedLocksCommit),
    ("unfit-leader-stays", Planted::UnfitLeaderStays),
    ("records-stay-behind", Planted::RecordsStayBehind),
    ("token-snapshot-ignores-intents", Planted::TokenSnapshotIgnoresIntents),
    ("fragment-splits-token", Planted::FragmentSplitsToken),
    ("reference-writes-unannounced", Planted::ReferenceWritesUnannounced),
    ("node-scan-ignores-splits", Planted::NodeScanIgnoresSplits),
    ("results-ignore-predecessors", Planted::ResultsIgnorePredecessors),
    ("pending-values-unchecked", Planted::PendingValuesUnchecked),
    ("reads-ignore-predecessors", Planted::ReadsIgnorePredecessors),
    ("roles-skip-inquiry", Planted::RolesSkipInquiry),
    ("lost-link-hides-gap", Planted::LostLinkHidesGap),
    ("unconfirmed-hides-gap", Planted::UnconfirmedHidesGap),
];

#[cfg(debug_assertions)]
static CHOSEN: AtomicU8 = AtomicU8::new(0);

/// Plants a fault, replacing any previous one.
#[cfg(debug_assertions)]
pub fn plant(fault: Planted) {
    CHOSEN.store(fault as u8, Ordering::Relaxed);
}

/// Plants the named fault. Returns false if the name is unknown or this is a release build.
pub fn plant_named(name: &str) -> bool {
    #[cfg(debug_assertions)]
    if let Some((_, fault)) = PLANTED.iter().find(|(known, _)| *known == name) {
        plant(*fault);
        return true;
    }
    let _ = name;
    false
}

/// Whether the fault is planted.
#[cfg(debug_assertions)]
#[inline]
pub fn is_planted(fault: Planted) -> bool {
    CHOSEN.load(Ordering::Relaxed) == fault as u8
}

/// Nothing is planted in a release build.
#[cfg(not(debug_assertions))]
#[inline]
pub const fn is_planted(_: Planted) -> bool {
    false
}
