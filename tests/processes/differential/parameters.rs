//! Runs the recorded scripts and the workloads with their literals as parameters. Wherever PostgreSQL accepts that, TranDB must infer the
//! same types, name the columns alike and return the same rows.
//!
//! Each statement is tried with all strings untyped, with all literals and the numbers typed, and with single untyped literals.
//! `DIFFERENTIAL_LITERALS` is the number of the latter. Without it, there is one, and only a third of the scripts run.
//! `DIFFERENTIAL_SEED` chooses both.

use super::reference::Postgres;
use super::templates::Generator;
use super::wire::{Connection, Reply, Request};
use super::workload::{FOREIGN_KEYS, foreign_key_options};
use super::{documents, setting};
use crate::harness::{Cluster, TEST_TIMEOUT};
use crate::sql::recorded_scripts::statements;
use std::net::TcpStream;
use std::ops::Range;
use std::path::Path;

const INT8: u32 = 20;
const INT4: u32 = 23;
const TEXT: u32 = 25;
const NUMERIC: u32 = 1700;

/// From here on, the OIDs of the two servers are unrelated.
const FIRST_OWN_OID: u32 = 10_000;

/// Parts of statements that are known to differ, with the reasons.
const KNOWN: [(&str, &str); 3] = [
    ("::smallint & ", "bitwise operators return integer for smallint"),
    (" INTO ", "SELECT INTO takes no parameters"),
    ("SELECT to_json(r) FROM (SELECT s AS r", "rows of different types in one column cannot become JSON"),
];

/// The strings without a prefix and the numbers in a statement.
fn literals(text: &str) -> Vec<Range<usize>> {
    let (bytes, mut found, mut end) = (text.as_bytes(), Vec::new(), 0);
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || b"_$&".contains(byte) || !byte.is_ascii();
    let after = |from: usize, closing: &str| {
        text[from..].find(closing).map_or(text.len(), |at| from + at + closing.len())
    };
    while end < bytes.len() {
        let start = end;
        let run = |is_part: &dyn Fn(&u8) -> bool| {
            start + bytes[start..].iter().take_while(|byte| is_part(byte)).count()
        };
        end = match bytes[start..] {
            [b'-', b'-', ..] => after(start, "\n"),
            [b'$', b'$', ..] => after(start + 2, "$$"),
            [b'"', ..] => after(start + 1, "\""),
            [b'\'', ..] => {
                let mut end = after(start + 1, "'");
                while bytes.get(end) == Some(&b'\'') {
                    end = after(end + 1, "'");
                }
                end
            }
            [b'0'..=b'9', ..] => run(&|byte| is_word(byte) || *byte == b'.'),
            _ => run(&is_word).max(start + 1),
        };
        let is_string =
            bytes[start] == b'\'' && end > start + 1 && !bytes[..start].last().is_some_and(is_word);
        if is_string || bytes[start].is_ascii_digit() {
            found.push(start..end);
        }
    }
    found
}

fn with_parameters(statement: &str, literals: &[Range<usize>], has_types: bool) -> Request {
    let (mut request, mut end) = (Request { text: String::new(), types: Vec::new(), values: Vec::new() }, 0);
    for (number, place) in (1..).zip(literals) {
        let literal = &statement[place.clone()];
        let string = literal.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
        request.text += &format!("{}${number}", &statement[end..place.start]);
        request.values.push(string.unwrap_or(literal).replace("''", "'"));
        request.types.push(match literal.parse::<i64>() {
            _ if string.is_some() || !has_types => 0,
            Ok(number) if i32::try_from(number).is_ok() => INT4,
            Ok(_) => INT8,
            Err(_) => NUMERIC,
        });
        end = place.end;
    }
    request.text += &statement[end..];
    request
}

/// Whether clients treat two lists of types alike. The OIDs of a user's types differ.
fn are_alike(expected: &[u32], found: &[u32]) -> bool {
    // `"char"` and `name`, and arrays of the former.
    let plain = |oid: u32| match oid {
        18 | 19 => TEXT,
        1002 => 1009,
        other => other,
    };
    expected.len() == found.len()
        && expected
            .iter()
            .zip(found)
            .all(|(&expected, &found)| expected >= FIRST_OWN_OID || plain(expected) == plain(found))
}

struct Comparison {
    postgres: Postgres,
    cluster: Cluster,
    random: Generator,
    count: usize,
    differences: Vec<String>,
}

impl Comparison {
    fn new() -> Self {
        let (postgres, cluster) = (Postgres::start(), Cluster::single(&["--partitions", "2"]));
        postgres
            .connect("ada")
            .batch_execute("CREATE ROLE trandb LOGIN SUPERUSER")
            .expect("creates the role");
        let random = Generator::new(setting("DIFFERENTIAL_SEED", 1), 30);
        Self { postgres, cluster, random, count: 0, differences: Vec::new() }
    }

    /// Connects to PostgreSQL and to TranDB.
    fn connect(&self, databases: [&str; 2]) -> [Connection; 2] {
        let node = TcpStream::connect(&self.cluster.nodes[0].ports.postgres).expect("the node listens");
        node.set_nodelay(true)
            .and_then(|()| node.set_read_timeout(Some(TEST_TIMEOUT)))
            .expect("sets options");
        [
            Connection::open(Box::new(self.postgres.socket()), "trandb", databases[0]),
            Connection::open(Box::new(node), "trandb", databases[1]),
        ]
    }

