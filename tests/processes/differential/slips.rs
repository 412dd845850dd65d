//! Makes one slip in a valid statement: a dropped, doubled or swapped token. TranDB must reject what PostgreSQL rejects.
//!
//! Each line of `slips.sql` is one request. Those before the first empty line create the objects, and the others are rolled back.

use super::reference::Postgres;
use super::setting;
use super::templates::Generator;
use crate::harness::{Cluster, Placement};
use crate::sql::statements::connect;
use postgres::Client;
use std::collections::BTreeSet;
use std::io::Read;

/// PostgreSQL's errors for the extensions that `docs/sql/README.md` lists: a part of the message, and a part of the statement.
const EXTENSIONS: [(&str, &str); 2] = [
    // As in PostgreSQL 16.
    ("subquery in FROM must have an alias", "( SELECT"),
    // A generated column without `STORED` is `VIRTUAL`.
    ("syntax error at or near \",\"", "GENERATED ALWAYS AS ( x + 1 ) ,"),
];

/// Splits a line into strings, quoted names, words, operators and punctuation. A dollar-quoted body is split too.
fn tokens(mut text: &str) -> Vec<&str> {
    let is_word = |next: char| next.is_alphanumeric() || "_$".contains(next);
    let is_operator = |next: char| "+-*/<>=~!@#%^&|:".contains(next);
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let run = |fits: &dyn Fn(char) -> bool| text.find(|next| !fits(next)).unwrap_or(text.len());
        let quoted =
            |open: usize, quote: char| open + 2 + text[open + 1..].find(quote).expect("the quote is closed");
        let length = match first {
            '\'' | '"' => quoted(0, first),
            'B' if text.starts_with("B'") => quoted(1, '\''),
            '0'..='9' => run(&|next| next.is_ascii_digit() || next == '.'),
            '.' => run(&|next| next == '.'),
            _ if is_word(first) => run(&is_word),
            _ if is_operator(first) => run(&is_operator),
            _ => 1,
        };
        tokens.push(&text[..length]);
        text = text[length..].trim_start();
    }
    tokens
}

fn slips(tokens: &[&str]) -> Vec<String> {
    let mut all = Vec::new();
    for at in 0..tokens.len() {
        let (before, token, after) = (&tokens[..at], &tokens[at..=at], &tokens[at + 1..]);
        let (next, rest) = after.split_at(after.len().min(1));
        let variants = [
            [before, after].concat(),
            [before, token, token, after].concat(),
            [before, next, token, rest].concat(),
        ];
        all.extend(variants.map(|tokens| tokens.join(" ")));
    }
    all
}

/// Runs a request in a transaction that is rolled back, and returns its error. One that only needs a transaction of its own is accepted.
fn rejection(client: &mut Client, text: &str) -> Option<String> {
    client.batch_execute("BEGIN").expect("begins");
    let result = if text.starts_with("COPY") {
        client.copy_out(text).map(|mut reader| drop(reader.read_to_end(&mut Vec::new())))
    } else {
        client.batch_execute(text)
    };
    client.batch_execute("ROLLBACK; DEALLOCATE ALL").expect("rolls back");

    let error = result.err()?;
    let error = error.as_db_error().unwrap_or_else(|| panic!("{text}: {error:?}"));
    (error.code().code() != "25001").then(|| format!("{} {}", error.code().code(), error.message()))
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn slips_that_postgresql_rejects_are_rejected() {
    let (postgres, cluster) = (Postgres::start(), Cluster::start(1, Placement::Colocated.flags()));
    let (mut reference, mut session) = (postgres.connect("ada"), connect(&cluster.nodes[0].ports.postgres));
    let lines = |text: &'static str| text.lines().filter(|line| !line.is_empty() && !line.starts_with("--"));
    let (objects, requests) = include_str!("slips.sql").split_once("\n\n").expect("has two parts");

    let mut candidates = BTreeSet::new();
    for client in [&mut reference, &mut session] {
        lines(objects).for_each(|line| client.batch_execute(line).expect(line));
        for tokens in lines(requests).map(tokens) {
            let valid = tokens.join(" ");
            assert_eq!(rejection(client, &valid), None, "{valid}");
            candidates.extend(slips(&tokens));
        }
    }

    let seed = setting("DIFFERENTIAL_SEED", 1);
    let (mut candidates, mut generator) = (Vec::from_iter(candidates), Generator::new(seed, 0));
    let count = candidates.len().min(setting("DIFFERENTIAL_SLIPS", 2000) as usize);
    let (mut rejected, mut accepted) = (0, Vec::new());
    for _ in 0..count {
        let text = candidates.swap_remove(generator.below(candidates.len()));
        let Some(error) = rejection(&mut reference, &text) else { continue };
        rejected += 1;
        let is_extension =
            EXTENSIONS.iter().any(|(message, part)| error.contains(message) && text.contains(part));
        if !is_extension && rejection(&mut session, &text).is_none() {
            accepted.push(format!("{text}\n    PostgreSQL: {error}"));
        }
    }
    println!("seed {seed}: PostgreSQL rejects {rejected} of {count} slips");
    assert!(accepted.is_empty(), "seed {seed}: TranDB accepts\n{}", accepted.join("\n"));
    assert!(rejected > count / 2, "too few slips are mistakes for the comparison to mean much");
}
