//! Noninterference: two databases that differ only in rows hidden from a role give that role the same answers, errors, notices and side effects.
//!
//! In one database the hidden rows are few and harmless. In the other they make every partial function fail, and another session locks some.
//! PostgreSQL reveals conflicts on keys, so the statements insert only keys that both databases have, or neither.
//!
//! `NONINTERFERENCE_SEED`, `NONINTERFERENCE_COUNT` and `NONINTERFERENCE_NODES` choose another or a longer run.

use super::{run, sign_in};
use crate::harness::{Cluster, Node};
use postgres::{Client, Config, NoTls, SimpleQueryMessage};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, channel};

const SCHEMA: &str = include_str!("noninterference/schema.sql");
const GRAMMAR: &str = include_str!("noninterference/grammar.txt");

/// The rows from key 1000 on are only in the table whose scans are pushed down.
const VISIBLE_ROWS: &str =
    "CREATE TABLE seed (id int, tenant text, n int, body text, tags int[], amount numeric);
    INSERT INTO seed SELECT g, 'me', g % 5 + 1, (g % 9 + 1)::text, ARRAY[g % 3 + 1, 1], g % 4 + 1
    FROM generate_series(1, 4500) g WHERE g <= 12 OR g >= 1000 AND g % 10 <> 0";

const HARMLESS_ROWS: &str =
    "INSERT INTO seed SELECT g, 'other', 3, '3', '{1, 1}', 1 FROM generate_series(101, 108) g";

const HARMFUL_ROWS: &str = "INSERT INTO seed
    SELECT g, 'secret tenant', (ARRAY[0, 777, 2147483647])[g % 3 + 1], 'secret ' || g, '{0, 0}', 1e400
    FROM generate_series(101, 4500) g WHERE g <= 108 OR g BETWEEN 201 AND 230 OR g >= 1000 AND g % 10 = 0";

/// The tables whose rows with the keys from 201 on are locked.
const LOCKED: [&str; 7] =
    ["base", "by_constant", "by_setting", "by_subquery", "by_function", "by_command", "parted"];

struct Generator {
    rules: BTreeMap<&'static str, Vec<&'static str>>,
    random: StdRng,
}

impl Generator {
    fn new(seed: u64) -> Self {
        let (mut rules, mut name) = (BTreeMap::<_, Vec<_>>::new(), "");
        for line in GRAMMAR.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.strip_prefix("    ") {
                Some(alternative) => rules.entry(name).or_default().push(alternative),
                None => name = line,
            }
        }
        Self { rules, random: StdRng::seed_from_u64(seed) }
    }

    fn expand(&mut self, reference: &str) -> String {
        let (name, alias) = reference.split_once(' ').unwrap_or((reference, ""));
        let alternatives = &self.rules[name];
        let chosen = alternatives[self.random.random_range(0..alternatives.len())];

        // The operator `@>` is no placeholder.
        let chosen = chosen.split("@>").map(|part| part.replace('@', alias)).collect::<Vec<_>>().join("@>");
        let (mut text, mut rest) = (String::new(), chosen.as_str());
        while let Some((before, after)) = rest.split_once('{') {
            let (inner, after) = after.split_once('}').expect("braces are balanced");
            text += before;
            text += &self.expand(inner);
            rest = after;
        }
        text + rest
    }
}

/// Everything that a statement shows to its session.
#[derive(Debug, PartialEq)]
struct Observation {
    /// The sorted rows and their count, or all fields of the error.
    outcome: Result<Vec<String>, String>,
    notices: Vec<String>,
    setting: Result<Vec<String>, String>,
}

/// The restricted role's session in one database.
struct Observer {
    client: Client,
    notices: Receiver<String>,
}

fn configuration(node: &Node, database: &str) -> Config {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    format!("host={host} port={port} user=ada dbname={database}").parse().expect("is valid")
}

/// Creates a database, and returns its owner's session.
fn create_database(node: &Node, name: &str, hidden_rows: &str) -> Client {
    run(&mut sign_in(node, "ada"), &format!("CREATE DATABASE {name}"));
    let mut owner = configuration(node, name).connect(NoTls).expect("connects");
    for statements in [VISIBLE_ROWS, hidden_rows, SCHEMA] {
        owner.batch_execute(statements).expect("is valid");
    }
    owner
}

