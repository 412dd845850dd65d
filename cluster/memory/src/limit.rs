//! The memory budget: a node measures its memory use periodically, and rejects puts near the limit.
//!
//! There are two bounds, because the memory that a program has requested differs from the memory that the system has given it. *Allocated*
//! bytes stay below seven eighths of the limit. *Resident* bytes, which include the allocator's free pages and all memory that it does not
//! manage, stay below the limit itself. Both bounds leave a reserve of 48 MiB ([`RESERVE_BYTES`]). Between two readings, values are
//! admitted up to a quarter of the remaining memory, because each is in the log's buffers, in the state and in a disk write at the same
//! time. The allowance therefore shrinks near the bound. When almost no memory remains, the node is *full* until its use is well below the
//! bound again.
//!
//! ```text
//!          admitted: a quarter of the remainder, per reading           full
//! ├──────────────────────────────────────────────────────┼───────────────┤ bound
//!                                                     95 %  puts resume    above 255/256
//! ```
//!
//! Before that, memory works as a cache. In percent of the bound: below 60 evicted keys are loaded again, above 75 unused keys are evicted, and
//! from 85 on writers slow down. The first two levels fall while resident memory is high. They move gradually, because the allocator takes seconds to
//! return the pages of evicted keys.

/// Memory that values may not use, capped at a quarter of the limit. Checkpoints and requests in flight need it briefly, regardless of the
/// node's size.
pub const RESERVE_BYTES: u64 = 48 << 20;

/// The memory use of a process, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// Bytes allocated and not yet freed. `None` if the allocator keeps no statistics.
    pub allocated: Option<u64>,
    /// The resident set size.
    pub resident: u64,
}

/// The budget's decision for one reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BudgetStatus {
    /// Puts are rejected.
    pub full: bool,
    /// Bytes of values that may be put until the next reading; zero when full.
    pub allowance: u64,
}

/// The cache's reaction to a reading.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CacheAdvice {
    /// There is enough free memory to reload evicted keys.
    pub has_spare: bool,
    /// Bytes to evict.
    pub excess: u64,
    /// How much writers should slow down, from 0 to 1.
    pub pressure: f64,
}

/// Bytes per second that a partition may write under `pressure`, which ranges from 0 to 1. `None` if there is no pressure.
pub fn write_rate(pressure: f64) -> Option<u64> {
    const FASTEST: f64 = (256 << 20) as f64;
    const SLOWEST: u64 = 256 << 10;
    (pressure > 0.0).then(|| ((FASTEST * (1.0 - pressure).powi(3)) as u64).max(SLOWEST))
}

