//! The oracle, together with the system group's replicated state.

use crate::args::{named, next, optional};
use goldenscript::{Command, Context};
use std::error::Error;
use trandb_cluster::Timestamp;
use trandb_cluster::oracle::{Grant, Oracle, Time};
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};

#[test]
fn oracle() {
    crate::run_all::<Runner>("oracle");
}

struct Runner {
    oracle: Oracle,
    /// The replicated state, which outlives leaders.
    state: SystemState,
    index: u64,
    time: Time,
    /// The highest timestamp that any leader issued.
    issued: Timestamp,
}

impl Default for Runner {
    fn default() -> Self {
        Self {
            oracle: Oracle::new(1000),
            state: SystemState::default(),
            index: 0,
            time: Time::default(),
            issued: Timestamp::ZERO,
        }
    }
}

/// `5ms`, or `5ms+3` for the third timestamp after its first.
fn show(timestamp: Timestamp) -> String {
    match timestamp.0 - Timestamp::from_millis(timestamp.millis()).0 {
        0 => format!("{}ms", timestamp.millis()),
        counter => format!("{}ms+{counter}", timestamp.millis()),
    }
}

impl Runner {
    /// Sets the clock. Without `passed_ms`, the uptime advances by as much as the clock.
    fn set_clock(&mut self, clock_ms: u64, passed_ms: Option<u64>) {
        self.time.uptime_ms += passed_ms.unwrap_or(clock_ms.saturating_sub(self.time.clock_ms));
        self.time.clock_ms = clock_ms;
    }

    fn reserve(&mut self, until: Timestamp) -> Result<(Timestamp, Timestamp), Box<dyn Error>> {
        self.index += 1;
        match self.state.apply(self.index, SystemCommand::ReserveTimestamps { until }) {
            SystemApplied::Reserved { from, until } => Ok((from, until)),
            other => Err(format!("{other:?}").into()),
        }
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let output = match command.name.as_str() {
            // lead [at=NOW_MS]: a leader that has applied an entry of its own term, and waited for as long as it must.
            "lead" => {
                self.set_clock(optional(&mut args, "at")?.unwrap_or(self.time.clock_ms), None);
                self.oracle.lead(self.state.timestamp_window, self.time);
                let elected_ms = self.time.uptime_ms;
                while self.oracle.wants_more(self.time).is_none() {
                    self.time.uptime_ms += 1;
                }
                match (show(self.state.timestamp_window), self.time.uptime_ms - elected_ms) {
                    (from, 0) => format!("from {from}"),
                    (from, waited_ms) => format!("from {from}, after waiting {waited_ms}ms"),
                }
            }
            // took MS: a reservation has taken that long.
            "took" => {
                self.oracle.reservation_took(next(&mut args)?);
                String::new()
            }
            // The leader's process dies, and another one starts.
            "crash" => {
                self.oracle = Oracle::new(1000);
                String::new()
            }
            "retire" => {
                self.oracle.retire();
                String::new()
            }
            // grant NOW_MS [count=N] [passed=MS]
            "grant" => {
                let now_ms = next(&mut args)?;
                let count = optional(&mut args, "count")?.unwrap_or(1);
                self.set_clock(now_ms, optional(&mut args, "passed")?);
                match self.oracle.grant(self.time, count) {
                    Grant::Ready { first } => {
                        assert!(first > self.issued, "issued twice");
                        assert!(first >= Timestamp::from_millis(now_ms), "below the clock");
                        self.issued = first.plus(count - 1);
                        assert!(self.issued < self.state.timestamp_window, "not reserved");
                        if count == 1 {
                            show(first)
                        } else {
                            format!("{} to {}", show(first), show(self.issued))
                        }
                    }
                    Grant::Reserve { until } => format!("reserve until {}ms", until.millis()),
                    Grant::Wait => "wait".to_owned(),
                    Grant::NotLeader => "not the leader".to_owned(),
                }
            }
            // reserve UNTIL_MS: the leader's proposal is applied, and its oracle receives the result.
            "reserve" => {
                let (from, until) = self.reserve(Timestamp::from_millis(next(&mut args)?))?;
                self.oracle.reserved(from, until, self.time);
                format!("{} to {}", show(from), show(until))
            }
            // apply UNTIL_MS: another proposal is applied, and this node's oracle does not receive the result.
            "apply" => {
                let (from, until) = self.reserve(Timestamp::from_millis(next(&mut args)?))?;
                format!("{} to {}", show(from), show(until))
            }
            // hear from=MS until=MS: an answer arrives late.
            "hear" => {
                let from = Timestamp::from_millis(named(&mut args, "from")?);
                self.oracle.reserved(from, Timestamp::from_millis(named(&mut args, "until")?), self.time);
                String::new()
            }
            "wants" => {
                self.set_clock(next(&mut args)?, None);
                match self.oracle.wants_more(self.time) {
                    Some(until) => format!("until {}ms", until.millis()),
                    None => "nothing".to_owned(),
                }
            }
            name => return Err(format!("no command {name}").into()),
        };
        args.reject_next()?;
        Ok(output)
    }
}