impl Observer {
    fn new(node: &Node, database: &str) -> Self {
        let (sender, notices) = channel();
        let mut configuration = configuration(node, database);
        configuration.notice_callback(move |notice| drop(sender.send(notice.message().to_owned())));
        let mut client =
            crate::harness::eventually("the node knows the database", || configuration.connect(NoTls));
        run(&mut client, "SET SESSION AUTHORIZATION tenant; SET app.tenant = me; SET lock_timeout = '1s'");
        Self { client, notices }
    }

    fn outcome(&mut self, statement: &str) -> Result<Vec<String>, String> {
        let messages = self.client.simple_query(statement).map_err(|error| {
            let error = error.as_db_error().unwrap_or_else(|| panic!("{statement}: {error}"));
            format!("{} {error} {:?}", error.code().code(), error.where_())
        })?;
        let line = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => {
                Some(format!("{:?}", (0..row.len()).map(|at| row.get(at)).collect::<Vec<_>>()))
            }
            SimpleQueryMessage::CommandComplete(count) => Some(format!("{count} rows")),
            _ => None,
        };
        let mut lines: Vec<String> = messages.iter().filter_map(line).collect();
        lines.sort();
        Ok(lines)
    }

    fn observe(&mut self, disabled_rules: &str, begin: Option<&str>, statement: &str) -> Observation {
        run(&mut self.client, &format!("SET app.seen = ''; SET trandb.disabled_rules = {disabled_rules}"));
        begin.into_iter().for_each(|begin| run(&mut self.client, begin));
        let (outcome, setting) = (self.outcome(statement), self.outcome("SHOW app.seen"));
        if begin.is_some() {
            run(&mut self.client, "ROLLBACK");
        }
        Observation { outcome, notices: self.notices.try_iter().collect(), setting }
    }
}

#[test]
#[ignore = "ci"]
fn hidden_rows_change_no_answer_error_or_side_effect() {
    let number = |name: &str, default| {
        std::env::var(format!("NONINTERFERENCE_{name}"))
            .map_or(default, |text| text.parse().expect("a number"))
    };
    let (seed, count, nodes) = (number("SEED", 1_u64), number("COUNT", 300), number("NODES", 1) as usize);
    let cluster = Cluster::start(nodes, &["--partitions", "2"]);
    let (first, last) = (&cluster.nodes[0], &cluster.nodes[nodes - 1]);
    run(&mut sign_in(first, "ada"), "CREATE ROLE tenant");
    create_database(first, "harmless", HARMLESS_ROWS);
    let mut locker = create_database(first, "harmful", HARMFUL_ROWS);
    let mut observers = ["harmless", "harmful"].map(|database| Observer::new(last, database));
    run(&mut locker, "BEGIN");
    LOCKED
        .iter()
        .for_each(|table| run(&mut locker, &format!("SELECT FROM {table} WHERE id > 200 FOR UPDATE")));

    let (mut generator, mut leaks, mut succeeded) = (Generator::new(seed), String::new(), 0);
    for step in 0..count {
        let statement = generator.expand(if step % 2 == 0 { "change" } else { "query" });
        let begin = (step % 4 != 3).then(|| generator.expand("transaction"));
        let rules = generator.expand("disabled_rules");
        let [harmless, harmful] =
            observers.each_mut().map(|observer| observer.observe(&rules, begin.as_deref(), &statement));
        if harmless != harmful {
            leaks +=
                &format!("{statement}\n  after {begin:?}, without {rules}\n  {harmless:?}\n  {harmful:?}\n");
        }
        succeeded += u64::from(harmless.outcome.is_ok());
        // Keeps the transaction from timing out.
        run(&mut locker, "SELECT FROM members");
    }
    assert!(leaks.is_empty(), "seed {seed}:\n{leaks}");
    assert!(succeeded > count * 3 / 4, "only {succeeded} of {count} statements succeeded");
}
