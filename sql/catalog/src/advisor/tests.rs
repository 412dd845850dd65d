//! The decisions for synthetic workloads on one table.

use super::decide::PER_TABLE_MAX;
use super::workload::STATEMENTS_MAX;
use super::*;
use crate::definitions::auto_index::{Decision, Key, KeyColumn, Reason, State};
use crate::definitions::{Catalog, Column, Index, Object, ObjectId, PUBLIC, Table, TableStatistics};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;

const TABLE: ObjectId = 20_000;
const INDEX: ObjectId = 20_001;
const ROWS: u64 = 100_000;

fn key(columns: &[u32]) -> Key {
    columns.iter().map(|&column| KeyColumn { column, descending: false }).collect()
}

struct Node {
    table: Table,
    workload: Workload,
    peers: Vec<Option<bytes::Bytes>>,
    settings: Settings,
    now: i64,
}

impl Node {
    fn new() -> Self {
        let column =
            |id| Column { id, name: format!("c{id}"), type_id: Type::Int4.oid(), ..Column::default() };
        let statistics =
            Some(Arc::new(TableStatistics { rows: ROWS, at: 0, columns: Vec::new(), extended: Vec::new() }));
        let table = Table {
            id: TABLE,
            schema: PUBLIC,
            columns: (1..10).map(column).collect(),
            statistics,
            ..Table::default()
        };
        let settings =
            Settings { mode: Mode::On, budget_bytes: u64::MAX, unused_after_micros: Some(100 * HOUR) };
        Self { table, workload: Workload::default(), peers: Vec::new(), settings, now: 0 }
    }

    /// With an index on column 1 that statement 1 has asked for.
    fn verifying() -> Self {
        let mut node = Self::new();
        node.scan(1, 20, &[(&[1], 100.0)]);
        assert_eq!(node.step(), Some(State::Building));
        node
    }

    fn run(&self, statement: u64, times: usize, indexes: &[ObjectId], ms: i64) {
        for _ in 0..times {
            self.workload.record_run(
                &(statement, Label::default()),
                indexes,
                self.now - 1000 * ms..self.now,
                1,
            );
        }
    }

    /// Runs a scan of 10 ms that these indexes would replace.
    fn scan(&self, statement: u64, times: usize, costs: &[(&[u32], f64)]) {
        self.run(statement, times, &[], 10);
        let alternatives = costs
            .iter()
            .map(|(columns, cost)| (Candidate { table: TABLE, key: key(columns) }, *cost))
            .collect();
        self.workload.record_analysis(statement, Analysis { cost: ROWS as f64, alternatives });
    }

    fn write(&self, write: Write, rows: u64) {
        self.workload.record_writes(TABLE, [write].into_iter(), rows, self.now);
    }

    fn inputs(&self) -> (Catalog, Report) {
        let mut catalog = Catalog::default();
        catalog.put(Object::Table(Arc::new(self.table.clone())));
        self.workload.tick(self.now);
        (catalog, self.workload.report(false).with_peers(self.peers.clone()))
    }

    fn recommended(&self) -> Vec<Key> {
        let (catalog, report) = &self.inputs();
        recommend(report, catalog, |_, _| true).into_iter().map(|(candidate, _)| candidate.key).collect()
    }

    /// Applies the next action. A build finishes at once.
    fn step(&mut self) -> Option<State> {
        let (catalog, report) = &self.inputs();
        let situation = Situation {
            catalog,
            report,
            settings: self.settings,
            incomplete: &BTreeMap::new(),
            now: self.now,
        };
        let (Action::Build(decision) | Action::Record(decision)) = situation.actions().pop()?.1;
        let (state, id) = (decision.state, INDEX + self.table.indexes.len() as u32);
        match state {
            State::Building => self.table.indexes.push(Index { id, ..Index::automatic(&decision.key) }),
            State::Removed(_) => {
                self.table.indexes.retain(|index| !index.is_automatic || index.key_columns() != decision.key)
            }
            _ => {}
        }
        self.table.record_decision(Decision {
            state: if state == State::Building { State::Verifying } else { state },
            ..decision
        });
        Some(state)
    }
}

#[test]
fn one_index_serves_several_statements() {
    let node = Node::new();
    node.scan(1, 10, &[(&[1], 100.0)]);
    node.scan(2, 10, &[(&[1], 30_000.0), (&[2], 40_000.0), (&[1, 2], 100.0)]);
    node.scan(3, 5, &[(&[3], 200.0), (&[3, 4], 100.0)]);
    node.scan(4, 100, &[(&[5], 80_000.0)]);
    node.scan(5, 2, &[(&[6], 100.0)]);
    assert_eq!(node.recommended(), [key(&[1, 2]), key(&[3])]);
}

