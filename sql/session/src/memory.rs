//! Charges what a session keeps between statements to its account.

use crate::Session;
use trandb_memory::{Charge, Kind};
use trandb_sql_exec::operators::out_of_memory;
use trandb_sql_types::error::Result;

/// The memory of a setting besides its name and value. A transaction keeps up to three copies of each.
const SETTING_BYTES: usize = 96;
const SETTING_COPIES: usize = 3;

/// A shorter value of a built-in setting is not counted, because there are few of these.
const COUNTED_VALUE_BYTES: usize = 1 << 10;

fn setting_bytes(name: &str, value: &str) -> usize {
    if name.contains('.') || value.len() >= COUNTED_VALUE_BYTES {
        SETTING_BYTES + name.len() + value.len()
    } else {
        0
    }
}

impl Session {
    /// Charges memory to the session until the result is dropped.
    ///
    /// # Errors
    /// `53200` if that exceeds its user's limit or its share of the node.
    pub fn charge(&self, kind: Kind, bytes: usize) -> Result<Charge> {
        let mut charge = self.account.charge(kind);
        charge.resize(bytes).map(|()| charge).map_err(out_of_memory)
    }

    /// The memory of another copy of its settings, if they are large.
    pub(crate) fn settings_bytes(&self) -> usize {
        let all = self.settings.all().iter().map(|(name, value)| setting_bytes(name, value));
        if self.settings_charge.is_some() { all.sum() } else { 0 }
    }

    /// Precedes a change of a setting.
    pub(crate) fn charge_setting(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let added = setting_bytes(name, value.unwrap_or_default());
        if added == 0 {
            return Ok(());
        }
        let others = self.settings.all().iter().filter(|(other, _)| !other.eq_ignore_ascii_case(name));
        let bytes = added + others.map(|(name, value)| setting_bytes(name, value)).sum::<usize>();
        let charge = self.settings_charge.get_or_insert_with(|| self.account.charge(Kind::Settings));
        charge.resize(SETTING_COPIES * bytes).map_err(out_of_memory)
    }
}
