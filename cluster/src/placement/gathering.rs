//! Decides whether leaders stay on the timestamp oracle's node, where a commit takes one round trip, and paces their return to it.
//!
//! Leaders spread as soon as size or load calls for it. They return only once both have been far lower for `merge.idle_after`.

use crate::colocation::Spread;
use crate::ids::PartitionId;
use crate::settings::{MERGE_AFTER, SPLIT_BYTES, SPLIT_RATE, Settings};
use std::collections::BTreeMap;

/// The pause before a leadership transfer is repeated. It doubles up to the maximum, because each attempt delays the partition's writes.
const PAUSE_MS: u64 = 1000;
const PAUSE_MS_MAX: u64 = 64_000;

/// The measurements that [`Spread`] depends on.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterLoad {
    /// The live data of all partitions.
    pub bytes: u64,
    /// Some partition has fewer replicas than the cluster has nodes, so that balancing may take it off the oracle's node.
    pub is_divided: bool,
    /// Their requests per second.
    pub rate: u64,
    /// The oracle's node stays saturated, and another node has cores to spare.
    pub is_overloaded: bool,
}

fn wanted(current: Spread, load: ClusterLoad, settings: &Settings) -> Spread {
    let is_busy = load.is_overloaded || settings.explicit(SPLIT_RATE).is_some_and(|max| load.rate > max);
    let bytes_max = settings.get(SPLIT_BYTES) / if current == Spread::No { 1 } else { 2 };
    match current {
        Spread::ByLoad(peak) if is_busy || load.rate * 4 > peak => current,
        _ if is_busy => Spread::ByLoad(load.rate),
        _ if load.is_divided && load.bytes > bytes_max => Spread::BySize,
        _ => Spread::No,
    }
}

/// The system leader's timers. Times are in milliseconds.
#[derive(Debug, Default)]
pub struct Gathering {
    /// Since when less spreading has been wanted.
    calm_since: Option<u64>,
    /// The last transfer of each partition, and the pause after it.
    transfers: BTreeMap<PartitionId, (u64, u64)>,
}

impl Gathering {
    /// The state to change to, if any.
    pub fn next(
        &mut self,
        now_ms: u64,
        current: Spread,
        load: ClusterLoad,
        settings: &Settings,
    ) -> Option<Spread> {
        let wanted = wanted(current, load, settings);
        if wanted >= current {
            self.calm_since = None;
            return (wanted > current).then_some(wanted);
        }
        let since = *self.calm_since.get_or_insert(now_ms);
        (now_ms >= since + settings.get(MERGE_AFTER)).then_some(wanted)
    }

    /// Whether a partition's leadership may be transferred to the oracle's node now. If so, the transfer is recorded.
    pub fn try_transfer(&mut self, now_ms: u64, partition: PartitionId) -> bool {
        self.transfers.retain(|_, (at, _)| now_ms < *at + 2 * PAUSE_MS_MAX);
        let pause = match self.transfers.get(&partition) {
            Some(&(at, pause)) if now_ms < at + pause => return false,
            Some(&(_, pause)) => (2 * pause).min(PAUSE_MS_MAX),
            None => PAUSE_MS,
        };
        self.transfers.insert(partition, (now_ms, pause));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The state after each of these loads, which last a minute each.
    fn states(settings: &Settings, loads: &[(u64, u64, bool)]) -> Vec<Spread> {
        let (mut gathering, mut current, mut states) = (Gathering::default(), Spread::No, Vec::new());
        for (minute, &(mib, rate, is_overloaded)) in (0..).zip(loads) {
            let load = ClusterLoad { bytes: mib << 20, is_divided: true, rate, is_overloaded };
            current = gathering.next(minute * 60_000, current, load, settings).unwrap_or(current);
            states.push(current);
        }
        states
    }

    #[test]
    fn a_high_rate_spreads_leaders_only_if_the_limit_is_explicit() {
        let loads = [(75, 50_000, false)];
        assert_eq!(states(&Settings::default(), &loads), [Spread::No]);
        let explicit = Settings([(SPLIT_RATE.name.to_owned(), 100)].into());
        assert_eq!(states(&explicit, &loads), [Spread::ByLoad(50_000)]);
    }

    #[test]
    fn size_spreads_no_leaders_while_every_node_has_all_data() {
        let load = ClusterLoad { bytes: 1 << 40, ..ClusterLoad::default() };
        assert_eq!(Gathering::default().next(0, Spread::No, load, &Settings::default()), None);
        assert_eq!(wanted(Spread::BySize, load, &Settings::default()), Spread::No);
    }

    #[test]
    fn leaders_return_only_after_a_long_calm() {
        let settings = Settings([(MERGE_AFTER.name.to_owned(), 60_000)].into());
        let busy = Spread::ByLoad(800);
        let loads =
            [(1, 800, true), (1, 300, false), (1, 0, false), (1, 300, false), (1, 0, false), (1, 0, false)];
        assert_eq!(states(&settings, &loads), [busy, busy, busy, busy, busy, Spread::No]);

        let sizes = [512, 513, 300, 300, 200, 200].map(|mib| (mib, 0, false));
        let large = Spread::BySize;
        assert_eq!(states(&settings, &sizes), [Spread::No, large, large, large, large, Spread::No]);
    }

    #[test]
    fn a_transfer_that_does_not_last_is_repeated_ever_more_rarely() {
        let mut gathering = Gathering::default();
        let tried: Vec<u64> =
            (0..200_u64).filter(|second| gathering.try_transfer(second * 1000, PartitionId(1))).collect();
        assert_eq!(tried, [0, 1, 3, 7, 15, 31, 63, 127, 191]);
    }
}
