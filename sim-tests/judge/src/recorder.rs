//! Records a history while clients run.

use crate::history::{Event, History, Kind, Micro, Seen};
use std::collections::BTreeMap;

/// Records the transactions of clients. After an unknown outcome a client continues as a new process, because the old transaction may still
/// be running.
#[derive(Debug, Default)]
pub struct Recorder {
    history: History,
    /// The current process number of each client.
    names: BTreeMap<usize, u64>,
    processes: u64,
}

impl Recorder {
    /// Records that a client begins a transaction, without read results. Times are in nanoseconds.
    ///
    /// # Panics
    /// If the client's previous transaction has not ended.
    pub fn begin(&mut self, client: usize, time: u64, steps: &[Micro]) {
        let process = *self.names.entry(client).or_insert_with(|| {
            self.processes += 1;
            self.processes - 1
        });
        self.push(Event::new(Kind::Invoke, process, time, blank(steps)));
    }

    /// Records that the client's transaction has committed, with its read results.
    ///
    /// # Panics
    /// If it has not begun.
    pub fn committed(&mut self, client: usize, time: u64, steps: Vec<Micro>) {
        self.push(Event::new(Kind::Ok, self.names[&client], time, steps));
    }

    /// Records that the client's transaction had no effect and never will.
    ///
    /// # Panics
    /// If it has not begun.
    pub fn failed(&mut self, client: usize, time: u64, steps: &[Micro]) {
        self.push(Event::new(Kind::Fail, self.names[&client], time, blank(steps)));
    }

    /// Records that the outcome of the client's transaction is unknown.
    ///
    /// # Panics
    /// If it has not begun.
    pub fn unknown(&mut self, client: usize, time: u64, steps: &[Micro]) {
        let process = self.names.remove(&client).expect("it has begun");
        self.push(Event::new(Kind::Info, process, time, blank(steps)));
    }

    /// The history so far.
    pub fn history(&self) -> &History {
        &self.history
    }

    fn push(&mut self, event: Event) {
        self.history.push(event).expect("a client does one thing at a time");
    }
}

/// Clears the read results, which are only reliable once a transaction has committed.
fn blank(steps: &[Micro]) -> Vec<Micro> {
    let blank = |step: &Micro| match step {
        Micro::Read(key, _) => Micro::Read(key.clone(), Seen::Nothing),
        step => step.clone(),
    };
    steps.iter().map(blank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_outcome_starts_new_process() {
        let mut recorder = Recorder::default();
        let steps = [Micro::Read("x".into(), Seen::Number(1)), Micro::Write("x".into(), 2)];
        recorder.begin(0, 1, &steps);
        recorder.begin(1, 2, &steps);
        recorder.unknown(0, 3, &steps);
        recorder.begin(0, 4, &steps);
        recorder.committed(0, 5, steps.to_vec());
        recorder.failed(1, 6, &steps);
        let mut text = Vec::new();
        recorder.history().write(&mut text).expect("into memory");
        let lines = [
            r#"{"type":"invoke","f":"txn","process":0,"time":1,"value":[["r","x",null],["w","x",2]]}"#,
            r#"{"type":"invoke","f":"txn","process":1,"time":2,"value":[["r","x",null],["w","x",2]]}"#,
            r#"{"type":"info","f":"txn","process":0,"time":3,"value":[["r","x",null],["w","x",2]]}"#,
            r#"{"type":"invoke","f":"txn","process":2,"time":4,"value":[["r","x",null],["w","x",2]]}"#,
            r#"{"type":"ok","f":"txn","process":2,"time":5,"value":[["r","x",1],["w","x",2]]}"#,
            r#"{"type":"fail","f":"txn","process":1,"time":6,"value":[["r","x",null],["w","x",2]]}"#,
            "",
        ];
        assert_eq!(String::from_utf8(text).expect("text"), lines.join("\n"));
    }
}
