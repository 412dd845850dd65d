//! Reads the sled database of an earlier release. It has a tree for each slot, and one for all runs:
//!
//! ```text
//! run (8) · block (4) · chunk (4)  ▶  part of the block
//! ```

use super::old::{OldEngine, Visitor};
use crate::engine::guard::Fault;
use ::sled::Db;

const RUNS: &str = "runs";

impl OldEngine for Db {
    fn slots(&self) -> Result<Vec<u32>, Fault> {
        let slot = |name: &[u8]| u32::from_str_radix(str::from_utf8(name).ok()?.strip_prefix('p')?, 16).ok();
        Ok(self.tree_names().iter().filter_map(|name| slot(name)).collect())
    }

    fn scan(&self, slot: u32, prefix: &[u8], visit: Visitor<'_>) -> Result<(), Fault> {
        for entry in self.open_tree(format!("p{slot:08x}"))?.scan_prefix(prefix) {
            let (name, value) = entry?;
            visit(&name, &value)?;
        }
        Ok(())
    }

    fn scan_run(&self, id: u64, visit: Visitor<'_>) -> Result<(), Fault> {
        for entry in self.open_tree(RUNS)?.scan_prefix(id.to_be_bytes()) {
            let (name, value) = entry?;
            visit(&name, &value)?;
        }
        Ok(())
    }
}
