//! Sends the same statements to PostgreSQL and TranDB, and compares the outcomes.

use postgres::{Client, SimpleQueryMessage};
use std::collections::BTreeSet;

/// Differing rows that a failure shows of each side.
const SHOWN_MAX: usize = 8;

#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    /// The rows in sorted order, and the count in the last command tag.
    Done(Vec<String>, u64),
    /// The SQLSTATE.
    Failed(String),
}

pub(super) fn execute(client: &mut Client, statement: &str) -> (Outcome, String) {
    let messages = match client.simple_query(statement) {
        Ok(messages) => messages,
        Err(error) => {
            let error = error.as_db_error().unwrap_or_else(|| panic!("{statement}: {error:?}"));
            return (Outcome::Failed(error.code().code().to_owned()), error.to_string());
        }
    };
    let (mut rows, mut count) = (Vec::new(), 0);
    for message in messages {
        match message {
            SimpleQueryMessage::Row(row) => {
                rows.push(
                    (0..row.len()).map(|at| row.get(at).unwrap_or("NULL")).collect::<Vec<_>>().join("|"),
                );
            }
            SimpleQueryMessage::CommandComplete(affected) => count = affected,
            _ => {}
        }
    }
    rows.sort_unstable();
    (Outcome::Done(rows, count), String::new())
}

/// The statement for TranDB, and that for PostgreSQL. They differ where it has `<<ours ## theirs>>`.
fn dialects(statement: &str) -> [String; 2] {
    let Some((common, rest)) = statement.split_once("<<") else {
        return [statement.to_owned(), statement.to_owned()];
    };
    let (alternatives, rest) = rest.split_once(">>").expect("is closed");
    let (ours, theirs) = alternatives.split_once("##").expect("has two alternatives");
    let [our_rest, their_rest] = dialects(rest);
    [format!("{common}{ours}{our_rest}"), format!("{common}{theirs}{their_rest}")]
}

/// An error caused by the data of a row. If several rows are at fault, either server may report any of them.
fn is_row_error(state: &str) -> bool {
    ["21", "22", "23"].contains(&&state[..2])
}

/// Each foreign key of the workload, with a query for the rows that violate it.
const ORPHANS: [(&str, &str); 4] = [
    ("to_parent", "SELECT k FROM child WHERE p NOT IN (SELECT k FROM parent)"),
    ("to_self", "SELECT k FROM child WHERE up NOT IN (SELECT k FROM child)"),
    ("to_child", "SELECT k FROM item WHERE c NOT IN (SELECT k FROM child)"),
    ("to_code", "SELECT k FROM item WHERE code NOT IN (SELECT code FROM parent WHERE code IS NOT NULL)"),
];

/// When a statement or a cascade updates a row that its transaction has written before, PostgreSQL checks all foreign keys of the row. That
/// fails if a cascade has yet to reach the row. TranDB checks after all cascades, so it may succeed if it leaves no orphan.
fn is_early_check(statement: &str, error: &str, session: &mut Client) -> bool {
    let may_cascade = ["DELETE", "UPDATE"].iter().any(|word| statement.contains(word));
    let orphans = ORPHANS.iter().find(|(key, _)| error.contains(&format!("constraint \"{key}\"")));
    may_cascade
        && error.starts_with("ERROR: insert or update on table")
        && orphans.is_some_and(|(_, query)| execute(session, query).0 == Outcome::Done(Vec::new(), 0))
}

fn describe((outcome, message): &(Outcome, String), other: &Outcome) -> String {
    match (outcome, other) {
        (Outcome::Failed(state), _) => format!("{state} {message}"),
        (Outcome::Done(_, count), Outcome::Failed(_)) => format!("count {count}"),
        (Outcome::Done(rows, count), Outcome::Done(others, _)) => {
            let others = BTreeSet::from_iter(others);
            let own: Vec<_> = rows.iter().filter(|row| !others.contains(row)).take(SHOWN_MAX).collect();
            format!("count {count}; rows only here: {own:?}")
        }
    }
}

/// The statements since the tables were created: a script that reproduces a difference.
pub(super) struct History {
    seed: u64,
    statements: Vec<String>,
    /// A serialization failure of TranDB abandons the round, and is no difference.
    may_abandon: bool,
    /// No further statement of the round is sent.
    pub(super) is_abandoned: bool,
}

impl History {
    pub(super) fn new(seed: u64, may_abandon: bool) -> Self {
        Self { seed, statements: Vec::new(), may_abandon, is_abandoned: false }
    }

    pub(super) fn comment(&mut self, text: &str) {
        self.statements.push(format!("-- {text}"));
    }
}

/// One user's sessions.
pub(super) struct Pair {
    pub(super) reference: Client,
    /// One for each node.
    pub(super) sessions: Vec<Client>,
    /// The node that gets the next statement.
    pub(super) node: usize,
}

impl Pair {
    /// Runs a statement and records it. Returns whether it succeeded.
    pub(super) fn run(&mut self, statement: &str, history: &mut History) -> bool {
        let succeeded = self.compare(statement, history);
        history.statements.push(format!("{};", dialects(statement)[0]));
        succeeded
    }

    /// The same without recording it.
    ///
    /// # Panics
    /// With the history, if the outcomes differ.
    pub(super) fn compare(&mut self, statement: &str, history: &mut History) -> bool {
        if history.is_abandoned {
            return true;
        }
        let session = &mut self.sessions[self.node];
        let [ours, theirs] = dialects(statement);
        let expected = execute(&mut self.reference, &theirs);
        // Only PostgreSQL refuses DDL on a table with pending deferred checks. Both transactions must fail all the same.
        if matches!(&expected.0, Outcome::Failed(state) if state == "55006") {
            session.batch_execute("SELECT 1 / 0").expect_err("divides by zero");
            return false;
        }

        let found = execute(session, &ours);
        // The automatic `ANALYZE` writes to the catalog at a time of its own choosing, which can fail a transaction with DDL.
        if history.may_abandon && matches!(&found.0, Outcome::Failed(state) if state == "40001") {
            println!("seed {}: starting again after {}", history.seed, found.1);
            for client in [session, &mut self.reference] {
                client.batch_execute("ROLLBACK").expect("always succeeds");
            }
            history.is_abandoned = true;
            return true;
        }

        if matches!(found.0, Outcome::Done(..)) && is_early_check(statement, &expected.1, session) {
            println!("seed {}: only PostgreSQL checks a foreign key before a cascade", history.seed);
            session.batch_execute("SELECT 1 / 0").expect_err("divides by zero");
            return false;
        }

        let agree = match (&expected.0, &found.0) {
            (Outcome::Failed(left), Outcome::Failed(right)) if is_row_error(left) => is_row_error(right),
            (left, right) => left == right,
        };
        assert!(
            agree,
            "{}\n\nseed {}, node {}: {statement}\nPostgreSQL: {}\nTranDB:     {}",
            history.statements.join("\n"),
            history.seed,
            self.node,
            describe(&expected, &found.0),
            describe(&found, &expected.0),
        );
        matches!(expected.0, Outcome::Done(..))
    }
}