    /// Runs statements in a new database, and tries up to `singles` literals of each on their own.
    fn run(&mut self, name: &str, statements: &[String], singles: usize) {
        let database = format!("with_{name}");
        for mut server in self.connect(["postgres", "trandb"]) {
            assert_eq!(server.run(&format!("CREATE DATABASE {database}")).error, None);
        }
        let mut servers = self.connect([&database, &database]);
        for statement in statements {
            let statement: Vec<&str> = statement.lines().filter(|line| !line.starts_with("--")).collect();
            self.compare(name, &statement.join("\n"), singles, &mut servers);
        }
    }

    fn variants(&mut self, statement: &str, singles: usize) -> Vec<Request> {
        let upper = statement.trim_start_matches(['(', ' ', '\n']).to_uppercase();
        let is_query = ["SELECT", "WITH", "VALUES"].iter().any(|word| upper.starts_with(word));
        let is_change = ["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|word| upper.starts_with(word));
        let is_known = upper.starts_with("SELECT") && KNOWN.iter().any(|(part, _)| statement.contains(part));
        let mut all = literals(statement);
        if !is_query && !is_change || is_known || all.is_empty() {
            return Vec::new();
        }

        let strings: Vec<_> =
            all.iter().filter(|place| statement[place.start..].starts_with('\'')).cloned().collect();
        let mut variants = vec![with_parameters(statement, &all, true)];
        if !strings.is_empty() && strings.len() < all.len() {
            variants.push(with_parameters(statement, &strings, false));
        }
        for _ in 0..singles.min(all.len()) {
            let single = all.swap_remove(self.random.below(all.len()));
            variants.push(with_parameters(statement, &[single], false));
        }
        variants
    }

    fn compare(
        &mut self,
        name: &str,
        statement: &str,
        singles: usize,
        [reference, node]: &mut [Connection; 2],
    ) {
        let mut trials: Vec<(Request, Reply, Reply)> = Vec::new();
        if reference.status == node.status && node.status != b'E' {
            for request in self.variants(statement, singles) {
                let expected = reference.try_out(&request);
                if expected.error.is_none() {
                    let found = node.try_out(&request);
                    trials.push((request, expected, found));
                }
            }
        }

        // Other tests are responsible for the rows of the statement as it is written.
        let (original, own) = (reference.run(statement), node.run(statement));
        if original.error.is_none() && own.error.is_none() && original.column_names != own.column_names {
            let (expected, found) = (&original.column_names, &own.column_names);
            self.differences
                .push(format!("{name}: {statement}\nPostgreSQL: {expected:?}\nTranDB:     {found:?}\n"));
        }
        if original.error.is_some() || own.error.is_some() || !are_alike(&original.columns, &own.columns) {
            return;
        }
        for (request, expected, found) in trials {
            let is_repeatable = original.rows == own.rows && original.rows == expected.rows;
            let agree = found.error.is_none()
                && are_alike(&expected.parameters, &found.parameters)
                && are_alike(&expected.columns, &found.columns)
                && expected.column_names == found.column_names
                && (!is_repeatable || expected.rows == found.rows);
            self.count += 1;
            if !agree {
                let Request { text, values, .. } = request;
                self.differences.push(format!(
                    "{name}: {text}\nwith {values:?}\nPostgreSQL: {expected:?}\nTranDB:     {found:?}\n"
                ));
            }
        }
    }

    fn finish(self, count_min: usize) {
        println!("{} statements with parameters were compared", self.count);
        assert!(
            self.differences.is_empty(),
            "{} differ:\n\n{}",
            self.differences.len(),
            self.differences.join("\n")
        );
        assert!(
            self.count >= count_min,
            "PostgreSQL accepts too few statements for the comparison to mean much"
        );
    }
}

fn singles() -> usize {
    setting("DIFFERENTIAL_LITERALS", 1) as usize
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn scripts_with_parameters_agree_with_postgresql() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sql/tests/scripts");
    let mut paths: Vec<_> = folder
        .read_dir()
        .expect("the folder exists")
        .map(|entry| entry.expect("is readable").path())
        .collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "sql"));
    paths.sort();

    let mut comparison = Comparison::new();
    let runs_all = std::env::var_os("DIFFERENTIAL_LITERALS").is_some();
    for (number, path) in (setting("DIFFERENTIAL_SEED", 1)..).zip(paths) {
        let name = path.file_stem().and_then(|name| name.to_str()).expect("has a name");
        let script = std::fs::read_to_string(&path).expect("is readable");
        // The reference has no PostGIS.
        if !script.contains("postgis") && (runs_all || name == "parameters" || number.is_multiple_of(3)) {
            comparison.run(
                name,
                &statements(&script),
                if name == "parameters" { usize::MAX } else { singles() },
            );
        }
    }
    comparison.finish(300);
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn workloads_with_parameters_agree_with_postgresql() {
    let mut comparison = Comparison::new();
    for (name, workload) in [("foreign_keys", &FOREIGN_KEYS), ("documents", &documents::DOCUMENTS)] {
        let work = [workload.queries, workload.dml].concat().repeat(2);
        let templates =
            [&["CREATE ROLE tenant"], workload.create, workload.indexes, workload.fill, &work].concat();
        let expand =
            |template: &str| comparison.random.expand(&template.replace("{options}", &foreign_key_options()));
        let statements: Vec<String> = templates.into_iter().map(expand).collect();
        comparison.run(name, &statements, 3 * singles());
    }
    comparison.finish(100);
}
