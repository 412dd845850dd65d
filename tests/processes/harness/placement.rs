//! The two placements of a new cluster, for tests whose results must not depend on it.

/// Set to `colocated` or `spread`, it overrides the placement that such a test chooses.
const FORCED: &str = "TRANDB_TEST_PLACEMENT";

/// Where SQL tables and leaders are.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Placement {
    /// The default: a database has one partition, and one node leads.
    Colocated,
    /// Tables and leaders are spread over four partitions, so most commits take two phases.
    Spread,
}

impl Placement {
    /// This placement, unless the environment forces another.
    pub(crate) fn effective(self) -> Self {
        match std::env::var(FORCED).as_deref() {
            Err(_) | Ok("") => self,
            Ok("colocated") => Self::Colocated,
            Ok("spread") => Self::Spread,
            Ok(other) => panic!("{FORCED} is {other:?}, it can be colocated or spread"),
        }
    }

    /// The arguments for the nodes.
    pub(crate) fn flags(self) -> &'static [&'static str] {
        match self.effective() {
            Self::Colocated => &[],
            Self::Spread => &["--partitions", "4"],
        }
    }
}
