//! Random transactions against TranDB and a real PostgreSQL 15. Every outcome must agree, and so must all tables after each transaction.
//!
//! A run consists of rounds with consecutive seeds. Each round creates its own tables, so its seed alone replays it.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `DIFFERENTIAL_SEED` | the seed of the first round | 1 |
//! | `DIFFERENTIAL_TRANSACTIONS` | how many to run of each workload | 200 or 60 |
//! | `DIFFERENTIAL_INTERLEAVINGS` | how many interleavings of concurrent sessions to run in each placement | 30 |
//! | `DIFFERENTIAL_NODES` | the size of the cluster; transactions go through all its nodes | 1 |
//! | `DIFFERENTIAL_LITERALS` | how many literals of a statement become its only parameter in turn | 1 |
//! | `DIFFERENTIAL_SLIPS` | how many statements with a dropped, doubled or swapped token to try | 2,000 |
//! | `DIFFERENTIAL_PLANT` | a fault to plant in debug nodes, which the test should find | |
//! | `TRANDB_TEST_PLACEMENT` | `colocated` or `spread` | some tests use each |
//! | `TRANDB_BIN_DIR` | a directory with another `trandb-node` | |
//! | `POSTGRES_BIN_DIR` | the directory of `initdb` and `postgres` | Debian's |

mod automatic;
mod documents;
mod dumps;
mod interleavings;
mod models;
mod pair;
mod parameters;
pub(crate) mod reference;
mod slips;
mod states;
mod templates;
mod wire;
mod workload;

use crate::harness::{Cluster, Placement, eventually};
use crate::sql::row_locks::ask;
use crate::sql::statements::connect;
use pair::{History, Pair};
use reference::Postgres;
use std::time::Duration;
use templates::Generator;
use workload::{FOREIGN_KEYS, Workload, foreign_key_options};

/// The table sizes of consecutive rounds. The largest exceeds the 4,096 rows of a scan's page and of a batch of locks, and a transaction
/// that fills it exceeds the 10,000 new keys that are locked.
const SIZES: [i64; 10] = [150, 150, 30, 300, 150, 4400, 150, 30, 1200, 150];

/// Up to this size, foreign keys may lack an index.
const UNINDEXED_SIZE_MAX: i64 = 150;

const ROUND_TRANSACTIONS: u64 = 20;

/// A round starts again after a serialization failure. In its last attempt, that is a difference.
const ATTEMPTS_MAX: u32 = 4;

/// The automatic `ANALYZE` starts within a second. The last attempt of a round waits for longer than that.
const ANALYZE_PAUSE: Duration = Duration::from_millis(600);

const TRANSACTION_STEPS_MAX: usize = 8;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} is no number: {text}")))
}

struct Round<'a> {
    pair: &'a mut Pair,
    workload: &'a Workload,
    generator: Generator,
    history: History,
}

impl<'a> Round<'a> {
    /// Creates and fills the tables.
    fn start(pair: &'a mut Pair, workload: &'a Workload, seed: u64, may_abandon: bool) -> Self {
        let size = SIZES[(seed % SIZES.len() as u64) as usize];
        let mut round = Self {
            pair,
            workload,
            generator: Generator::new(seed, size),
            history: History::new(seed, may_abandon),
        };
        let indexes =
            workload.indexes.iter().filter(|_| size > UNINDEXED_SIZE_MAX || round.generator.below(4) > 0);
        let indexes: Vec<&str> = indexes.copied().collect();
        for template in
            [&["BEGIN"], workload.create, &indexes, &["COMMIT", "BEGIN"], workload.fill, &["COMMIT"]].concat()
        {
            assert!(round.run_one_of(&[template]), "seed {seed}: {template} failed on both servers");
        }
        if let Some(query) = workload.automatic_index_for.filter(|_| !round.history.is_abandoned) {
            eventually("an automatic index", || {
                round.pair.compare(query, &mut round.history);
                let plan = ask(&mut round.pair.sessions[0], &format!("EXPLAIN {query}"));
                if plan.contains("_auto") { Ok(()) } else { Err(plan) }
            });
        }
        round
    }

    fn run(&mut self, statement: &str) -> bool {
        self.pair.run(statement, &mut self.history)
    }

    fn run_one_of(&mut self, templates: &[&str]) -> bool {
        let template =
            templates[self.generator.below(templates.len())].replace("{options}", &foreign_key_options());
        let statement = self.generator.expand(&template);
        self.run(&statement)
    }

