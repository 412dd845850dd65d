//! The list of all [native routines](crate::natives).

use crate::natives::Native;
use std::sync::{Arc, LazyLock};
use trandb_sql_catalog::definitions::{ObjectId, Routine};

/// The routines of each feature. Their order determines their OIDs.
const FEATURES: &[&[Native]] = &[
    crate::jobs::advisor::NATIVES,
    crate::time_series::continuous::NATIVES,
    crate::replication::decoding::NATIVES,
    crate::time_series::hypertables::NATIVES,
    crate::introspection::functions::NATIVES,
    crate::jobs::NATIVES,
    crate::large_objects::NATIVES,
    crate::replication::decoding::MESSAGE_NATIVES,
    crate::replication::decoding::BACKLOG_NATIVES,
    crate::introspection::system_views::NATIVES,
    crate::dump::NATIVES,
];

fn numbered() -> impl Iterator<Item = (ObjectId, &'static Native)> {
    Routine::NATIVE_IDS.zip(FEATURES.iter().copied().flatten())
}

/// The declarations for the binder.
pub(crate) fn declarations() -> &'static [Arc<Routine>] {
    static ALL: LazyLock<Vec<Arc<Routine>>> =
        LazyLock::new(|| numbered().map(|(id, native)| Arc::new(native.declaration(id))).collect());
    &ALL
}

/// None for a user-defined routine.
pub(super) fn native_of(routine: &Routine) -> Option<&'static Native> {
    routine.is_native().then(|| numbered().find(|(id, _)| *id == routine.id))?.map(|(_, native)| native)
}
