//! The reference of SQL functions: their signatures from `pg_proc`, and a sentence for each name from `functions.txt`.

use super::{prose, read, rows};
use crate::sql::row_locks::{ask, run};
use postgres::Client;
use std::collections::{BTreeMap, BTreeSet};

const INTRODUCTION: &str = "# SQL functions

These are the routines in `pg_proc`, without unsupported functions and those behind types and operators. Constructs with their own syntax, such as
`COALESCE`, are not listed. The [SQL manual](../sql/README.md) describes the behavior and the differences from PostgreSQL.
";

const KINDS: [(&str, &str); 4] =
    [("f", "Functions"), ("a", "Aggregates"), ("w", "Window functions"), ("p", "Procedures")];

fn name(signature: &str) -> &str {
    signature.split_once('(').expect("has parameters").0
}

/// The title and the signatures of each section.
fn sections(client: &mut Client) -> Vec<(String, Vec<String>)> {
    let mut known = BTreeSet::from_iter(rows(client, "functions.sql"));
    let of_kind = |kind| Vec::from_iter(known.iter().filter(|row| row[0] == kind).map(|row| row[1].clone()));
    let mut sections = Vec::from(KINDS.map(|(kind, title)| (title.to_owned(), of_kind(kind))));

    for extension in ask(client, "SELECT name FROM pg_available_extensions ORDER BY name").split(' ') {
        run(client, &format!("CREATE EXTENSION IF NOT EXISTS \"{extension}\""));
        let added = rows(client, "functions.sql").into_iter().filter(|row| known.insert(row.clone()));
        let signature = |row: Vec<String>| match row[0].as_str() {
            "a" => format!("{}  -- aggregate", row[1]),
            "p" => format!("{}  -- procedure", row[1]),
            _ => row[1].clone(),
        };
        sections.push((format!("Extension `{extension}`"), added.map(signature).collect()));
    }
    sections.retain(|(_, signatures)| !signatures.is_empty());
    sections
}

pub(super) fn page(client: &mut Client) -> String {
    let text = read("tests/processes/cli/reference/functions.txt");
    let sentences: BTreeMap<_, _> = text.lines().map(|line| line.split_once(": ").expect(line)).collect();
    let mut sections = sections(client);

    let listed: BTreeSet<_> =
        sections.iter().flat_map(|(_, signatures)| signatures).map(|signature| name(signature)).collect();
    let described: BTreeSet<_> = sentences.keys().copied().collect();
    let (missing, unknown) = (&listed - &described, &described - &listed);
    assert!(listed == described, "functions.txt lacks {missing:?}, and describes the unknown {unknown:?}");

    let mut page = INTRODUCTION.to_owned();
    for (title, signatures) in &mut sections {
        signatures.sort();
        page += &format!("\n## {title}\n\n");
        for overloads in signatures.chunk_by(|one, other| name(one) == name(other)) {
            let name = name(&overloads[0]);
            page += &format!("- **`{name}`**: {}\n", prose(sentences[name]));
            page.extend(overloads.iter().map(|signature| format!("  - `{signature}`\n")));
        }
    }
    page
}
