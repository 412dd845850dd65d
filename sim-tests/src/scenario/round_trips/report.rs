//! Compares measurements with their budgets, and prints them.

use super::meter::{Timing, Timings, Traffic, round_trips};
use super::operations::{Operation, Work};
use crate::observe::Call;

/// Allows for the rounding of means.
const EPSILON: f64 = 1e-6;

/// Log entries per run that periodic work may add, such as the reservation of sequence values.
const ENTRIES_SLACK: f64 = 0.25;

/// The measurements of one operation.
pub(super) struct Row {
    pub(super) operation: &'static Operation,
    is_colocated: bool,
    traffic: Traffic,
    /// The fastest runs so far.
    fastest: Timings,
}

impl Row {
    pub(super) fn new(operation: &'static Operation, is_colocated: bool, traffic: Traffic) -> Self {
        Self { operation, is_colocated, traffic, fastest: Vec::new() }
    }

    /// Keeps the faster run of each node and input.
    pub(super) fn add(&mut self, timings: Timings) {
        if self.fastest.is_empty() {
            self.fastest = timings;
            return;
        }
        for (fastest, timing) in self.fastest.iter_mut().flatten().zip(timings.into_iter().flatten()) {
            if timing.round_trips < fastest.round_trips {
                *fastest = timing;
            }
        }
    }

    /// Keeps the lower counts.
    pub(super) fn add_traffic(&mut self, traffic: Traffic) {
        self.traffic.messages = self.traffic.messages.min(traffic.messages);
        self.traffic.entries = self.traffic.entries.min(traffic.entries);
    }

    pub(super) fn has_too_many_messages(&self) -> bool {
        self.traffic_budget().is_some_and(|(most, _)| self.traffic.messages > f64::from(most))
    }

    pub(super) fn has_too_many_entries(&self) -> bool {
        self.traffic_budget().is_some_and(|(_, most)| self.traffic.entries > f64::from(most) + ENTRIES_SLACK)
    }

    pub(super) fn has_too_many_round_trips(&self) -> bool {
        let cells = self.cells();
        if !self.is_colocated {
            return mean(&cells) > self.operation.spread + EPSILON;
        }
        let (best, worst) = self.operation.colocated;
        let exceeds = |cell: &f64, budget: u32| *cell > f64::from(budget) + EPSILON;
        cells.iter().all(|cell| exceeds(cell, best)) || cells.iter().any(|cell| exceeds(cell, worst))
    }

    /// The budgets that it exceeds, and measurements that cannot be right.
    pub(super) fn faults(&self) -> Vec<&'static str> {
        let is_contended = matches!(self.operation.work, Work::Contended(_));
        let take_a_round_trip = self.cells().iter().all(|cell| *cell >= 1.0);
        let is_replicated = self.traffic.entries > 0.0 && (is_contended || take_a_round_trip);
        let checks = [
            ("round trips", self.has_too_many_round_trips()),
            ("messages", self.has_too_many_messages()),
            ("entries", self.has_too_many_entries()),
            ("not pipelined", is_contended && self.is_colocated && take_a_round_trip),
            ("not replicated", self.operation.colocated.0 > 0 && !is_replicated),
        ];
        checks.into_iter().filter(|(_, is_fault)| *is_fault).map(|(name, _)| name).collect()
    }

    fn traffic_budget(&self) -> Option<(u32, u32)> {
        if self.is_colocated { self.operation.traffic } else { self.operation.spread_traffic }
    }

    /// The mean round trips of each node.
    fn cells(&self) -> Vec<f64> {
        let cell = |inputs: &Vec<Timing>| mean(&inputs.iter().map(|it| it.round_trips).collect::<Vec<_>>());
        self.fastest.iter().map(cell).collect()
    }

    fn line(&self) -> String {
        let (Operation { name, colocated: (best, worst), spread, .. }, cells) =
            (self.operation, self.cells());
        let trips: String = cells.iter().chain([&mean(&cells)]).map(|cell| format!("{cell:6.1}")).collect();
        let budget = if self.is_colocated { format!("{best}/{worst}") } else { spread.to_string() };
        let (messages_max, entries_max) = self
            .traffic_budget()
            .map(|(messages, entries)| (messages.to_string(), entries.to_string()))
            .unwrap_or_default();
        let Traffic { messages, entries } = self.traffic;
        let faults = self.faults().join(", ");
        format!(
            "{name:20}{trips}{budget:>8}{messages:10.1}{messages_max:>8}{entries:9.1}{entries_max:>8}  {faults}"
        )
    }

    /// The requests of the slowest node and input, each with the round trips that had passed.
    fn calls(&self) -> String {
        let timings =
            self.fastest.iter().enumerate().flat_map(|(node, all)| all.iter().map(move |one| (node, one)));
        let Some((node, slowest)) = timings.max_by(|a, b| a.1.round_trips.total_cmp(&b.1.round_trips)) else {
            return String::new();
        };
        let call = |Call { after, name }: &Call| format!("{:.1} {name}", round_trips(*after));
        let calls: Vec<String> = slowest.calls.iter().map(call).collect();
        format!(
            "{:20}{:.1} via n{}: {}",
            self.operation.name,
            slowest.round_trips,
            node + 1,
            calls.join(", ")
        )
    }
}

pub(super) fn print(rows: &[Row]) {
    println!(
        "measured   round trips through     n1    n2    n3  mean  budget  messages  budget  entries  budget"
    );
    for row in rows {
        println!("measured   {}", row.line().trim_end());
    }
    for row in rows {
        println!("requests   {}", row.calls());
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[cfg(test)]
mod tests {
    use super::super::operations::OPERATIONS;
    use super::*;

    #[test]
    fn each_exceeded_budget_is_reported() {
        let put = OPERATIONS.iter().find(|operation| operation.name == "kv-put").expect("is measured");
        let faults = |is_colocated, cells: [f64; 3], messages, entries| {
            let mut row = Row::new(put, is_colocated, Traffic { messages, entries });
            for delay in [1.0, 0.0, 2.0] {
                row.add(
                    cells.map(|cell| vec![Timing { round_trips: cell + delay, calls: Vec::new() }]).to_vec(),
                );
            }
            row.faults().join(", ")
        };
        assert_eq!(faults(true, [1.0, 2.0, 2.0], 9.0, 1.0), "");
        assert_eq!(faults(true, [2.0, 2.0, 2.0], 9.0, 1.0), "round trips");
        assert_eq!(faults(true, [1.0, 2.0, 2.5], 9.5, 2.0), "round trips, messages, entries");
        assert_eq!(faults(true, [0.0, 1.0, 1.0], 2.0, 1.0), "not replicated");
        assert_eq!(faults(false, [2.0, 3.0, 3.0], 20.0, 2.0), "");
        assert_eq!(faults(false, [3.0, 3.0, 3.0], 9.0, 1.0), "round trips");
    }
}