    /// Returns whether it committed.
    fn transaction(&mut self) -> bool {
        let Workload { dml, queries, ddl, alone, .. } = *self.workload;
        match self.generator.below(10) {
            0 => return self.run_one_of(dml),
            1 if self.generator.below(2) == 0 => return self.run_one_of(alone),
            _ => self.run_one_of(&["BEGIN {||ISOLATION LEVEL REPEATABLE READ|ISOLATION LEVEL SERIALIZABLE}"]),
        };

        let mut savepoints = 0;
        for _ in 0..=self.generator.below(TRANSACTION_STEPS_MAX) {
            if self.generator.below(2) == 0 {
                self.run(&format!("SAVEPOINT s{savepoints}"));
                savepoints += 1;
            }
            let templates = [dml, dml, dml, dml, queries, queries, ddl, ddl][self.generator.below(8)];
            let succeeded = self.run_one_of(templates);
            if savepoints == 0 {
                if succeeded {
                    continue;
                }
                self.run("ROLLBACK");
                return false;
            }

            let earlier = self.generator.below(savepoints);
            match self.generator.below(10) {
                0 => {
                    self.run(&format!("ROLLBACK TO s{earlier}"));
                    savepoints = earlier + 1;
                }
                _ if !succeeded => drop(self.run(&format!("ROLLBACK TO s{}", savepoints - 1))),
                1 => {
                    self.run(&format!("RELEASE s{earlier}"));
                    savepoints = earlier;
                }
                _ => {}
            }
        }
        // A transaction must see its own writes. Not all of them look, because that changes what they have read.
        if self.generator.below(2) == 0 {
            for table in self.workload.tables {
                self.run(&format!("SELECT * FROM {table}"));
            }
        }
        let commits = self.generator.below(8) > 0;
        self.run(if commits { "COMMIT" } else { "ROLLBACK" }) && commits
    }

    fn compare_tables(&mut self) {
        for table in self.workload.tables {
            assert!(self.pair.compare(&format!("SELECT * FROM {table}"), &mut self.history));
        }
    }

    /// Moves on to the next node.
    fn rotate(&mut self) {
        let nodes = self.pair.sessions.len();
        self.pair.node = (self.pair.node + 1) % nodes;
        if nodes > 1 {
            self.history.comment(&format!("node {}", self.pair.node));
        }
    }
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn transactions_agree_with_postgresql() {
    compare(&FOREIGN_KEYS, 200, Placement::Spread);
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn triggers_policies_and_inverted_indexes_agree_with_postgresql() {
    compare(&documents::DOCUMENTS, 60, Placement::Colocated);
}

#[test]
#[ignore = "ci/models: needs PostgreSQL 15 and PostGIS"]
fn data_models_agree_with_postgresql() {
    compare(&models::MODELS, 60, Placement::Colocated);
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn automatic_indexes_agree_with_postgresql() {
    compare(&automatic::AUTOMATIC, 60, Placement::Spread);
}

fn compare(workload: &Workload, default_count: u64, placement: Placement) {
    let postgres = Postgres::start();
    let planted = std::env::var("DIFFERENTIAL_PLANT").map(|fault| ("TRANDB_PLANT", fault));
    let cluster = Cluster::start_with(
        setting("DIFFERENTIAL_NODES", 1) as usize,
        placement.flags(),
        planted.into_iter().collect(),
    );
    let sessions = cluster.nodes.iter().map(|node| connect(&node.ports.postgres)).collect();
    let mut pair = Pair { reference: postgres.connect("ada"), sessions, node: 0 };
    assert!(pair.compare("CREATE ROLE tenant", &mut History::new(0, false)));
    run_rounds(&mut pair, workload, default_count, &mut |_, _| {});
}

/// Calls `prepare` before each transaction, with its number in the round.
fn run_rounds(
    pair: &mut Pair,
    workload: &Workload,
    default_count: u64,
    prepare: &mut dyn FnMut(&mut Pair, u64),
) {
    let (first, count) =
        (setting("DIFFERENTIAL_SEED", 1), setting("DIFFERENTIAL_TRANSACTIONS", default_count));
    let mut commits = 0;
    for (seed, done) in (first..).zip((0..count).step_by(ROUND_TRANSACTIONS as usize)) {
        println!("seed {seed}: {done} transactions so far, {commits} committed");
        for attempt in 1..=ATTEMPTS_MAX {
            pair.node = 0;
            let mut round = Round::start(pair, workload, seed, attempt < ATTEMPTS_MAX);
            let mut committed = 0;
            for transaction in 0..ROUND_TRANSACTIONS.min(count - done) {
                prepare(round.pair, transaction);
                // The same statements start the same automatic `ANALYZE`, so a repeated round gives it time to finish.
                std::thread::sleep(ANALYZE_PAUSE * (attempt - 1));
                committed += u64::from(round.transaction());
                round.rotate();
                round.compare_tables();
            }
            if !round.history.is_abandoned {
                commits += committed;
                break;
            }
        }
    }
    println!("{count} transactions agree, {commits} committed");
    assert!(commits >= count / 4, "too few transactions commit for the comparison to mean much");
}
