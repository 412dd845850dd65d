//! Every script in `sql/tests/scripts` gives PostgreSQL's recorded results on a real node, also in [states](super::states) that must not matter.

use crate::harness::Cluster;
use crate::sql::row_locks::run;
use crate::sql::states::{self, sign_in};
use postgres::{Client, SimpleQueryMessage};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Scripts that run at the same time, each on a new node.
const WORKERS: usize = 3;

/// Precedes each result in a `.out` file.
const SEPARATOR: &str = "\u{1}\n";

/// Begins a line of TranDB's result, in the comment of a statement whose result is known to differ.
const OWN_RESULT: &str = "-- trandb:";

/// How often a script's rows are evicted. `SCRIPT_EVICTIONS` sets another number.
const EVICTIONS: usize = 4;

/// After a statement with one of these words, a restart may lose state of the session or skip values of a sequence.
const SESSION_STATE: &str = "declare identity listen prepare sequence serial bigserial smallserial set_config setseed \
                             temp temporary pg_temp";

/// A script with one of these words needs a superuser.
const SUPERUSER_WORDS: [&str; 6] =
    ["role", "pg_has_role", "postgres", "session_replication_role", "disable", "template0"];

/// A statement and its recorded result.
type Step = (String, String);

#[test]
fn all_scripts_give_the_recorded_results() {
    check_scripts(|steps| {
        let cluster = Cluster::single(&["--partitions", "2"]);
        let mut client = sign_in(&cluster.nodes[0], "trandb", database_for(steps, &cluster));
        steps.iter().filter_map(|step| difference(&mut client, step)).collect()
    });
}

#[test]
#[ignore = "long/components: takes minutes"]
fn scripts_give_the_same_results_to_a_plain_owner_in_a_second_database() {
    check_scripts(|steps| {
        let cluster = Cluster::single(&["--partitions", "2"]);
        let is_privileged = |word: String| SUPERUSER_WORDS.contains(&word.as_str());
        let user = if database_for(steps, &cluster) == "shop" {
            "trandb"
        } else if steps.iter().flat_map(|(statement, _)| words(statement)).any(is_privileged) {
            run(&mut sign_in(&cluster.nodes[0], "trandb", "trandb"), "CREATE DATABASE shop");
            "trandb"
        } else {
            states::create_plain_owner(&cluster);
            "bob"
        };
        let mut client = sign_in(&cluster.nodes[0], user, "shop");
        steps.iter().filter_map(|step| difference(&mut client, &in_database(step, "shop"))).collect()
    });
}

#[test]
#[ignore = "long/components: takes minutes"]
fn scripts_give_the_same_results_on_disk_across_restarts_splits_and_dropped_tables() {
    let evictions =
        std::env::var("SCRIPT_EVICTIONS").map_or(EVICTIONS, |count| count.parse().expect("a number"));
    let scripts_on_disk = AtomicUsize::new(0);
    check_scripts(|steps| {
        let mut cluster = states::evicting_cluster(1);
        let database = database_for(steps, &cluster);
        let sessions = |cluster: &Cluster| [0; 2].map(|_| sign_in(&cluster.nodes[0], "trandb", database));
        let [mut client, mut other] = sessions(&cluster);
        let is_idle = outside_of_blocks(steps);
        let stateless = steps.iter().take_while(|(statement, _)| !has_session_state(statement)).count();
        let restart_at = (1..=stateless.min(steps.len() / 2)).rfind(|at| is_idle[*at]);
        // A transaction that has deleted a referenced row fails with 40001 across a split.
        let split_at = (steps.len() / 3..steps.len()).find(|at| is_idle[*at]);

        let mut found = Vec::new();
        for (at, step) in steps.iter().enumerate() {
            if Some(at) == restart_at {
                states::restart(&mut cluster);
                [client, other] = sessions(&cluster);
            }
            if Some(at) == split_at {
                states::split(&cluster);
            }
            if at > 0
                && is_idle[at]
                && words(&steps[at - 1].0).starts_with(&["create".into(), "table".into()])
            {
                states::drop_neighbor(&mut other);
            }
            if (at + 1) % (steps.len() / (evictions + 1) + 1) == 0 {
                states::evict(&cluster);
            }
            found.extend(difference(&mut client, step));
        }
        scripts_on_disk.fetch_add(usize::from(states::reads_from_disk(&cluster) > 0.0), Ordering::Relaxed);
        found
    });
    assert!(scripts_on_disk.into_inner() > 0, "no rows were evicted");
}

