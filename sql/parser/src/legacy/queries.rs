//! Queries, statements that change rows, and strings as names.

use super::editor::{Clause, Editor};
use crate::token::Kind;

/// The tokens that can follow an item of a select list.
const AFTER_OUTPUT: &str =
    ",|)|;|from|into|where|group|having|window|order|limit|offset|fetch|for|union|intersect|except|minus";

/// Keywords that a name follows, and never a string.
const BEFORE_NAME: &str = ".|close|collate|column|constraint|copy|database|deallocate|declare|exec|execute|exists|index|into|listen|notify|\
    over|prepare|references|release|rename|savepoint|sequence|table|truncate|unlisten|view|window";

/// Table hints that ask for locks or skip locked rows. The release ignored them.
const LOCKING_HINTS: &str =
    "holdlock|nowait|readpast|repeatableread|serializable|tablock|tablockx|updlock|xlock";

impl Editor<'_> {
    pub(super) fn translate_queries(&mut self) {
        for at in 0..self.len() {
            if let Some(ty) = self.type_of_array_constant(at) {
                let ty = self.cut(ty..at);
                self.replace(at, format!("CAST({} AS {ty})", self.text(at)));
            } else if self.is(at, Kind::String) && self.is_string_a_name(at) {
                self.string_to_name(at);
            } else if !self.follows(at, ".") {
                self.query_part(at);
            }
        }
        if self.matches(0, "delete") && self.follows(self.len(), "limit all") {
            self.remove(self.len() - 2..self.len());
        }
        if self.matches(0, "merge") && self.find(0..self.len(), "when").is_none() {
            self.insert_after(self.len() - 1, "WHEN MATCHED THEN DO NOTHING");
        }
        self.update_from_before_set();
    }

    /// Returns the first token of the type in `int[] '{1}'`. After a cast, the string is an alias.
    fn type_of_array_constant(&self, string: usize) -> Option<usize> {
        if !self.is(string, Kind::String) || !self.follows(string, "_ [ ]") {
            return None;
        }
        let mut first = string - 3;
        if self.follows(first, "double|character") {
            first -= 1;
        }
        (self.is(first, Kind::Word)
            && !self.matches(first, "array")
            && !self.follows(first, ":|.|with|without|time"))
        .then_some(first)
    }

    fn query_part(&mut self, at: usize) {
        match (&*self.word(at), self.clause(at)) {
            ("minus", _) if self.follows_operand(at) && self.begins_query(at + 1) => {
                self.replace(at, "EXCEPT")
            }
            ("*", Clause::Outputs) if self.follows(at, "select|distinct|all|returning|,") => {
                self.star_alias(at + 1)
            }
            ("values", _) => self.row_keywords(at + 1),
            ("value", Clause::Other) if self.matches(0, "insert") && self.follows(at, ")") => {
                self.replace(at, "VALUES");
            }
            ("value", Clause::Tables)
                if self.follows(at, "(")
                    && self.matches(at + 1, "(")
                    && self.matches(self.after(at + 1), ",|)") =>
            {
                self.replace(at, "VALUES");
            }
            // Neither a subquery nor a function has children.
            ("only", Clause::Tables)
                if self.matches(at + 1, "(") && self.begins_query(at + 1)
                    || self.is_name(at + 1) && self.matches(self.after_name(at + 1), "(") =>
            {
                self.replace(at, "");
            }
            ("conflict", _) if self.follows(at, "on") => self.strings_to_names(at + 1),
            ("fetch", clause) if clause != Clause::Other => self.fetch_first(at),
            ("with", Clause::Tables) if self.matches(at + 1, "(") => self.table_hints(at),
            ("global", Clause::Tables | Clause::JoinCondition)
                if self.matches(at + 1, "join|inner|left|right|full|cross|natural")
                    && self.follows_operand(at)
                    && !self.begins_table(at - 1) =>
            {
                self.replace(at, "");
            }
            ("using", Clause::Tables) if self.matches(at + 1, "( _ .|,") => {
                self.items(self.inside(at + 1)).into_iter().for_each(|column| self.unqualify(column.start));
            }
            ("of", _) if self.follows(at, "update|share") => self.unqualify(at + 1),
            ("insert", _) if at == 0 || self.matches(at + 1, "into") => self.insert_target(at + 1),
            ("merge", _) if at == 0 && !self.matches(1, "into") => self.insert_after(at, "INTO"),
            ("(", _) => self.column_list(at),
            _ => {}
        }
    }

    /// Whether the right operand of a set operation begins here.
    fn begins_query(&self, at: usize) -> bool {
        let mut at = at + usize::from(self.matches(at, "all|distinct"));
        while self.text(at) == "(" {
            at += 1;
        }
        self.matches(at, "select|values|with")
    }

    fn ends_output(&self, at: usize) -> bool {
        at == self.len() || self.matches(at, AFTER_OUTPUT)
    }

    fn is_string_a_name(&self, at: usize) -> bool {
        let before = at.wrapping_sub(1);
        let is_alias = || {
            match self.text(before) {
            // Constants on separate lines are one constant.
            _ if self.is(before, Kind::String) => !self.space_before(at).contains(['\n', '\r']),
            // `numeric(5, 2) '1'` is a constant.
            ")" => self.partner(before).is_some_and(|open| {
                !self.follows(open, "numeric|decimal|dec|float|bit|varbit|varchar|varying|char|character|bpchar|time|timetz|timestamp|\
                    timestamptz|interval|geometry|geography")
                    || self.follows(open, ": _")
            }),
            // After any other name, only the binder knows whether it is a type.
            _ if self.is_name(before) => self.matches(before, "null|true|false|end") || self.follows(before, ":"),
            _ => true,
        }
        };
        match self.clause(at) {
            _ if self.follows(at, "uescape") => false,
            Clause::Tables => true,
            Clause::Outputs if self.follows(at, "as") => true,
            Clause::Outputs if self.ends_output(at + 1) && self.follows_operand(at) && is_alias() => true,
            Clause::Assignments if self.follows(at, "set|,") => true,
            _ => {
                self.follows(at, BEFORE_NAME)
                    || self.follows(at, "with|recursive|,")
                        && (self.matches(at + 1, "as (") || self.matches(at + 1, "("))
            }
        }
    }

    /// `SELECT * AS x`. The alias had no effect.
    fn star_alias(&mut self, at: usize) {
        let name = at + usize::from(self.matches(at, "as"));
        if self.is_name(name) && !self.ends_output(name) && self.ends_output(name + 1) {
            self.remove(at..name + 1);
        }
    }

    /// `VALUES ROW(1), ROW(2)`.
    fn row_keywords(&mut self, mut at: usize) {
        while self.matches(at, "(") || self.matches(at, "row (") {
            at = self.skip(at, "row");
            at = self.after(at);
            if !self.matches(at, ",") {
                return;
            }
            at += 1;
        }
    }

    /// In `FETCH FIRST n ROWS ONLY`, each keyword after the first was optional.
    fn fetch_first(&mut self, fetch: usize) {
        let count = fetch + 1 + usize::from(self.matches(fetch + 1, "first|next"));
        let rows = if self.matches(count, "row|rows") { count } else { self.after(count) };
        let only = rows + usize::from(self.matches(rows, "row|rows"));
        let end = only + usize::from(self.matches(only, "only"));
        if end != self.len() && !self.matches(end, ")|;|for|offset") {
            return;
        }
        for (is_missing, next, word) in
            [(count == fetch + 1, count, "FIRST"), (only == rows, rows, "ROWS"), (end == only, only, "ONLY")]
        {
            if is_missing {
                self.insert_after(next - 1, word);
            }
        }
    }

    /// `FROM t WITH (NOLOCK)`.
    fn table_hints(&mut self, with: usize) {
        let hints = self.inside(with + 1);
        // A comparison is a mistyped `WHERE`.
        let compares = |at: usize| self.text(at).starts_with(['=', '<', '>']) && !self.follows(at, "index");
        if self.is_stored
            || self.find(hints.clone(), LOCKING_HINTS).is_none() && !hints.into_iter().any(compares)
        {
            self.remove(with..self.after(with + 1));
        }
    }

    pub(super) fn unqualify(&mut self, name: usize) {
        self.remove(name..self.after_name(name) - 1);
    }

    /// `INSERT INTO TABLE t`, and an alias without `AS`.
    fn insert_target(&mut self, at: usize) {
        const AFTER_TARGET: &str = "as|default|overriding|select|table|value|values|with";
        let mut name = at + usize::from(self.matches(at, "into"));
        for keyword in ["local", "table"] {
            if self.is_name(name + 1)
                && (self.matches(name + 1, "table") || !self.matches(name + 1, AFTER_TARGET))
            {
                name = self.skip(name, keyword);
            }
        }
        let mut next = self.after_name(name);
        if self.is_name(next) && !self.matches(next, AFTER_TARGET) {
            self.insert_before(next, "AS");
            next += 1;
        }
        self.strings_to_names(next);
    }

    /// Turns the strings in a parenthesized list into names.
    pub(super) fn strings_to_names(&mut self, open: usize) {
        if self.matches(open, "(") && !self.begins_query(open) {
            self.items(self.inside(open)).into_iter().for_each(|item| self.string_to_name(item.start));
        }
    }

    /// The column names of an alias or a CTE could be strings, and could have types, which had no effect.
    fn column_list(&mut self, open: usize) {
        let name = open.wrapping_sub(1);
        if !self.is_name(name) || self.matches(name, "as|with|using|on|repeatable") || self.begins_query(open)
        {
            return;
        }
        let source_end = name.wrapping_sub(usize::from(self.follows(name, "as")));
        let is_cte = self.follows(name, "with|recursive|,")
            && ["as materialized|not", "as ( select|values|with|insert|update|delete|("]
                .iter()
                .any(|body| self.matches(self.after(open), body));
        let is_alias = self.clause(open) == Clause::Tables
            && !self.begins_table(open)
            && self.follows_operand(source_end)
            && !self.follows(name, "tablesample");
        if !is_alias && !is_cte {
            return;
        }

        self.strings_to_names(open);
        // After a function, the types are a valid column definition list. The release stored them in upper case, and no other does.
        let is_function = is_alias
            && (self.follows(source_end, "ordinality")
                || self.partner(source_end - 1).is_some_and(|arguments| {
                    !self.begins_table(arguments) || self.follows(arguments, "rows from")
                }));
        for column in self.items(self.inside(open)) {
            let ty = column.start + 1;
            let is_upper_case = self.is(ty, Kind::Word) && !self.text(ty).contains(char::is_lowercase);
            if (!is_function || self.is_stored && is_upper_case) && self.is_name(ty) {
                self.remove(ty..column.end);
            }
        }
    }

    /// `UPDATE t FROM u SET …`.
    fn update_from_before_set(&mut self) {
        let Some(update) = self.find(0..self.len(), "update") else { return };
        let Some(set) = self.find(update..self.len(), "set") else { return };
        if let Some(from) =
            self.find(update..set, "from").filter(|_| self.clause(update + 1) == Clause::Tables)
        {
            let end = self.find(set..self.len(), "where|returning").unwrap_or(self.len());
            let tables = self.cut(from..set);
            self.insert_after(end - 1, &tables);
        }
    }
}
