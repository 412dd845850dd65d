//! The parser's tests. The answers of whole statements are compared with PostgreSQL's in `sql/tests/scripts`.

mod bulk_insert;
mod fuzz;
mod legacy;
mod limits;
mod plpgsql;
mod precedence;
mod stored;
mod syntax;

use trandb_sql_parser::ast::{Expr, Query, QueryBody, SelectItem, Statement};
use trandb_sql_parser::{ParseError, STACK_BYTES, script};

/// Parses one statement. An unsupported one is an error.
fn statement(text: &str) -> Result<Statement, ParseError> {
    match script(text, &|_| false)?.statements.pop().expect("the text has a statement").0 {
        Statement::Unsupported(error) => Err(*error),
        other => Ok(other),
    }
}

fn query(text: &str) -> Query {
    match statement(text) {
        Ok(Statement::Query(query)) => *query,
        other => panic!("{text}: {other:?}"),
    }
}

fn expression(text: &str) -> Expr {
    let QueryBody::Select(mut select) = query(&format!("SELECT {text} AS e")).body else { panic!("{text}") };
    let Some(SelectItem::Expr { expr, .. }) = select.items.pop() else { panic!("{text}") };
    expr
}

/// Describes a tree without its parentheses, positions and optional quotes.
fn shape(tree: &impl std::fmt::Debug) -> String {
    let text = format!("{tree:?}").replace("is_quoted: true", "is_quoted: false");
    let (mut shape, mut rest, mut are_dropped) = (String::new(), &*text, Vec::new());
    while let Some(next) = rest.chars().next() {
        if let Some(inner) = rest.strip_prefix("Paren(") {
            are_dropped.push(true);
            rest = inner;
            continue;
        }
        if rest.starts_with("Span {") {
            rest = rest.split_once('}').expect("a span ends").1;
            continue;
        }
        if next == '"' {
            // The parentheses in a string need not be balanced.
            let mut is_escaped = false;
            let is_end = |(_, next): &(usize, char)| {
                let is_end = *next == '"' && !is_escaped;
                is_escaped = *next == '\\' && !is_escaped;
                is_end
            };
            let (string, after) =
                rest.split_at(rest.char_indices().skip(1).find(is_end).expect("a string ends").0 + 1);
            shape.push_str(string);
            rest = after;
            continue;
        }
        rest = &rest[next.len_utf8()..];
        if next == '(' {
            are_dropped.push(false);
        }
        if next != ')' || are_dropped.pop() != Some(true) {
            shape.push(next);
        }
    }
    shape
}

#[expect(clippy::disallowed_methods, reason = "only a new thread can have a larger stack")]
fn with_large_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(test).expect("a thread starts");
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

/// A seeded generator (xorshift).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) as usize % bound
    }

    fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }
}