/// Creates a database if the script's first line has options for one. Returns the database in which the script runs.
fn database_for(steps: &[Step], cluster: &Cluster) -> &'static str {
    let options = steps[0].0.lines().next().and_then(|line| line.strip_prefix("-- database: "));
    let Some(options) = options else { return "trandb" };
    run(&mut sign_in(&cluster.nodes[0], "trandb", "trandb"), &format!("CREATE DATABASE shop {options}"));
    "shop"
}

/// Replaces the database's name. The word `trandb` also begins the names of settings.
fn in_database((statement, expected): &Step, name: &str) -> Step {
    let rename = |text: &str| {
        text.replace("DATABASE trandb", &format!("DATABASE {name}"))
            .replace("trandb.public", &format!("{name}.public"))
    };
    (rename(statement), rename(expected))
}

/// The words of a statement in lower case, without its comments.
fn words(statement: &str) -> Vec<String> {
    let code = statement.lines().filter(|line| !line.starts_with("--"));
    let words = code.flat_map(|line| line.split(|next: char| !next.is_alphanumeric() && next != '_'));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn has_session_state(statement: &str) -> bool {
    let words = words(statement);
    words.first().is_some_and(|first| first == "set")
        || words.iter().any(|word| {
            SESSION_STATE.split_whitespace().any(|known| word == known) || word.contains("advisory")
        })
}

/// For each statement, whether no transaction block is open before it.
fn outside_of_blocks(steps: &[Step]) -> Vec<bool> {
    let mut is_idle = true;
    let before = |(statement, _): &Step| {
        let (words, was_idle) = (words(statement), is_idle);
        let continues = words.iter().any(|word| word == "to" || word == "chain");
        match words.first().map(String::as_str) {
            Some("begin" | "start") => is_idle = false,
            Some("commit" | "end" | "rollback" | "abort") if !continues => is_idle = true,
            _ => {}
        }
        was_idle
    };
    steps.iter().map(before).collect()
}

/// Runs each script, and fails with all differences. `SCRIPT` selects one.
fn check_scripts(differences: impl Fn(&[Step]) -> Vec<String> + Sync) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sql/tests/scripts");
    let files = folder.read_dir().expect("the folder exists").map(|entry| entry.expect("is readable").path());
    let mut scripts: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|it| it == "sql")).collect();
    if let Some(name) = std::env::var_os("SCRIPT") {
        scripts.retain(|path| path.file_stem() == Some(&name));
    }
    assert!(!scripts.is_empty(), "no scripts in {}", folder.display());

    let scripts = Mutex::new(scripts);
    let next = || scripts.lock().expect("no worker panics with it").pop();
    let check = |path: PathBuf| {
        let name = path.file_stem().expect("has a name").to_string_lossy().into_owned();
        differences(&steps(&path)).into_iter().map(move |difference| format!("{name}:\n{difference}"))
    };
    let work = || std::iter::from_fn(next).flat_map(check).collect::<Vec<_>>();
    let found = std::thread::scope(|scope| {
        let workers = [(); WORKERS].map(|()| scope.spawn(work));
        workers.map(|worker| worker.join().expect("the scripts run")).concat()
    });
    assert!(found.is_empty(), "{} results differ:\n\n{}", found.len(), found.join("\n"));
}

fn steps(path: &Path) -> Vec<Step> {
    let read = |extension| std::fs::read_to_string(path.with_extension(extension)).expect("is readable");
    let (script, recorded) = (read("sql"), read("out"));
    let mut recorded = recorded.split(SEPARATOR).skip(1);
    let step = |statement: String| {
        let recorded = recorded.next().expect("each statement has a result: run ask-postgres");
        let expected = own_result(&statement).unwrap_or_else(|| recorded.to_owned());
        (statement, expected)
    };
    statements(&script).into_iter().map(step).collect()
}

fn difference(client: &mut Client, (statement, expected): &Step) -> Option<String> {
    let found = execute(client, statement);
    (found != *expected).then(|| format!("{statement}expected:\n{expected}found:\n{found}"))
}

/// Statements end with a semicolon at the end of a line, outside `$$`.
pub(crate) fn statements(script: &str) -> Vec<String> {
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
