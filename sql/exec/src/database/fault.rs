//! Planted faults.

use trandb_sql_catalog::definitions::Index;

/// A bug that the simulation plants, to show that its checks find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// An update leaves the entries of an inverted index as they are.
    InvertedIndexIgnoresUpdates,
    /// An index that was loaded from a snapshot keeps the entries of the rows that have changed since.
    IndexKeepsOutdatedEntries,
    /// `AFTER` triggers do not fire for deleted rows.
    TriggersIgnoreDeletes,
    /// Statements on a table do not wait for its `LOCK TABLE`.
    TableLocksIgnored,
    /// Queries take no table locks.
    QueriesTakeNoLocks,
    /// An online index build does not wait for the open writers of its table.
    IndexBuildSkipsWait,
    /// Snapshots and locked rows are not checked against the definitions of their statement.
    DefinitionsUnchecked,
    /// The check of an exclusion constraint is not protected against concurrent writers.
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
    /// A renewal of the catalog copy that is in flight overwrites an invalidation.
    RenewalOverwritesInvalidation,
    /// The log of SQL catalog changes lists new records, but not changed ones.
    CatalogLogOmitsChanges,
    /// An update deletes the large values that the row still points to.
    UpdatesFreeKeptValues,
    /// A write to a reference table does not expire the nodes' copies.
    ReferenceWritesUnannounced,
    /// A session returns rows, notices and errors without waiting for its transaction's predecessors.
    ResultsIgnorePredecessors,
}

impl Fault {
    /// The faults that make updates skip this index.
    pub(crate) fn skipping_updates_of(index: &Index) -> impl Iterator<Item = Self> {
        let spatial = index.options.is_spatial().then_some(Self::SpatialIndexIgnoresUpdates);
        spatial
            .into_iter()
            .chain(index.options.method.is_inverted().then_some(Self::InvertedIndexIgnoresUpdates))
    }
}
