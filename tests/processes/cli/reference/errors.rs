//! The reference of error codes, and of the SQLSTATEs that occur in the sources.

use super::{code_list, prose, read, repository, table};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use trandb_cluster::ErrorCode;

const INTRODUCTION: &str = "# Errors

## Error codes

Every error of the key-value protocols, the SDKs and the `trandb` command has one of these codes. Match on the code, because messages can change.
The clients [retry](../clients/README.md#errors-and-retries) some of them by themselves. Over HTTP, `overloaded` has the status 507 if memory is full.
";

const SQLSTATES: &str = "
## SQLSTATEs

SQL errors have PostgreSQL's SQLSTATEs and condition names. The SDKs also report the error code. These need a reaction that is specific to a cluster:

| SQLSTATE | the transaction | action |
|---|---|---|
| 40001, 40P01 | was rolled back, or must be | run it again from its start |
| 40003, or a connection that breaks during a commit | may have committed | read its data before you repeat it |
| 57P01, 57P03 | has not committed | connect to another node, or retry later |
| 53100, 53200 | has not committed | free disk space or [memory](../administration/memory.md), or retry later |

TranDB raises the following ones. `RAISE` accepts all condition names of PostgreSQL 15.
";

/// The meaning of a code, and the reaction to it.
fn advice(code: ErrorCode) -> [&'static str; 2] {
    match code {
        ErrorCode::Invalid => ["malformed request", "fix the request"],
        ErrorCode::TooLarge => ["a size limit or keyspace quota is exceeded", "send less, or delete data"],
        ErrorCode::NotFound => {
            ["no such keyspace, transaction or table; over HTTP also a key", "check the name"]
        }
        ErrorCode::ConditionFailed => {
            ["a condition or constraint is false; nothing was written", "read again, then decide"]
        }
        ErrorCode::Conflict => {
            ["the transaction was aborted; nothing was written", "retry the whole transaction"]
        }
        ErrorCode::Unavailable => ["not applied: no leader, or no reachable node", "retry later"],
        ErrorCode::Unknown => {
            ["the write may or may not have been applied", "read the key, or query the transaction's outcome"]
        }
        ErrorCode::Overloaded => {
            ["not applied: a queue, rate limit or memory is full", "back off, or free memory"]
        }
        ErrorCode::Denied => ["the user lacks a privilege", "grant it"],
        ErrorCode::Internal => {
            ["a bug in TranDB; the outcome of a write is unknown", "as for `unknown`, and report it"]
        }
        ErrorCode::Unauthenticated => ["missing or invalid credentials", "check the credentials"],
    }
}

/// Adds the string literals of five characters in the Rust files below a directory, except in tests.
fn collect_literals(directory: &Path, literals: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(directory).expect("is a directory") {
        let path = entry.expect("is listed").path();
        let name = path.file_name().expect("has a name").to_string_lossy();
        if name.contains("tests") {
            continue;
        }
        if path.is_dir() {
            collect_literals(&path, literals);
        } else if name.ends_with(".rs") {
            let text = std::fs::read_to_string(&path).expect("is text");
            let source = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            literals.extend(source.split('"').filter(|part| part.len() == 5).map(str::to_owned));
        }
    }
}

fn sqlstates() -> String {
    let mut literals = BTreeSet::new();
    for directory in ["sql", "gateway/src"] {
        collect_literals(&repository().join(directory), &mut literals);
    }

    let conditions = read("sql/parser/src/plpgsql/conditions.rs");
    let names: BTreeMap<_, _> =
        conditions.split([' ', '\n', '"']).filter_map(|word| word.split_once('=')).collect();

    let constants = read("sql/types/src/error/state.rs");
    let lines: Vec<_> = constants.lines().collect();
    let meanings: BTreeMap<_, _> = lines
        .windows(2)
        .filter_map(|pair| Some((pair[1].split('"').nth(1)?, pair[0].strip_prefix("/// ")?)))
        .chain(include_str!("sqlstates.txt").lines().filter_map(|line| line.split_once(' ')))
        .collect();
    assert!(
        meanings.keys().all(|state| names.contains_key(state)),
        "a constant of state.rs has no condition name"
    );

    let rows = names.iter().filter(|(state, _)| literals.contains(**state)).map(|(state, name)| {
        let meaning = meanings.get(state).and_then(|meaning| meaning.split(" [`").next());
        let meaning = meaning.unwrap_or_else(|| panic!("describe {state} in state.rs or in sqlstates.txt"));
        [(*state).to_owned(), code_list([name]), code_list([ErrorCode::of_sqlstate(state)]), prose(meaning)]
    });
    table(["SQLSTATE", "condition", "error code", "meaning"], rows)
}

pub(super) fn page() -> String {
    let codes = ErrorCode::ALL.map(|code| {
        let (row, [meaning, action]) = (code.row(), advice(code).map(str::to_owned));
        [code_list([row.name]), row.http.to_string(), row.exit.to_string(), meaning, action]
    });
    let codes = table(["code", "HTTP status", "exit code", "meaning", "action"], codes);
    format!("{INTRODUCTION}{codes}{SQLSTATES}{}", sqlstates())
}
