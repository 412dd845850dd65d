//! Prints expressions and queries, as the catalog stores them and as `pg_get_viewdef` shows them.

mod expr;
mod graph;
mod query;

use crate::ast::{Ident, QualifiedName, TypeName};
use std::fmt::{Display, Formatter, Result};

/// Items with commas between them, and with text around them unless there are none.
struct List<'a, T> {
    before: &'a str,
    items: &'a [T],
    after: &'a str,
}

fn list<T>(items: &[T]) -> List<'_, T> {
    clause("", items, "")
}

fn clause<'a, T>(before: &'a str, items: &'a [T], after: &'a str) -> List<'a, T> {
    List { before, items, after }
}

impl<T: Display> Display for List<'_, T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        for (number, item) in self.items.iter().enumerate() {
            write!(f, "{}{item}", if number == 0 { self.before } else { ", " })?;
        }
        f.write_str(when(!self.items.is_empty(), self.after))
    }
}

fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

fn string(f: &mut Formatter<'_>, text: &str) -> Result {
    write!(f, "'{}'", text.replace('\'', "''"))
}

impl Display for Ident {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if self.is_quoted {
            write!(f, "\"{}\"", self.name.replace('"', "\"\""))
        } else {
            f.write_str(&self.name)
        }
    }
}

impl Display for QualifiedName {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        self.qualifiers.iter().try_for_each(|qualifier| write!(f, "{qualifier}."))?;
        self.last.fmt(f)
    }
}

impl Display for TypeName {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let label = self.label.iter().map(|label| format!("'{}'", label.replace('\'', "''")));
        let modifiers = label.chain(self.modifiers.iter().map(i64::to_string)).collect::<Vec<_>>().join(",");
        let modifiers = if modifiers.is_empty() { modifiers } else { format!("({modifiers})") };
        match self.keyword().and_then(|keywords| keywords.split_once(" with")) {
            Some((name, zone)) => write!(f, "{name}{modifiers} with{zone}")?,
            None if let Some(fields) = &self.interval_fields => write!(f, "interval {fields}{modifiers}")?,
            None => write!(f, "{}{modifiers}", self.name)?,
        }
        f.write_str(when(self.is_array, "[]"))
    }
}
