//! Small histories, for which every order can be tried.

use crate::database::{Holds, Plan, plans, run};
use proptest::prelude::*;
use std::collections::BTreeMap;
use trandb_judge::{Event, History, Kind, Level, Micro, Seen, judge};

struct Transaction<'h> {
    began: usize,
    ended: usize,
    steps: &'h [Micro],
    /// Whether the outcome is unknown, so that the transaction may be omitted.
    unknown: bool,
}

fn transactions(history: &History) -> Vec<Transaction<'_>> {
    let mut found = Vec::new();
    let mut in_progress = BTreeMap::new();
    for (line, Event { kind, process, value, .. }) in history.events().iter().enumerate() {
        match kind {
            Kind::Invoke => drop(in_progress.insert(process, line)),
            Kind::Fail => drop(in_progress.remove(process)),
            Kind::Ok | Kind::Info => {
                let unknown = *kind == Kind::Info;
                let ended = if unknown { usize::MAX } else { line };
                let began = in_progress.remove(process).expect("it began");
                found.push(Transaction { began, ended, steps: value, unknown });
            }
        }
    }
    found
}

type State<'h> = BTreeMap<&'h str, Vec<i64>>;

/// Executes a transaction on `state`. Returns `None` if that state does not explain its reads.
fn done<'h>(mut state: State<'h>, transaction: &Transaction<'h>) -> Option<State<'h>> {
    for step in transaction.steps {
        match step {
            Micro::Append(key, number) | Micro::Write(key, number) => {
                state.entry(key).or_default().push(*number)
            }
            Micro::Read(..) if transaction.unknown => {}
            Micro::Read(key, seen) => {
                let held = state.get(key.as_str());
                let fits = match seen {
                    Seen::Nothing => held.is_none_or(Vec::is_empty),
                    Seen::List(list) => held == Some(list),
                    Seen::Number(number) => held.is_some_and(|versions| versions.last() == Some(number)),
                };
                if !fits {
                    return None;
                }
            }
        }
    }
    Some(state)
}

fn writes<'h>(transaction: &Transaction<'h>) -> impl Iterator<Item = &'h str> {
    transaction.steps.iter().filter(|step| !matches!(step, Micro::Read(..))).map(Micro::key)
}

/// A partially built order of transactions.
#[derive(Clone)]
struct Attempt<'h> {
    state: State<'h>,
    commits: usize,
    /// When a key was last written.
    written: BTreeMap<&'h str, usize>,
    /// The transactions in progress, each with the number of commits before its start.
    open: BTreeMap<usize, usize>,
    ended: Vec<bool>,
}

/// Whether some order of starts and commits explains all reads. At the serializable levels, each transaction commits as it starts.
fn possible(all: &[Transaction<'_>], attempt: &Attempt<'_>, level: Level) -> bool {
    let over = |(at, transaction): (usize, &Transaction<'_>)| attempt.ended[at] || transaction.unknown;
    if attempt.open.is_empty() && all.iter().enumerate().all(over) {
        return true;
    }
    let in_time = |at: usize| {
        level == Level::Serializable
            || all.iter().enumerate().all(|(other, it)| attempt.ended[other] || it.ended > all[at].began)
    };
    for at in
        (0..all.len()).filter(|at| !attempt.ended[*at] && !attempt.open.contains_key(at) && in_time(*at))
    {
        let Some(state) = done(attempt.state.clone(), &all[at]) else { continue };
        let mut next = attempt.clone();
        if level == Level::Snapshot {
            next.open.insert(at, attempt.commits);
        } else {
            next.state = state;
            next.ended[at] = true;
        }
        if possible(all, &next, level) {
            return true;
        }
    }
    for (at, began) in &attempt.open {
        let first = writes(&all[*at]).all(|key| attempt.written.get(key).is_none_or(|when| when <= began));
        if !first {
            continue;
        }
        let mut next = attempt.clone();
        next.open.remove(at);
        next.ended[*at] = true;
        next.commits += 1;
        for step in all[*at].steps {
            if let Micro::Append(key, number) | Micro::Write(key, number) = step {
                next.state.entry(key).or_default().push(*number);
                next.written.insert(key, next.commits);
            }
        }
        if possible(all, &next, level) {
            return true;
        }
    }
    false
}

fn explained(history: &History, level: Level) -> bool {
    let all = transactions(history);
    let attempt = Attempt {
        state: State::new(),
        commits: 0,
        written: BTreeMap::new(),
        open: BTreeMap::new(),
        ended: vec![false; all.len()],
    };
    possible(&all, &attempt, level)
}

fn agree(plan: Plan, levels: &[Level]) -> Result<(), TestCaseError> {
    let history = run(plan.clone());
    for level in levels {
        let found = judge(&history, *level);
        let mut text = Vec::new();
        history.write(&mut text).expect("into memory");
        let text = String::from_utf8_lossy(&text);
        let explained = explained(&history, *level);
        // The reads of a transaction with an unknown outcome are not recorded, so the version that it overwrote is unknown.
        let hidden =
            plan.holds == Holds::Registers && history.events().iter().any(|event| event.kind == Kind::Info);
        let agreed = found.is_empty() == explained || hidden && !explained;
        prop_assert!(agreed, "{} {:?} explained {}\n{:?}\n{}", level, plan, explained, found, text);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn list_and_register_verdicts_match_brute_force(
        plan in plans(5, prop::sample::select(vec![Holds::Lists, Holds::Registers])),
    ) {
        agree(plan, &[Level::Snapshot, Level::Serializable, Level::StrictSerializable])?;
    }

    #[test]
    fn single_step_register_verdicts_match_brute_force(plan in plans(7, Just(Holds::SingleRegisters))) {
        agree(plan, &[Level::StrictSerializable])?;
    }
}
