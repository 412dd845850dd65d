//! A session's metrics. They are found by name once, not for each statement.

use metrics::{Counter, Histogram, counter, histogram};
use std::time::Duration;

/// The limit on cached pairs of statement kind and outcome. Others are looked up by name.
const KNOWN_MAX: usize = 32;

/// See the [module](self).
pub(super) struct Meters {
    /// How often statements were planned.
    pub(super) plans: Counter,
    known: Vec<((&'static str, &'static str), Meter)>,
}

impl Default for Meters {
    fn default() -> Self {
        Self { plans: counter!("trandb_sql_plans_total"), known: Vec::new() }
    }
}

/// The metrics of one statement kind with one outcome.
struct Meter {
    number: Counter,
    seconds: Histogram,
}

impl Meter {
    fn count(&self, took: Duration) {
        self.number.increment(1);
        self.seconds.record(took.as_secs_f64());
    }
}

impl Meters {
    /// Counts a statement of a kind that ended with this SQLSTATE.
    pub(super) fn count(&mut self, kind: &'static str, state: &'static str, took: Duration) {
        if let Some((_, meter)) = self.known.iter().find(|(known, _)| *known == (kind, state)) {
            return meter.count(took);
        }
        let meter = Meter {
            number: counter!("trandb_sql_statements_total", "kind" => kind, "state" => state),
            seconds: histogram!("trandb_sql_statement_seconds", "kind" => kind),
        };
        meter.count(took);
        if self.known.len() < KNOWN_MAX {
            self.known.push(((kind, state), meter));
        }
    }
}
