//! `--repair`: a node with corrupt data moves it aside and rebuilds it from the other nodes.

use super::lifecycle::{EX_DATAERR, Failure};
use trandb_runtime::config::Config;
use trandb_runtime::datadir::DataDir;
use trandb_runtime::random::Random;

/// Moves corrupt data aside if requested, at most once: corruption that recurs immediately cannot be repaired this way.
pub(super) struct Repair<'a> {
    requested: bool,
    config: &'a Config,
}

impl<'a> Repair<'a> {
    pub(super) fn new(requested: bool, config: &'a Config) -> Self {
        Self { requested, config }
    }

    /// Moves the data aside so that the node can restart. Returns false if the failure is not corruption, or no repair was requested.
    ///
    /// # Errors
    /// If the data cannot be moved aside. It then stays in place.
    pub(super) fn attempt(&mut self, failure: &Failure) -> Result<bool, Failure> {
        if failure.exit_code != EX_DATAERR {
            return Ok(false);
        }
        if !self.requested {
            tracing::error!("--repair moves damaged data aside and rebuilds it from the other nodes");
            return Ok(false);
        }
        self.requested = false;
        let own = [&self.config.peer.addr, &self.advertised()];
        if self.config.node.seeds.iter().all(|seed| own.contains(&seed)) {
            let why =
                format!("{failure}; it cannot be rebuilt: no seed names another node that has the data");
            return Err(Failure::new(why, EX_DATAERR));
        }
        let random = Random::from_entropy();
        let aside = DataDir::open(&self.config.node.data_dir, || random.next_u64())
            .and_then(|mut directory| directory.put_aside(random.next_u64()));
        match aside {
            Ok(path) => {
                let path = path.display();
                tracing::warn!(%path, "moved damaged data aside, to be rebuilt from the other nodes: {failure}");
                Ok(true)
            }
            Err(error) => {
                let code = error.exit_code();
                Err(Failure::new(format!("{failure}; it cannot be moved aside: {error}"), code))
            }
        }
    }

    /// This node's advertised peer address, which may differ from the bound one.
    fn advertised(&self) -> String {
        let port = self.config.peer.addr.rsplit_once(':').map_or("", |(_, port)| port);
        format!("{}:{port}", self.config.node.advertise)
    }
}
