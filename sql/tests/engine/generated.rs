//! Random statements from the grammars in `generated/`, with the results of PostgreSQL 15.
//!
//! The statements depend only on a seed, so only the results are stored. These commands need a PostgreSQL server. They regenerate the results
//! after a grammar changes, and compare the statements of another seed:
//!
//! ```sh
//! sql/tests/ask-postgres --drawn          # the answers that are kept
//! sql/tests/ask-postgres --drawn 7 20000  # twenty thousand statements of another seed
//! DRAWN_SUITE=plans sql/tests/ask-postgres --drawn  # the same for the optimizer's grammar; the others are `vectors` and `patterns`
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A grammar with its tables, and the statements whose answers are kept in `generated/NAME.out`.
#[derive(Clone, Copy)]
struct Suite {
    name: &'static str,
    grammar: &'static str,
    tables: &'static str,
    seed: u64,
    count: usize,
}

/// PostgreSQL computes constants before it looks at any row, so an expression may fail there and not here, or the other way round. This seed
/// draws no such statement.
const EXPRESSIONS: Suite = Suite {
    name: "answers",
    grammar: include_str!("../generated/grammar.txt"),
    tables: include_str!("../generated/tables.sql"),
    seed: 14,
    count: 4000,
};

const PLANS: Suite = Suite {
    name: "plans",
    grammar: include_str!("../generated/plans.txt"),
    tables: include_str!("../generated/indexed.sql"),
    seed: 1,
    count: 1200,
};

const VECTORS: Suite = Suite {
    name: "vectors",
    grammar: include_str!("../generated/vectors.txt"),
    tables: include_str!("../generated/vectors.sql"),
    seed: 1,
    count: 400,
};

const PATTERNS: Suite = Suite {
    name: "patterns",
    grammar: include_str!("../generated/patterns.txt"),
    tables: include_str!("../generated/patterns.sql"),
    seed: 1,
    count: 1500,
};

/// How deep ways are drawn that have further choices in them.
const DEPTH_MAX: usize = 4;

/// Draws statements from ways to write them.
struct Draw {
    ways: BTreeMap<&'static str, Vec<&'static str>>,
    state: u64,
}

impl Draw {
    fn new(grammar: &'static str, seed: u64) -> Self {
        let mut ways: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in grammar.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, way) = line.split_once(": ").expect("a name, a colon and a way to write it");
            ways.entry(name).or_default().push(way);
        }
        Self { ways, state: seed }
    }

    /// Splitmix64: the same everywhere and for ever, as the answers need it.
    fn below(&mut self, end: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut drawn = self.state;
        drawn = (drawn ^ (drawn >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        drawn = (drawn ^ (drawn >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((drawn ^ (drawn >> 31)) % end as u64) as usize
    }

    fn write(&mut self, name: &str, depth: usize, to: &mut String) {
        let ways = &self.ways[name];
        let simple: Vec<_> = ways.iter().copied().filter(|way| parts(way).len() == 1).collect();
        let from = if depth >= DEPTH_MAX && !simple.is_empty() { simple } else { ways.clone() };
        let way = from[self.below(from.len())];
        for (place, part) in parts(way).into_iter().enumerate() {
            match place % 2 {
                0 => to.push_str(part),
                _ => self.write(part, depth + 1, to),
            }
        }
    }

    /// The tables, and so many statements that ask them.
    fn script(suite: Suite) -> String {
        let (mut draw, mut script) = (Self::new(suite.grammar, suite.seed), suite.tables.to_owned());
        for number in 0..suite.count {
            // Statistics lead to other plans.
            if suite.name != EXPRESSIONS.name && number == suite.count / 2 {
                script += "ANALYZE;\n";
            }
            draw.write("query", 0, &mut script);
            script += ";\n";
        }
        script.replace(";; ", ";\n")
    }
}

/// Text and names in turns. Braces that hold no name are text.
fn parts(way: &'static str) -> Vec<&'static str> {
    let (mut parts, mut rest, mut from) = (Vec::new(), way, 0);
    while let Some(open) = rest[from..].find('{').map(|at| at + from) {
        let end = rest[open..].find('}').map(|at| at + open);
        match end {
            Some(end)
                if end > open + 1
                    && rest[open + 1..end].bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') =>
            {
                parts.extend([&rest[..open], &rest[open + 1..end]]);
                (rest, from) = (&rest[end + 1..], 0);
            }
            _ => from = open + 1,
        }
    }
    parts.push(rest);
    parts
}

fn check(suite: Suite, disabled: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/generated/{}.out", suite.name));
    let answers = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
    crate::harness::check(suite.name, &Draw::script(suite), &answers, disabled);
}

#[test]
fn drawn_statements_are_answered_as_by_postgresql() {
    check(EXPRESSIONS, "");
}

#[test]
fn drawn_statements_need_no_optimizer() {
    check(EXPRESSIONS, "all");
}

#[test]
fn optimized_plans_return_what_postgresql_does() {
    check(PLANS, "");
}

#[test]
fn unoptimized_plans_return_the_same() {
    check(PLANS, "all");
}

#[test]
fn vectorized_scans_return_what_postgresql_does() {
    check(VECTORS, "");
}

#[test]
fn regular_expressions_match_as_in_postgresql() {
    check(PATTERNS, "");
}

/// `ask-postgres --drawn` runs this twice: before PostgreSQL is asked, and after.
#[test]
#[ignore = "helper: is a part of ask-postgres"]
fn other_statements() {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let is_chosen = |suite: &Suite| std::env::var("DRAWN_SUITE").is_ok_and(|name| name == suite.name);
    let suite = [PLANS, VECTORS, PATTERNS].into_iter().find(is_chosen).unwrap_or(EXPRESSIONS);
    let script = Draw::script(Suite {
        seed: number("DRAWN_SEED").unwrap_or(suite.seed),
        count: number("DRAWN_COUNT").map_or(suite.count, |count| count as usize),
        ..suite
    });
    let disabled = std::env::var("DRAWN_DISABLED_RULES").unwrap_or_default();
    let file = PathBuf::from(std::env::var_os("DRAWN_FILE").expect("DRAWN_FILE names the script"));
    match std::fs::read_to_string(file.with_extension("out")) {
        Ok(answers) => crate::harness::check(suite.name, &script, &answers, &disabled),
        Err(_) => std::fs::write(file, script).expect("is written"),
    }
}
