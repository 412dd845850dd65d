//! A session on an in-memory database, and seeded random numbers.

use crate::harness::{now, run, shared};
use std::sync::Arc;
use trandb_sql::SqlError;
use trandb_sql::session::{Session, Shared, StatementResult, shown};

pub(super) struct Client {
    pub(super) session: Session,
    pub(super) shared: Arc<Shared>,
}

/// Runs a test on an empty database, with the stack size of a node's threads.
pub(super) fn with_client(test: impl FnOnce(&mut Client) + Send) {
    let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
    let test = || test(&mut Client::new(Arc::new(shared(64 << 20))));
    std::thread::scope(|scope| thread.spawn_scoped(scope, test).expect("starts").join()).expect("passes");
}

impl Client {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { session: Session::new(shared.clone(), "trandb", 1), shared }
    }

    /// Runs one statement. Each row is a string with `|` between its values.
    pub(super) fn try_rows(&mut self, statement: &str) -> Result<Vec<String>, SqlError> {
        let StatementResult::Rows { fields, rows, names, .. } = run(&mut self.session, statement)? else {
            return Ok(Vec::new());
        };
        let lines = rows.iter().map(|row| {
            let values = row.iter().zip(&*fields).map(|(value, field)| match value.is_null() {
                true => "NULL".to_owned(),
                false => shown(value, field.ty, names.as_deref()),
            });
            values.collect::<Vec<_>>().join("|")
        });
        Ok(now(self.session.zone.within(Box::pin(async { lines.collect() }))))
    }

    #[track_caller]
    pub(super) fn rows(&mut self, statement: &str) -> Vec<String> {
        match self.try_rows(statement) {
            Ok(rows) => rows,
            Err(error) => panic!("{statement}: {error:?}"),
        }
    }

    /// Runs statements that each end with a semicolon at the end of a line.
    #[track_caller]
    pub(super) fn execute(&mut self, script: &str) {
        for statement in crate::harness::statements(script) {
            self.rows(&statement);
        }
    }

    /// The SQLSTATE of a statement that must fail.
    #[track_caller]
    pub(super) fn error(&mut self, statement: &str) -> String {
        self.try_rows(statement).expect_err(statement).code().to_string()
    }
}

/// A linear congruential generator, with its seed.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}
