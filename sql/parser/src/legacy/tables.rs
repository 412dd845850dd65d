//! `CREATE TABLE`, `ALTER TABLE` and `CREATE INDEX`.

use super::editor::Editor;
use crate::token::Kind;
use std::ops::Range;

/// The first words of the options of a column.
const COLUMN_OPTIONS: &str = "check|collate|constraint|default|generated|not|null|primary|references|unique";

/// The first words of clauses about the physical layout of a table in other systems.
const LAYOUT_CLAUSES: &str = "backup|distkey|diststyle|order|row|sortkey|stored|tblproperties";

impl Editor<'_> {
    /// Translates the rest of `CREATE TABLE`, from the table's name on.
    pub(super) fn create_table(&mut self, name: usize) {
        let open = self.after_name(name);
        let open = self.skip(open, "on cluster _");
        if open == self.len() {
            self.insert_after(open - 1, "()");
        }
        if !self.matches(open, "(") {
            return;
        }
        self.items(self.inside(open)).into_iter().for_each(|element| self.table_element(element));

        let rest = self.after(open)..self.len();
        if self.matches(rest.start, "with (") {
            self.strings_to_names(rest.start + 1);
        }
        let end = self.find(rest.clone(), "on commit").unwrap_or(rest.end);
        // Ignoring a query, the location of existing data, or a constraint would make results wrong.
        let is_significant =
            self.find(rest.start..end, "select|values|with|location|partitioned|primary").is_some();
        if self.matches(rest.start, LAYOUT_CLAUSES) && !is_significant {
            self.remove(rest.start..end);
        }
    }

    /// Translates the rest of `ALTER TABLE`, from the table's name on.
    pub(super) fn alter_table(&mut self, name: usize) {
        let first = self.after_name(name);
        let first = self.skip(first, "on cluster _");
        for action in self.items(first..self.len()) {
            let (at, last) = (action.start, action.end.wrapping_sub(1));
            match &*self.word(at) {
                "add" => {
                    let mut element = at + 1 + usize::from(self.matches(at + 1, "column"));
                    if self.matches(element, "if not exists") {
                        element = self.skip(element + 3, "column");
                    }
                    self.string_to_name(element);
                    self.table_element(element..action.end);
                }
                "rename" | "owner" => {
                    if self.matches(at, "rename as") && last > at + 1 && !self.matches(at + 2, "to") {
                        self.replace(at + 1, "TO");
                    }
                    self.string_to_name(last);
                }
                "alter" | "drop" => {
                    self.string_to_name(at + 1);
                    if let Some(add) = self.find(action, "add generated as identity") {
                        self.insert_after(add + 1, "BY DEFAULT");
                    }
                }
                _ => {}
            }
        }
    }

    /// A column or a table constraint.
    fn table_element(&mut self, element: Range<usize>) {
        let kind = element.start + if self.matches(element.start, "constraint") { 2 } else { 0 };
        if self.matches(kind, "primary|foreign key") {
            self.key_columns(kind + 2);
        } else if self.matches(kind, "unique") {
            self.key_columns(kind + 1);
        } else {
            self.column_options(element.clone());
        }
        for at in self.outermost(element) {
            // The default match type could follow the actions.
            self.skip(at, "match simple");
            if self.matches(at, "references") {
                self.strings_to_names(self.after_name(at + 1));
            }
        }
    }

    /// `PRIMARY KEY name USING BTREE (a DESC)`. Only the names of the columns had an effect.
    fn key_columns(&mut self, mut open: usize) {
        if self.is_name(open) && self.matches(open + 1, "(|using") {
            open = self.skip(open, "_");
        }
        open = self.skip(open, "using btree|hash");
        if !self.matches(open, "(") {
            return;
        }
        self.strings_to_names(open);
        for at in self.items(self.inside(open)).into_iter().flat_map(|column| column.skip(1)) {
            if self.matches(at, "asc|desc|nulls|first|last") || self.word(at).ends_with("_ops") {
                self.replace(at, "");
            }
        }
        self.index_options(self.after(open));
    }

    /// `NOT NULL` and an identity overrode `NULL`, and the last of several defaults counted.
    fn column_options(&mut self, column: Range<usize>) {
        let mut starts = self.outermost(column.start + 2..column.end);
        starts.retain(|&at| {
            self.matches(at, COLUMN_OPTIONS) && self.follows_operand(at) && !self.follows(at, "default")
        });
        let is_required = starts.iter().any(|&at| self.matches(at, "not null"))
            || self.find(column.clone(), "as identity").is_some();
        let last_default = starts.iter().copied().rfind(|&at| self.matches(at, "default"));
        for (&start, &end) in starts.iter().zip(starts.iter().skip(1).chain([&column.end])) {
            let is_overridden = match &*self.word(start) {
                "null" => is_required && end == start + 1,
                "default" => Some(start) != last_default,
                _ => false,
            };
            if is_overridden {
                self.remove(start..end);
            }
        }
    }

    /// Translates the rest of `CREATE INDEX`, after these keywords.
    pub(super) fn create_index(&mut self, first: usize) {
        let Some(on) = self.find(first..self.len(), "on") else { return };
        let options = first + usize::from(self.matches(first, "concurrently"));
        if options + 1 < on && !self.matches(options + 1, ".|using") {
            self.skip(options, "async");
        }
        if self.follows(on, "using btree|hash") {
            self.remove(on - 2..on);
        }
        self.string_to_name(on + 1);
        if let Some(open) = self.find(on..self.len(), "(") {
            self.index_options(self.after(open));
        }
    }

    /// MySQL's options after the columns of an index.
    fn index_options(&mut self, mut at: usize) {
        loop {
            let start = at;
            at = self.skip(at, "using btree|hash");
            at = self
                .skip(at, if self.matches(at + 1, "=") { "algorithm|lock = _" } else { "algorithm|lock _" });
            if self.is(at + 1, Kind::String) {
                at = self.skip(at, "comment _");
            }
            if at == start {
                return;
            }
        }
    }
}
