//! Memory pressure for tests, in debug builds only.

use std::sync::Arc;
use trandb_memory::Usage;
use trandb_runtime::memory::Meter;

/// The number of allocated bytes to report instead of the real one. Near the limit, the node evicts every key that it can.
const VARIABLE: &str = "TRANDB_DEBUG_ALLOCATED";

struct Overstated {
    real: Arc<dyn Meter>,
    allocated: u64,
}

impl Meter for Overstated {
    fn usage(&self) -> Option<Usage> {
        Some(Usage { allocated: Some(self.allocated), ..self.real.usage()? })
    }
}

/// The meter that the environment asks for.
pub(crate) fn meter(real: Arc<dyn Meter>) -> Arc<dyn Meter> {
    match std::env::var(VARIABLE).ok().and_then(|bytes| bytes.parse().ok()) {
        Some(allocated) if cfg!(debug_assertions) => Arc::new(Overstated { real, allocated }),
        _ => real,
    }
}