/// A pure state machine. The caller supplies the readings and counts the bytes that it admits.
#[derive(Debug, Clone)]
pub struct Budget {
    limit: u64,
    full: bool,
    /// The allocated bytes above which keys are evicted.
    target: u64,
    /// Resident memory that is not allocated and that the allocator will not return: the program itself, stacks and fragments.
    overhead: Option<u64>,
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: u64) -> Self {
        Self { limit, full: false, target: u64::MAX, overhead: None }
    }

    /// The bytes that the process may use.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// The resident size at which freed pages should be returned to the system immediately, because writers would soon be throttled.
    pub fn release_bytes(&self) -> u64 {
        self.limit - (self.reserve() + self.limit / 16).max(self.limit / 8)
    }

    fn reserve(&self) -> u64 {
        RESERVE_BYTES.min(self.limit / 4)
    }

    /// The allocated and the resident bytes, each with its bound.
    fn bounds(&self, usage: Usage) -> [(u64, u64); 2] {
        let reserve = self.reserve();
        let allocated_max = self.limit - reserve.max(self.limit / 8);
        [(usage.allocated.unwrap_or(0), allocated_max), (usage.resident, self.limit - reserve)]
    }

    /// How the cache should react to a reading.
    pub fn advise(&mut self, usage: Usage) -> CacheAdvice {
        let [(allocated, allocated_max), (resident, resident_max)] = self.bounds(usage);
        let part = |percent: u64| allocated_max / 100 * percent;
        // Resident memory includes freed space that the allocator will reuse, so it counts only above an eighth of the bound.
        let (used, resident) = match usage.allocated {
            Some(_) => (allocated, resident.saturating_sub(resident_max / 8)),
            None => (resident, 0),
        };
        let above = |percent| resident.saturating_sub(part(percent));
        let target = match (above(50), above(75)) {
            (0, _) => u64::MAX,
            (_, 0) => self.target.saturating_add(part(1) / 5),
            _ => self.target.min(used + part(5)).saturating_sub(above(75) / 20 + above(85) / 4),
        };
        self.target = target.min(part(75));
        CacheAdvice {
            has_spare: used < self.target / 5 * 4 && above(75) == 0,
            excess: if used > self.target { used - self.target + self.target / 32 } else { 0 },
            pressure: (used.max(resident).saturating_sub(part(85)) as f64 / part(15).max(1) as f64).min(1.0),
        }
    }

    /// Returns the limit for all clients, and the smaller pool beyond which they spill. The remaining memory below the bound is reserved
    /// for commits. `movable` is the part of the usage that clients currently hold or that can be evicted.
    pub fn client_pools(&mut self, usage: Usage, movable: u64) -> (u64, u64) {
        let [(_, allocated_max), (_, resident_max)] = self.bounds(usage);
        let allocated = usage.allocated.unwrap_or(usage.resident);
        // It rises slowly, because freed pages stay resident for some seconds.
        let measured = usage.resident.saturating_sub(allocated);
        let overhead = self.overhead.map_or(measured, |last| measured.min(last + self.limit / 1024));
        self.overhead = Some(overhead);
        let bound = allocated_max.min(resident_max.saturating_sub(overhead));
        let pool = (bound.saturating_sub(allocated.saturating_sub(movable)) / 8 * 7).max(self.limit / 8);
        (pool, (pool / 2).min(self.limit / 4))
    }

    /// Takes a reading.
    pub fn read(&mut self, usage: Usage) -> BudgetStatus {
        let bounds = self.bounds(usage);
        self.full = bounds.iter().any(|&(used, max)| {
            let stop = max - max / 256;
            let resume = max - max / 20;
            used > if self.full { resume } else { stop }
        });
        let left = bounds.iter().map(|(used, max)| max.saturating_sub(*used)).min().unwrap_or(0);
        BudgetStatus { full: self.full, allowance: if self.full { 0 } else { left / 4 } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 1 << 30;

    fn of(allocated: u64, resident: u64) -> Usage {
        Usage { allocated: Some(allocated), resident }
    }

    #[test]
    fn the_cache_shrinks_and_writers_slow_down_before_puts_are_rejected() {
        let advice = |percent: u64| Budget::new(LIMIT).advise(of(LIMIT / 8 * 7 / 100 * percent, 0));
        let reactions = [59, 70, 80, 90]
            .map(advice)
            .map(|advice| (advice.has_spare, advice.excess > 0, advice.pressure > 0.0));
        assert_eq!(
            reactions,
            [(true, false, false), (false, false, false), (false, true, false), (false, true, true)]
        );
        let rates = [86, 90, 95, 100].map(|percent| write_rate(advice(percent).pressure).unwrap());
        assert!(rates.is_sorted_by(|faster, slower| faster > slower) && rates[3] > 0, "{rates:?}");
    }

    #[test]
    fn the_cache_shrinks_by_about_the_excess_while_the_allocator_returns_its_pages() {
        const MIB: u64 = 1 << 20;
        let (mut budget, overhead) = (Budget::new(LIMIT), 200 * MIB);
        let mut allocated = std::collections::VecDeque::from([640 * MIB; 20]);
        for _ in 0..300 {
            let (then, now) = (allocated.pop_front().unwrap(), *allocated.back().unwrap());
            allocated.push_back(now - budget.advise(of(now, then + overhead)).excess);
        }
        assert!((520 * MIB..595 * MIB).contains(&allocated[19]), "{} MiB", allocated[19] / MIB);
    }

    #[test]
    fn client_pool_excludes_data_and_program_overhead() {
        const MIB: u64 = 1 << 20;
        let pools = |allocated, resident, movable| {
            let (pool, spill) =
                Budget::new(LIMIT).client_pools(of(allocated * MIB, resident * MIB), movable * MIB);
            (pool / MIB, spill / MIB)
        };
        assert_eq!(pools(596, 600, 500), (700, 256));
        assert_eq!(pools(596, 756, 500), (630, 256));
        assert_eq!(pools(890, 900, 0), (128, 64));
    }

    #[test]
    fn allowance_is_a_quarter_of_the_headroom_to_the_nearer_bound() {
        let mut budget = Budget::new(LIMIT);
        assert_eq!(budget.read(of(0, 0)), BudgetStatus { full: false, allowance: LIMIT / 8 * 7 / 4 });
        assert_eq!(budget.read(of(LIMIT / 2, LIMIT / 2)).allowance, LIMIT / 8 * 3 / 4);
        assert_eq!(budget.read(of(LIMIT / 4, LIMIT / 2)).allowance, (LIMIT / 2 - RESERVE_BYTES) / 4);
        let unknown = Usage { allocated: None, resident: LIMIT / 2 };
        assert_eq!(budget.read(unknown).allowance, (LIMIT / 2 - RESERVE_BYTES) / 4);
    }

    #[test]
    fn full_state_has_hysteresis_at_both_bounds() {
        for usage in
            [|part| of(LIMIT / 8 * 7 / 100 * part, 0), |part| of(0, (LIMIT - RESERVE_BYTES) / 100 * part)]
        {
            let mut budget = Budget::new(LIMIT);
            let mut full = |part| budget.read(usage(part)).full;
            let fullness = [99, 100, 97, 96, 94, 99, 100].map(&mut full);
            assert_eq!(fullness, [false, true, true, true, false, false, true]);
        }
    }

    #[test]
    fn admitted_bytes_reach_full_without_exceeding_the_bound() {
        let mut budget = Budget::new(LIMIT);
        let mut used = 0;
        let readings = (1..).find(|_| {
            let reading = budget.read(of(used, used));
            // Each byte admitted may cost up to four; here it is three.
            used += 3 * reading.allowance;
            assert!(used <= LIMIT / 8 * 7);
            reading.full
        });
        assert_eq!(readings, Some(6));
        assert_eq!(budget.read(of(2 * LIMIT, 2 * LIMIT)), BudgetStatus { full: true, allowance: 0 });
    }
}
