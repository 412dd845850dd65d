//! Identifiers. Each is a newtype with a short display, which is what logs and traces show.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($int:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $int);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

id!(
    /// A member of a cluster, from 1 on; never reused within a cluster. Zero means "not yet given one".
    NodeId(u64),
    "n"
);
id!(
    /// A partition, which is also its Raft group. Zero is the system group, data partitions count from 1.
    PartitionId(u32),
    "p"
);
id!(
    /// A version of the partition map: the index of the system log entry that last changed it.
    Epoch(u64),
    "e"
);

impl std::str::FromStr for NodeId {
    type Err = String;

    /// Accepts `n3` and `3`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = text.strip_prefix('n').unwrap_or(text).parse().ok();
        number
            .filter(|&number| number > 0)
            .map(Self)
            .ok_or_else(|| format!("not a node id: {text}, expected n1 or 1"))
    }
}

impl std::str::FromStr for PartitionId {
    type Err = String;

    /// Accepts `p3` and `3`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = text.strip_prefix('p').unwrap_or(text).parse();
        number.map(Self).map_err(|_| format!("not a partition id: {text}, expected p1 or 1"))
    }
}

impl PartitionId {
    /// The group that holds nodes, the partition map and the timestamp window.
    pub const SYSTEM: Self = Self(0);

    /// Whether this is the system group.
    pub fn is_system(self) -> bool {
        self == Self::SYSTEM
    }
}

/// The random ID of a data directory. It distinguishes a wiped and restarted node from its predecessor.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct InstanceId(pub u64);

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl std::str::FromStr for InstanceId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

/// A cluster's random 128-bit name, shown as 32 hexadecimal digits.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl std::str::FromStr for ClusterId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(text, 16).map(Self)
    }
}

impl Serialize for ClusterId {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ClusterId {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(input)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}
