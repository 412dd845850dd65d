//! Statements other than queries, by their first words.

use super::editor::Editor;
use crate::token::Kind;

impl Editor<'_> {
    pub(super) fn translate_command(&mut self) {
        match &*self.word(0) {
            "create" => self.create(),
            "alter" => self.alter(),
            "drop" => self.drop_objects(),
            "truncate" => {
                let first = self.skip(1 + usize::from(self.matches(1, "table")), "if exists");
                self.names(first);
                self.skip(self.len().wrapping_sub(3), "on cluster _");
            }
            "comment" => {
                self.skip(1, "if exists");
                if self.follows(self.len(), "is _") && !self.follows(self.len(), "null") {
                    self.name_to_string(self.len() - 1);
                }
            }
            "begin" | "start" | "commit" | "end" | "rollback" | "abort" => self.transaction(),
            "set" => self.set(),
            "show" if self.matches(1, "session _") && !self.matches(2, "authorization") => {
                self.replace(1, "")
            }
            "exec" | "execute" => self.execute(),
            "notify" if self.matches(2, ",") => self.name_to_string(3),
            "analyze" => {
                let name = self.skip(1, "table");
                let clauses = self.find(name + 1..self.len(), "cache|compute|for|noscan|partition");
                self.remove(clauses.unwrap_or(self.len())..self.len());
            }
            "vacuum" => self.vacuum(),
            "explain" | "describe" | "desc" => self.explain(),
            "copy" if !self.matches(1, "(") => self.strings_to_names(self.after_name(1)),
            "grant" | "revoke" => self.grantees(),
            _ => {}
        }
    }

    /// Turns the strings in a list of objects into names.
    fn names(&mut self, first: usize) {
        self.items(first..self.len()).into_iter().for_each(|name| self.string_to_name(name.start));
    }

    fn create(&mut self) {
        // Neither form replaced a materialized view or a schema.
        let mut at = self.skip(1, "or alter");
        if self.matches(at, "or replace") {
            at = if self.matches(at + 2, "materialized|schema") {
                self.skip(at, "or replace")
            } else {
                at + 2
            };
        }
        at = self.skip(at, "multiset");
        if self.matches(at, "global|local temp|temporary") {
            at += 1;
        }
        for modifier in ["global|local", "transient"] {
            at = self.skip(at, modifier);
        }
        at += usize::from(self.matches(at, "temp|temporary|unlogged"));
        for modifier in ["algorithm = _", "sql security definer"] {
            at = self.skip(at, modifier);
        }
        at += usize::from(self.matches(at, "materialized|unique"));

        let name = at + if self.matches(at + 1, "if not exists") { 4 } else { 1 };
        match &*self.word(at) {
            "table" => self.create_table(name),
            "index" => self.create_index(at + 1),
            "view" => self.create_view(at, name),
            "database" => self.database_options(name + 1),
            "schema" => {
                self.unqualify(name);
                self.string_to_name(name);
            }
            "type" => {
                self.string_to_name(name);
                let open = self.after_name(name) + 2;
                if self.follows(open, "as enum") {
                    self.items(self.inside(open))
                        .into_iter()
                        .for_each(|label| self.name_to_string(label.start));
                }
            }
            "role" | "user" => {
                self.remove(at + 1..name);
                self.role(name);
            }
            _ => {}
        }
    }

    fn create_view(&mut self, keyword: usize, name: usize) {
        let mut at = self.after_name(name);
        if self.matches(at, "if not exists") {
            at = self.skip(at, "if not exists");
            self.insert_after(keyword, "IF NOT EXISTS");
        }
        at = self.skip(at, "copy grants");
        at = self.skip(at, "( )");
        if self.matches(at, "(") {
            self.strings_to_names(at);
            at = self.skip(self.after(at), "copy grants");
        }
        if self.matches(at, "cluster by (") {
            self.remove(at..self.after(at + 2));
        }
        if !self.follows(keyword, "materialized") {
            self.skip(self.len().wrapping_sub(2), "with data");
        }
    }

    /// MySQL's options, where they describe what every database has: UTF-8, sorted bytewise.
    fn database_options(&mut self, mut at: usize) {
        loop {
            let option = at + usize::from(self.matches(at, "default"));
            let is_collation = self.matches(option, "collate");
            let sign = option + if self.matches(option, "character set") { 2 } else { 1 };
            if !is_collation && !self.follows(sign, "charset") && !self.follows(sign, "character set") {
                return;
            }
            let value = sign + usize::from(self.matches(sign, "="));
            let name = self.text(value).trim_matches(['\'', '"']).to_ascii_lowercase();
            if !name.starts_with("utf8") || is_collation && !name.ends_with("_bin") {
                return;
            }
            self.remove(at..value + 1);
            at = value + 1;
        }
    }

    fn role(&mut self, name: usize) {
        self.string_to_name(name);
        if let Some(password) = self.find(name + 1..self.len(), "password")
            && self.is(password + 1, Kind::QuotedName)
        {
            self.name_to_string(password + 1);
        }
    }

    fn alter(&mut self) {
        let mut name = if self.matches(2, "if exists") { 4 } else { 2 };
        match &*self.word(1) {
            "table" => {
                name += usize::from(self.matches(name, "only"));
                return self.alter_table(name);
            }
            "schema" => {
                self.remove(2..name);
                self.string_to_name(name);
            }
            "role" | "user" => self.role(name),
            "type" => {
                let action = self.after_name(name);
                if self.matches(action, "add|rename value") {
                    let label = action + if self.matches(action + 2, "if not exists") { 5 } else { 2 };
                    self.name_to_string(label);
                    self.name_to_string(label + 2);
                    return;
                }
            }
            _ => {}
        }
        if self.follows(self.len(), "rename|owner to _") {
            self.string_to_name(self.len() - 1);
        }
    }

    fn drop_objects(&mut self) {
        let kind = 1 + usize::from(self.matches(1, "materialized"));
        let first = kind + if self.matches(kind + 1, "if exists") { 3 } else { 1 };
        self.names(first);

        let last = self.len() - 1;
        if last > first
            && self.matches(last, "purge")
            && !self.follows(last, ",|.|concurrently|on|using|by|for")
        {
            self.replace(last, "");
        }
    }

    fn transaction(&mut self) {
        if self.matches(1, "tran") {
            self.replace(1, "TRANSACTION");
        }
        if let Some(chain) = self.find(0..self.len(), "and no chain to") {
            self.remove(chain..chain + 3);
        }
        if self.follows(self.len(), "to _") {
            self.string_to_name(self.len() - 1);
        }
        self.snapshot_isolation();
    }

    fn snapshot_isolation(&mut self) {
        if let Some(at) = self.find(0..self.len(), "isolation level snapshot") {
            self.replace(at + 2, "REPEATABLE READ");
        }
    }

    fn set(&mut self) {
        let name = 1 + usize::from(self.matches(1, "session|local"));
        if self.matches(name, "transaction") {
            self.remove(1..name);
        }
        if self.matches(name, "characteristics as") {
            self.remove(1..name);
            self.insert_before(name, "SESSION");
        }
        if self.matches(name, "time zone to|=") {
            self.replace(name + 2, "");
        }
        self.snapshot_isolation();

        // A qualified name or arithmetic as the value was its text.
        let value = self.after_name(name) + 1;
        let is_operand = |at: usize| self.is(at, Kind::Word) || self.is(at, Kind::Number);
        if self.follows(value, "to|=")
            && value + 1 < self.len()
            && (value..self.len()).step_by(2).all(is_operand)
            && (value + 1..self.len()).step_by(2).all(|at| self.matches(at, ".|+|-|*|/|% _"))
        {
            let parts: Vec<&str> = (value..self.len()).map(|at| self.text(at)).collect();
            let text = parts.join(" ").replace(" . ", ".");
            self.remove(value..self.len());
            self.replace(value, format!("'{text}'"));
        }
    }

    /// `EXEC p 1, 2`.
    fn execute(&mut self) {
        if self.matches(0, "exec") {
            self.replace(0, "EXECUTE");
        }
        self.unqualify(1);
        let arguments = self.after_name(1);
        if arguments < self.len() && !self.matches(arguments, "(|using") {
            self.insert_before(arguments, "(");
            self.insert_after(self.len() - 1, ")");
        }
    }

    /// Options could stand anywhere. Only `ANALYZE` had an effect.
    fn vacuum(&mut self) {
        let is_analyzed = (1..self.len()).any(|at| self.matches(at, "analyze"));
        self.replace(0, if is_analyzed { "VACUUM ANALYZE" } else { "VACUUM" });
        for at in self.outermost(1..self.len()) {
            if self.matches(at, "(") {
                self.remove(at..self.after(at));
            }
            for option in
                ["analyze|boost|freeze|full|recluster|reindex|verbose", "sort|delete only", "to _ percent"]
            {
                self.skip(at, option);
            }
        }
    }

    fn explain(&mut self) {
        if !self.matches(0, "explain") {
            self.replace(0, "EXPLAIN");
        }
        let mut at = 1;
        while self.matches(at, "analyze|verbose") {
            at += 1;
        }
        for option in ["query plan", "estimate", "format text", "format = text"] {
            at = self.skip(at, option);
        }
    }

    /// `TO ROLE a, USER b`.
    fn grantees(&mut self) {
        let Some(keyword) = self.find(0..self.len(), "to|from") else { return };
        for grantee in self.items(keyword + 1..self.len()) {
            let mut name = grantee.start;
            if self.is_name(name + 1) && !self.matches(name + 1, "with|granted|cascade|restrict") {
                name = self.skip(name, "role|user");
            }
            self.string_to_name(name);
        }
    }
}