#[test]
fn only_writes_that_change_entries_count() {
    for (write, expected) in [(Write::Column(2), 1), (Write::Column(1), 0), (Write::Row, 0)] {
        let node = Node::new();
        node.scan(1, 10, &[(&[1], 100.0)]);
        node.write(write, ROWS);
        assert_eq!(node.recommended().len(), expected, "{write:?}");
    }
}

#[test]
fn a_build_counts_all_nodes_and_waits_for_those_in_trouble() {
    let (mut node, peer) = (Node::new(), Node::new());
    [&node, &peer].iter().for_each(|node| node.scan(1, 5, &[(&[1], 100.0)]));
    let [healthy, pressed] = [false, true].map(|flag| Some(peer.workload.encoded(flag, Vec::new())));
    for peers in
        [vec![], vec![pressed], vec![healthy.clone(), None], vec![healthy.clone(), Some("damaged".into())]]
    {
        node.peers = peers;
        assert_eq!(node.step(), None);
    }
    (node.peers, node.settings.mode) = (vec![healthy], Mode::Recommend);
    assert_eq!(node.step(), None);
    node.settings.mode = Mode::On;
    assert_eq!(node.step(), Some(State::Building));
}

#[test]
fn the_next_build_waits_for_the_verdict() {
    let mut node = Node::verifying();
    node.scan(2, 20, &[(&[2], 100.0)]);
    node.run(1, 1, &[INDEX], 5000);
    assert_eq!(node.step(), None);
    node.run(1, 9, &[INDEX], 1);
    assert_eq!([node.step(), node.step()], [Some(State::Kept), Some(State::Building)]);
}

#[test]
fn a_regression_is_reverted_and_remembered() {
    let mut node = Node::verifying();
    node.run(1, 10, &[INDEX], 15);
    assert_eq!(node.step(), Some(State::Removed(Reason::Regressed)));
    node.now += 1000 * HOUR;
    node.scan(1, 100, &[(&[1], 100.0), (&[1, 2], 100.0)]);
    assert_eq!((node.step(), node.recommended()), (None, vec![]));
}

#[test]
fn a_rare_statement_can_revert_a_kept_index() {
    let mut node = Node::verifying();
    node.run(2, 3, &[], 10);
    node.run(1, 1000, &[INDEX], 1);
    assert_eq!(node.step(), Some(State::Kept));
    node.run(2, 10, &[INDEX], 50);
    assert_eq!(node.step(), Some(State::Removed(Reason::Regressed)));
}

#[test]
fn the_last_use_survives_a_restart() {
    let mut node = Node::verifying();
    node.run(1, 10, &[INDEX], 1);
    node.step();
    node.now = 90 * HOUR;
    node.run(1, 1, &[INDEX], 1);
    assert_eq!([node.step(), node.step()], [Some(State::Kept), None]);
    (node.workload, node.now) = (Workload::default(), 150 * HOUR);
    assert_eq!(node.step(), None);
    node.now = 180 * HOUR;
    assert_eq!(node.step(), None);
    (node.workload, node.now) = (Workload::default(), 191 * HOUR);
    assert_eq!(node.step(), None);
    node.now += 25 * HOUR;
    assert_eq!(node.step(), Some(State::Removed(Reason::Unused)));
}

#[test]
fn an_index_gives_way_to_writes_and_to_a_declared_index() {
    let mut node = Node::verifying();
    node.write(Write::Row, 10 * ROWS);
    assert_eq!([node.step(), node.step()], [Some(State::Removed(Reason::WriteCost)), None]);

    let mut node = Node::verifying();
    node.table.indexes.push(Index { is_automatic: false, ..Index::automatic(&key(&[1])) });
    assert_eq!([node.step(), node.step()], [Some(State::Removed(Reason::Redundant)), None]);
}

#[test]
fn builds_stay_within_the_budget_and_the_limit_per_table() {
    let mut node = Node::new();
    (1..10).for_each(|column| node.scan(column.into(), 100 - column as usize, &[(&[column], 100.0)]));
    for (room, expected) in [(2, 2), (100, PER_TABLE_MAX), (1, 1), (0, 0)] {
        node.settings.budget_bytes = room * estimated_bytes(&node.table, &key(&[1]));
        for _ in 0..10 {
            node.now += 60 * SECOND;
            node.step();
        }
        assert!(node.table.indexes.iter().map(|index| index.columns[0].column as usize).eq(1..=expected));
    }
}

#[test]
fn the_workload_is_bounded_and_ages() {
    let mut node = Node::new();
    node.scan(0, 20, &[(&[1], 100.0)]);
    (1..2000).for_each(|statement| node.run(statement, 1, &[], 1));
    assert!(node.inputs().1.labels().count() <= STATEMENTS_MAX);
    assert_eq!(node.recommended(), [key(&[1])]);
    node.now += 4 * HOUR;
    assert_eq!(node.recommended().len(), 0);
}
