//! Background faults, which occur throughout a storm: lost and retransmitted segments, broken connections, slow syncs, and delayed actor
//! messages. They are frequent, short and occur anywhere, whereas planned faults ([`crate::fault`]) are few, long and sequential.

use crate::plan::Plan;
use crate::settings::pick;
use rand::RngExt;
use rand::rngs::StdRng;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_runtime::fault::set_message_delays;
use trandb_runtime::random::Random;

/// The retransmission timeout for a lost segment that no later segment reveals. This is Linux's minimum.
const RETRANSMIT: Duration = Duration::from_millis(200);

/// One in this many losses is only detected after [`RETRANSMIT`]. Later segments reveal the others.
const TIMEOUT_PERIOD: u64 = 8;

/// The duration of a slow sync, as a multiple of the normal maximum.
const SLOW_SYNC_FACTOR: u32 = 10;

/// The maximum delay of a message to an actor.
const LATE_MAX: Duration = Duration::from_millis(10);

/// The rates of a plan's background faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FaultRates {
    /// Segments per million that are lost and retransmitted. Later data waits for them.
    lost: u32,
    /// Segments per million at which the reader finds its connection broken.
    broken: u32,
    /// Syncs per million that are slow.
    stuck: u32,
    /// Messages to actors per million that are delayed.
    stumbles: u32,
}

impl FaultRates {
    /// Draws random rates. One plan in four has no background faults.
    pub fn draw(random: &mut StdRng) -> Self {
        if random.random_bool(0.25) {
            return Self::default();
        }
        Self {
            lost: pick(random, &[0, 50_000, 100_000, 200_000]),
            broken: pick(random, &[0, 0, 200, 1_000]),
            stuck: pick(random, &[0, 10_000, 50_000]),
            stumbles: pick(random, &[0, 50_000, 100_000, 200_000]),
        }
    }
}

impl fmt::Display for FaultRates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lost, broken, stuck, stumbles } = self;
        write!(
            f,
            "of a million segments {lost} are lost and {broken} break their connection, of syncs {stuck} take long, of messages to actors {stumbles} wait"
        )
    }
}

/// The fate of a segment that has reached its reader's host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// It is delivered.
    Arrives,
    /// It was lost, and is delivered after this retransmission delay.
    Late(Duration),
    /// Its connection is broken.
    Broken,
}

/// Injects background faults. Clones share their state.
#[derive(Debug, Clone)]
pub struct BackgroundFaults(Arc<State>);

#[derive(Debug)]
struct State {
    climate: FaultRates,
    /// The maximum latency of a message.
    latency_max: Duration,
    rages: AtomicBool,
    random: Random,
}

impl BackgroundFaults {
    /// Creates an injector that is disabled until [`BackgroundFaults::set_enabled`].
    pub fn new(plan: &Plan) -> Self {
        Self(Arc::new(State {
            climate: plan.climate,
            latency_max: plan.latency_max,
            rages: AtomicBool::new(false),
            random: Random::seeded(plan.seed.rotate_left(41)),
        }))
    }

    /// Creates an enabled injector with these rates of lost segments and broken connections, per million segments.
    #[cfg(test)]
    pub fn raging(lost: u32, broken: u32) -> Self {
        let climate = FaultRates { lost, broken, ..FaultRates::default() };
        let background_faults = Self::new(&Plan { climate, ..Plan::calm(7, 3) });
        background_faults.set_enabled(true);
        background_faults
    }

    /// Enables or disables the plan's background faults.
    pub fn set_enabled(&self, rages: bool) {
        let rages = rages && self.0.climate != FaultRates::default();
        self.0.rages.store(rages, Ordering::Relaxed);
        let background_faults = self.clone();
        set_message_delays(rages.then(|| Box::new(move || background_faults.message()) as _));
    }

    /// Whether background faults are enabled.
    pub fn rages(&self) -> bool {
        self.0.rages.load(Ordering::Relaxed)
    }

    /// Draws the fate of the next segment.
    pub fn segment(&self) -> Delivery {
        let State { climate, latency_max, random, .. } = &*self.0;
        if happens(random, climate.broken) {
            tracing::debug!("a connection breaks");
            return Delivery::Broken;
        }
        if !happens(random, climate.lost) {
            return Delivery::Arrives;
        }
        tracing::debug!("a segment is lost and sent again");
        if random.between(1, TIMEOUT_PERIOD) == 1 {
            return Delivery::Late(RETRANSMIT + *latency_max);
        }
        // Fast retransmit: later segments revealed the loss.
        Delivery::Late(Duration::from_micros(random.between(1_000, 2 * latency_max.as_micros() as u64)))
    }

    /// Draws the delay of an actor's next message, if any.
    fn message(&self) -> Option<Duration> {
        let State { climate, random, .. } = &*self.0;
        if !happens(random, climate.stumbles) {
            return None;
        }
        tracing::debug!("an actor takes up a message late");
        Some(Duration::from_micros(random.between(1, LATE_MAX.as_micros() as u64)))
    }

    /// Draws the duration of a sync. Without a background fault, it is between a tenth of `most` and `most`.
    pub fn sync(&self, most: Duration) -> Duration {
        let State { climate, random, .. } = &*self.0;
        let micros = most.as_micros() as u64;
        let usual = Duration::from_micros(random.between(micros / 10, micros));
        if !self.rages() || !happens(random, climate.stuck) {
            return usual;
        }
        tracing::debug!("a sync takes long");
        most * SLOW_SYNC_FACTOR
    }
}

/// Returns true with a probability of `of_a_million` in a million.
fn happens(random: &Random, of_a_million: u32) -> bool {
    of_a_million > 0 && random.between(0, 999_999) < u64::from(of_a_million)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn background_faults(stuck: u32) -> BackgroundFaults {
        BackgroundFaults::new(&Plan {
            climate: FaultRates { stuck, ..FaultRates::default() },
            ..Plan::calm(7, 3)
        })
    }

    #[test]
    fn fault_rates_match_plan() {
        let background_faults = BackgroundFaults::raging(100_000, 10_000);
        let fates: Vec<Delivery> = (0..100_000).map(|_| background_faults.segment()).collect();
        let broken = fates.iter().filter(|fate| **fate == Delivery::Broken).count();
        let late = fates.iter().filter(|fate| matches!(fate, Delivery::Late(_))).count();
        assert!((900..=1_100).contains(&broken), "{broken}");
        assert!((9_500..=10_500).contains(&late), "{late}");
    }

    #[test]
    fn syncs_are_slow_only_while_enabled() {
        let background_faults = background_faults(1_000_000);
        let most = Duration::from_millis(4);
        assert!(background_faults.sync(most) <= most);
        background_faults.set_enabled(true);
        assert_eq!(background_faults.sync(most), most * SLOW_SYNC_FACTOR);
        background_faults.set_enabled(false);
        assert!(background_faults.sync(most) <= most);
    }

    #[test]
    fn zero_rates_keep_faults_disabled() {
        let background_faults = background_faults(0);
        background_faults.set_enabled(true);
        assert!(!background_faults.rages());
    }
}
