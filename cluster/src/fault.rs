//! Faults planted on purpose, one at a time, so that judges can show that they find them.
//!
//! Where a fault would be, the code asks [`is_planted`], which a release build answers with a constant no. The fault
//! is chosen for the whole process before any node starts: a simulation is the only thing in its process, and a node of a
//! debug build takes it from the variable `TRANDB_PLANT`.

#[cfg(debug_assertions)]
use std::sync::atomic::{AtomicU8, Ordering};

/// A fault that can be planted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Planted {
    /// The log acknowledges what it has written, and not synced.
    AckBeforeSync = 1,
    /// A vote is kept in memory alone.
    ForgetVote,
    /// A replica votes right after a restart, and forgets the lease that it granted before.
    VoteAfterRestart,
    /// A leader answers reads whether its lease holds or not.
    ReadWhenDeposed,
    /// A new system leader issues timestamps of the window that the old one had reserved.
    ReuseWindow,
    /// A write that got no answer is sent again.
    RetryUnknown,
    /// The first entries after a start are applied twice.
    ApplyTwice,
    /// A snapshot lacks its last version.
    SnapshotWithoutLast,
    /// A router that knows a leader believes no news of another one.
    StaleRouter,
    /// Once a link was dialed again, what is sent arrives over the old session too.
    DoubleSession,
    /// An anchor that is asked later knows nothing of a commit.
    LoseAnchorRecord,
    /// A transaction commits without a look at whether what it read has changed.
    SkipValidation,
    /// Readers pass over what a transaction is about to write, without asking whether it has been decided.
    PassIntent,
    /// A resolution without a timestamp installs versions above the partition's applied timestamp.
    ResolveKeepsTimestamp,
    /// All partitions of a commit but one are told a later timestamp.
    ResolveWrongTimestamp,
    /// A leader that has woken serves reads before a majority has confirmed it.
    WakingRenewsLease,
    /// A replica answers reads of the past that it has not come to.
    ReadAheadOfLog,
    /// A new segment of the log is used before its name is durable.
    SegmentWithoutName,
    /// The storage engine's files are not synced when it commits.
    EngineWithoutSync,
    /// A leader forgets an entry that is in flight with the caller that it tells that it is cut off, or with the actor that
    /// proposed it.
    ForgetInFlight,
    /// A leader counts its lease in the term in which it handed over.
    LeaseWhenGivenAway,
    /// A leader without a vote goes on.
    LeadWithoutVote,
    /// A member that restarts knows no peers but those of its checkpoint.
    PeersForgotten,
    /// A node that restarts begins only those replicas that it is to keep.
    MovingForgotten,
    /// A member that is starting says that it belongs to no cluster.
    StartingIsFresh,
    /// A member that has moved and has no link says nowhere where it is.
    MovedUnsaid,
    /// A member that starts looks for its peers where its last checkpoint has them, whatever its log says.
    LogOverlooked,
    /// A node whose directory is an older copy is linked to.
    OlderCopyUnnoticed,
    /// A leader's lease lasts as long as its own settings say, whatever its followers promise.
    LeaseOfOwn,
    /// A replica whose leader was lost takes the link to it for the leader, and stands for election only while it is down.
    StandWhenDown,
    /// Whoever asks becomes a member, invited or not.
    TakesInAnybody,
    /// Partitions take requests for keyspaces that were dropped, from whoever has an old map.
    OldMapTaken,
    /// Timestamps follow the system leader's own clock, whatever the other clocks read.
    TrustOwnClock,
    /// A new system leader starts at the end of its predecessor's window before that time has come.
    SkipWindow,
    /// A broken link is not relayed through a third node.
    NeverRelay,
    /// Failure detection and elections ignore the measured round trip.
    FixedTimeouts,
    /// The latest value is taken as it is, though it may have ended.
    EndUnseen,
    /// A transaction over several partitions commits though a value that it has read has ended meanwhile.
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
}

/// All of them, by name.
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
];

#[cfg(debug_assertions)]
static CHOSEN: AtomicU8 = AtomicU8::new(0);

/// Plants this one, instead of any other.
#[cfg(debug_assertions)]
pub fn plant(fault: Planted) {
    CHOSEN.store(fault as u8, Ordering::Relaxed);
}

/// Plants the one of that name; false if there is none, or this is a release build.
pub fn plant_named(name: &str) -> bool {
    #[cfg(debug_assertions)]
    if let Some((_, fault)) = PLANTED.iter().find(|(known, _)| *known == name) {
        plant(*fault);
        return true;
    }
    let _ = name;
    false
}

/// Whether this one is planted.
#[cfg(debug_assertions)]
pub fn is_planted(fault: Planted) -> bool {
    CHOSEN.load(Ordering::Relaxed) == fault as u8
}

/// Nothing is planted in a release build.
#[cfg(not(debug_assertions))]
pub const fn is_planted(_: Planted) -> bool {
    false
}
