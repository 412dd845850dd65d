//! Statements for which the grammar has no place. A similar one is read, and its tree is completed.

use super::Reader;
use super::editor::Editor;
use crate::Script;
use crate::ast::{Ddl, ObjectKind, Statement};
use crate::error::Result;
use crate::token::significant;

fn first_ddl(script: &mut Script) -> Option<&mut Ddl> {
    match script.statements.first_mut()? {
        (Statement::Ddl(ddl), _) => Some(&mut **ddl),
        _ => None,
    }
}

/// Returns the qualifier of the name in `CREATE SCHEMA`.
fn database_of_new_schema(statement: &str) -> Option<String> {
    let tokens: Vec<_> = significant(statement).skip_while(|token| !token.is_any(&["schema"])).collect();
    let name = if tokens.get(2)?.is_any(&["not"]) { 4 } else { 1 };
    let qualifiers: Vec<String> = tokens
        .get(name..)?
        .chunks(2)
        .take_while(|pair| pair.get(1).is_some_and(|next| next.text == "."))
        .filter_map(|pair| pair[0].name().or_else(|| pair[0].string()))
        .collect();
    (!qualifiers.is_empty()).then(|| qualifiers.join("."))
}

impl Reader<'_, Script> {
    /// Reads a client's statement as the release did. Returns `first`, which is PostgreSQL's reading, if that fails too.
    pub(super) fn statement_as_release(
        &mut self,
        text: &str,
        start: usize,
        first: Result<Script>,
    ) -> Result<Script> {
        let was_refused = first.is_err();
        if was_refused && let Some(script) = self.completed(text, start) {
            return Ok(script);
        }
        let mut script = self.as_release(text, start, first)?;
        if was_refused && let Some(Ddl::CreateSchema { database, .. }) = first_ddl(&mut script) {
            *database = database_of_new_schema(text);
        }
        Ok(script)
    }

    fn completed(&mut self, text: &str, start: usize) -> Option<Script> {
        let words = Editor::new(text, self.dialect);
        if words.matches(0, "drop schema") {
            self.drop_list(text, start, &words, ObjectKind::Schema)
        } else if words.matches(0, "drop database") {
            self.drop_list(text, start, &words, ObjectKind::Database)
        } else if words.matches(0, "alter sequence") {
            self.sequence_without_options(text, start, &words)
        } else if words.matches(0, "prepare") {
            self.prepared_utility(text, start, &words)
        } else {
            None
        }
    }

    fn either_reading(&mut self, text: &str, start: usize) -> Option<Script> {
        let (first, is_final) = self.as_postgres(text, start);
        if is_final { first.ok() } else { self.statement_as_release(text, start, first).ok() }
    }

    /// Several databases, or schemas with their databases. The names are read as those of tables.
    fn drop_list(
        &mut self,
        text: &str,
        start: usize,
        words: &Editor<'_>,
        kind: ObjectKind,
    ) -> Option<Script> {
        let (keyword, mut text) = (words.tokens[1].range(), text.to_owned());
        text.replace_range(keyword.clone(), &format!("{:1$}", "TABLE", keyword.len()));
        let mut script = self.either_reading(&text, start)?;
        let Ddl::Drop(objects) = first_ddl(&mut script)? else { return None };
        objects.kind = kind;
        if kind == ObjectKind::Database {
            // `CASCADE` had no effect. In the tree, it would stand for `FORCE`.
            objects.cascade = false;
            if objects.names.iter().any(|name| !name.qualifiers.is_empty()) {
                return None;
            }
        }
        Some(script)
    }

    /// `ALTER SEQUENCE s`, which only requires the sequence to exist.
    fn sequence_without_options(&mut self, text: &str, start: usize, words: &Editor<'_>) -> Option<Script> {
        let name = if words.matches(2, "if exists") { 4 } else { 2 };
        let last = words.tokens.last().filter(|_| words.after_name(name) == words.len())?;
        let mut script = self.either_reading(&format!("{} CYCLE", &text[..last.range().end]), start)?;
        let Ddl::AlterSequence { options, .. } = first_ddl(&mut script)? else { return None };
        options.clear();
        Some(script)
    }

    /// Release 7e9e899 prepared any statement. A nested `PREPARE` or `EXECUTE` is refused, because that release could not run it.
    fn prepared_utility(&mut self, text: &str, start: usize, words: &Editor<'_>) -> Option<Script> {
        let body = words.find(2..words.len(), "as")? + 1;
        let is_indirect = words.matches(body, "prepare|exec|execute|explain|describe|desc")
            && words.find(body..words.len(), "prepare|exec|execute").is_some();
        let offset = words.tokens.get(body).filter(|_| !is_indirect)?.start;
        let mut inner = self.either_reading(&text[offset..], start + offset)?;

        let head = format!("{}SELECT", &text[..offset]);
        let first = self.as_postgres(&head, start).0;
        let mut script = if first.is_ok() { first } else { self.as_release(&head, start, first) }.ok()?;
        let (Statement::Prepare { statement, .. }, _) = script.statements.first_mut()? else { return None };
        **statement = inner.statements.pop()?.0;
        script.long_names.append(&mut inner.long_names);
        Some(script)
    }
}
