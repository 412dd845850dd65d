//! Every script in `sql/tests/scripts` gives PostgreSQL's recorded results on a real node.

use crate::harness::Cluster;
use postgres::{Client, NoTls, SimpleQueryMessage};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// Scripts that run at the same time, each on a new node.
const WORKERS: usize = 3;

/// Precedes each result in a `.out` file.
const SEPARATOR: &str = "\u{1}\n";

/// Begins a line of TranDB's result, in the comment of a statement whose result is known to differ.
const OWN_RESULT: &str = "-- trandb:";

#[test]
fn all_scripts_give_the_recorded_results() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sql/tests/scripts");
    let files = folder.read_dir().expect("the folder exists").map(|entry| entry.expect("is readable").path());
    let scripts: Vec<PathBuf> = files.filter(|path| path.extension().is_some_and(|it| it == "sql")).collect();
    assert!(!scripts.is_empty(), "no scripts in {}", folder.display());

    let scripts = Mutex::new(scripts);
    let next = || scripts.lock().expect("no worker panics with it").pop();
    let work = || std::iter::from_fn(next).flat_map(|script| differences(&script)).collect::<Vec<_>>();
    let found = std::thread::scope(|scope| {
        let workers = [(); WORKERS].map(|()| scope.spawn(work));
        workers.map(|worker| worker.join().expect("the scripts run")).concat()
    });
    assert!(found.is_empty(), "{} results differ:\n\n{}", found.len(), found.join("\n"));
}

fn differences(path: &Path) -> Vec<String> {
    let read = |extension| std::fs::read_to_string(path.with_extension(extension)).expect("is readable");
    let (script, recorded) = (read("sql"), read("out"));
    let mut recorded = recorded.split(SEPARATOR).skip(1);

    let cluster = Cluster::single(&["--partitions", "2"]);
    let url = format!("postgresql://trandb@{}/trandb", cluster.nodes[0].ports.postgres);
    let mut client = Client::connect(&url, NoTls).expect("the node answers");

    let difference = |statement: String| {
        let recorded = recorded.next().expect("each statement has a result: run ask-postgres");
        let expected = own_result(&statement).unwrap_or_else(|| recorded.to_owned());
        let found = execute(&mut client, &statement);
        (found != expected)
            .then(|| format!("{}:\n{statement}expected:\n{expected}found:\n{found}", path.display()))
    };
    statements(&script).into_iter().filter_map(difference).collect()
}

/// Statements end with a semicolon at the end of a line, outside `$$`.
fn statements(script: &str) -> Vec<String> {
    let (mut all, mut statement) = (Vec::new(), String::new());
    for line in script.lines() {
        statement.extend([line, "\n"]);
        if line.ends_with(';') && statement.matches("$$").count().is_multiple_of(2) {
            all.push(std::mem::take(&mut statement));
        }
    }
    all.extend(Some(statement).filter(|rest| !rest.trim().is_empty()));
    all
}

fn own_result(statement: &str) -> Option<String> {
    let lines = statement.lines().filter_map(|line| line.strip_prefix(OWN_RESULT)).map(str::trim_start);
    let result = lines.filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]);
    statement.contains("-- differs:").then(|| result.collect())
}

/// The result as `psql` prints it with the options of `ask-postgres`.
fn execute(client: &mut Client, statement: &str) -> String {
    let line = |message: &SimpleQueryMessage| {
        let SimpleQueryMessage::Row(row) = message else { return None };
        let cells: Vec<_> = (0..row.len()).map(|column| row.get(column).unwrap_or("NULL")).collect();
        Some(cells.join("|") + "\n")
    };
    match client.simple_query(statement) {
        Ok(messages) => messages.iter().filter_map(line).collect(),
        Err(error) => match error.code() {
            Some(state) => format!("ERROR:  {}\n", state.code()),
            None => panic!("{statement}{error:?}"),
        },
    }
}
