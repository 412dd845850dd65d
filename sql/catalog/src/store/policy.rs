//! The options that choose the regions of a database or table. The cluster interprets them.

/// The names of the options.
pub const POLICY_OPTIONS: [&str; 3] = ["regions", "replicas", "leader_region"];

/// A placement policy, as its options were written.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyOptions {
    /// A list with commas.
    pub regions: Option<String>,
    pub replicas: Option<String>,
    pub leader_region: Option<String>,
}

impl PolicyOptions {
    /// Picks them from the options of a table or database.
    pub fn of(options: &[(String, String)]) -> Self {
        let find = |wanted| options.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone());
        let [regions, replicas, leader_region] = POLICY_OPTIONS.map(find);
        Self { regions, replicas, leader_region }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The options that decide which nodes store a row.
    #[must_use]
    pub fn without_leader(self) -> Self {
        Self { leader_region: None, ..self }
    }

    /// Inherits the unset options from an enclosing object. The inherited leader region applies only if it is among this policy's regions.
    #[must_use]
    pub fn inherit(self, outer: &Self) -> Self {
        let is_listed = |region: &String| {
            self.regions.as_ref().is_none_or(|list| list.split(',').any(|it| it.trim() == region.trim()))
        };
        let leader_region = outer.leader_region.clone().filter(is_listed);
        Self {
            regions: self.regions.or_else(|| outer.regions.clone()),
            replicas: self.replicas.or_else(|| outer.replicas.clone()),
            leader_region: self.leader_region.or(leader_region),
        }
    }
}

/// The other tables that a new keyspace is placed with.
#[derive(Debug, Clone, Copy)]
pub struct KeyspaceHome<'a> {
    /// The number of their database.
    pub database: u32,
    /// The keyspace of one of them.
    pub neighbor: Option<&'a str>,
    /// The new keyspace's policy.
    pub policy: &'a PolicyOptions,
}
