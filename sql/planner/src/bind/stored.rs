//! Queries and expressions that the catalog stores as text: views, defaults, checks.
//!
//! A stored text has the same meaning in every session, and after every later schema change:
//!
//! | part | stored form |
//! |---|---|
//! | relation, type, collation | with its schema |
//! | sequence | its OID |
//! | user-defined function | its OID (`function_ids.rs`); below cluster version 8, with its schema |
//! | built-in function | without a schema, or with `pg_catalog` |
//! | `*` | the list of columns |
//! | output column | with an alias, if its name differs between releases (`column_name.rs`) |
//! | `timestamptz` literal | with its offset |

pub mod function_ids;
mod mentions;

pub(super) use mentions::Record;

use super::from::table_fields;
use super::references::ColumnId;
use super::{Binder, Field, Scope, settle};
use mentions::{Mentioned, Reader};
use std::ops::Range;
use trandb_sql_catalog::definitions::{Catalog, Name, ObjectId, Routine, Table};
use trandb_sql_expr::functions::collation::collation_name;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::functions::{CastKind, Environment};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Span};
use trandb_sql_types::parse::token::significant;
use trandb_sql_types::parse::{stored_expression, stored_query};

/// A part of a text, and its replacement.
pub(super) type Edit = (Span, String);

/// The text of a view's query for the catalog, and the objects that it names. Its columns may have been given other names.
///
/// # Errors
/// Errors in the query.
pub fn kept_query(
    query: &ast::Query,
    view: &str,
    columns: Vec<String>,
    environment: &Environment,
) -> Result<(String, Vec<ObjectId>)> {
    if query.with.iter().flat_map(|with| &with.ctes).any(|cte| matches!(cte.body, ast::CteBody::Dml(_))) {
        return Err(SqlError::new(
            state::FEATURE_NOT_SUPPORTED,
            "views must not contain data-modifying statements in WITH",
        ));
    }
    let (mut kept, named) = Stored::Query.normalize(&query.to_string(), true, environment)?;
    if !columns.is_empty() {
        let columns: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
        kept = format!("SELECT * FROM ({kept}) AS {} ({})", quote_name(view), columns.join(", "));
    }
    Ok((kept, named))
}

/// The text of a default for the catalog.
///
/// # Errors
/// Errors in the expression.
pub fn kept_default(expr: &ast::Expr, ty: Type, environment: &Environment) -> Result<String> {
    let text = expr.to_string();
    Stored::Default(ty)
        .define(&text, environment)
        .or_else(|_| Stored::Default(Type::Unknown).define(&text, environment))
}

/// The kinds of stored definitions.
#[derive(Debug, Clone, Copy)]
pub enum Stored<'a> {
    /// The query of a view.
    Query,
    /// A check of this table.
    OfRow(&'a Table),
    /// A generated column or an index expression of this table, and its type.
    Generated(&'a Table, Type),
    /// The default of a column of this type.
    Default(Type),
    /// The condition of a trigger of this table, on its rows `old` and `new`.
    Trigger(&'a Table),
    /// The SQL-standard body of this function.
    Body(&'a Routine),
}

impl<'s> Stored<'s> {
    /// The same kind, for another version of its table.
    pub fn on_table(self, table: &'s Table) -> Self {
        match self {
            Self::OfRow(_) => Self::OfRow(table),
            Self::Generated(_, ty) => Self::Generated(table, ty),
            Self::Trigger(_) => Self::Trigger(table),
            other => other,
        }
    }

    /// Resolves the names of a new definition as those of a statement, and returns its stored form.
    ///
    /// # Errors
    /// Name and type errors.
    pub fn define(self, text: &str, environment: &Environment) -> Result<String> {
        Ok(self.normalize(text, true, environment)?.0)
    }

    /// Expands `*` in a stored definition, and writes a whole row as `t.*`, so that no new column can change them. Its literals stay:
    /// indexes were built from them.
    pub fn explicit(self, text: &str, environment: &Environment) -> Result<String> {
        Ok(self.normalize(text, false, environment)?.0)
    }

    /// Gives the whole row of a table its new name.
    pub fn with_row_renamed(self, text: &str, (old, new): (&str, &str), environment: &Environment) -> String {
        let text = self.explicit(text, environment).unwrap_or_else(|_| text.to_owned());
        edited(&text, whole_row_edits(&text, old, new))
    }

    /// Returns the stored form of a text, and the objects that it names.
    fn normalize(
        self,
        text: &str,
        is_new: bool,
        environment: &Environment,
    ) -> Result<(String, Vec<ObjectId>)> {
        let read = |text: &str| {
            self.read(text, is_new, environment).map(|binder| binder.record.take().unwrap_or_default())
        };
        let mut text = text.to_owned();
        let mut record = read(&text)?;
        // One alias can change the stored name of an enclosing item.
        while !record.aliases.is_empty() {
            for (end, alias) in record.aliases.iter().rev() {
                text.insert_str(*end as usize, &format!(" AS {}", quote_name(alias)));
            }
            record = read(&text)?;
        }
        if !record.expansions.is_empty() {
            let expanded = record
                .expansions
                .iter()
                .fold(text.clone(), |text, (star, fields)| text.replace(star, fields));
            if let Ok(of_expanded) = read(&expanded) {
                (text, record) = (expanded, of_expanded);
            }
        }

        let write = |expands_stars: bool| {
            let mut edits = record.edits(|mention| match &mention.what {
                Mentioned::Columns(_) if !expands_stars => None,
                // The parentheses keep a select list from expanding it.
                Mentioned::WholeRow(table) if !is_new => Some(format!("({}.*)", quote_name(table))),
                _ => mention.name(Reader::Catalog, environment),
            });
            edits.extend(record.references.label_edits());
            edits.extend(record.absolute_times().filter(|_| is_new));
            edited(&text, edits)
        };
        // `*` stays if its columns have no unique names.
        let stored =
            Some(write(true)).filter(|stored| !record.has_star() || is_valid(stored, self, environment));
        Ok((stored.unwrap_or_else(|| write(false)), record.named(&environment.catalog)))
    }

    /// A definition as it was written, with the names that the session needs. If it does not bind, it stays as it is.
    pub(super) fn shown(self, text: &str, environment: &Environment) -> String {
        let Ok(record) = self.record(text, environment) else {
            return function_ids::with_names(text, &environment.catalog);
        };
        let write = |reader_of_functions: Reader| {
            let reader = |what: &Mentioned| {
                if let Mentioned::Function { .. } = what { reader_of_functions } else { Reader::Session }
            };
            edited(text, record.edits(|mention| mention.name(reader(&mention.what), environment)))
        };
        let has_same_objects = |shown: &String| {
            let read = self.read(shown, true, environment).ok().and_then(|binder| binder.record.take());
            read.is_some_and(|read| read.named(&environment.catalog) == record.named(&environment.catalog))
        };
        // Without casts, a name may lead to another overload. The OID then stays, so that restoring a dump fails instead.
        let with_ids = write(Reader::Catalog);
        [write(Reader::Session), function_ids::with_names(&with_ids, &environment.catalog)]
            .into_iter()
            .find(has_same_objects)
            .unwrap_or(with_ids)
    }

    /// Returns a text that has the definition's meaning as part of a statement, where a user's overload could hide a built-in function.
    pub fn for_statement(self, text: &str, environment: &Environment) -> String {
        self.rewritten(text, environment, |mention| match &mention.what {
            Mentioned::BuiltIn { name, .. } => {
                let overloads = environment
                    .catalog
                    .routines(&Name { schema: None, name: name.clone() }, &environment.path);
                (!overloads.is_empty()).then(|| format!("pg_catalog.{}", quote_name(name)))
            }
            Mentioned::Relation => mention.name(Reader::Catalog, environment),
            _ => None,
        })
    }

    /// Returns the definition with the OID of each user-defined function that it calls, or names in a literal.
    pub fn with_function_ids(self, text: &str, environment: &Environment) -> String {
        if !function_ids::has_qualified_call(text) && !text.contains('\'') {
            return text.to_owned();
        }
        self.rewritten(text, environment, |mention| match &mention.what {
            Mentioned::Function { name, .. } => Some(function_ids::name_with_id(mention.id, name)),
            Mentioned::FunctionValue { ty, has_id: false } => {
                Some(function_ids::literal_with_id(mention.id, *ty, text.get(mention.span.range().end..)?))
            }
            Mentioned::BuiltIn { .. } => mention.name(Reader::Catalog, environment),
            _ => None,
        })
    }

    /// Replaces the mentions for which `name` returns a text. Returns the text unchanged if it does not bind.
    fn rewritten(
        self,
        text: &str,
        environment: &Environment,
        name: impl Fn(&mentions::Mention) -> Option<String>,
    ) -> String {
        edited(text, self.record(text, environment).map(|record| record.edits(name)).unwrap_or_default())
    }

    /// Returns the column references of a definition, in order. None if it does not bind.
    pub fn columns(self, text: &str, environment: &Environment) -> Option<Vec<(usize, Option<ColumnId>)>> {
        Some(self.record(text, environment).ok()?.references.columns)
    }

    /// Returns the names, literals and column references of a stored definition.
    pub(super) fn record(self, text: &str, environment: &Environment) -> Result<Record> {
        Ok(self.read(text, false, environment)?.record.take().unwrap_or_default())
    }

    /// Returns a binder that has bound and recorded a text.
    pub(super) fn read<'a>(
        self,
        text: &str,
        is_new: bool,
        environment: &'a Environment,
    ) -> Result<Binder<'a>> {
        let mut binder = match self {
            Self::Body(_) => Binder::new(environment, Vec::new()),
            _ => Binder::stored(environment),
        };
        binder.record.replace(Some(Record::new(is_new)));
        let (fields, ty): (Vec<Field>, _) = match self {
            Self::Body(routine) => return binder.read_body(text, routine, is_new).map(|()| binder),
            Self::Query => {
                settle(binder.query(&stored_query(text)?, None)?);
                return Ok(binder);
            }
            Self::OfRow(table) => (table_fields(table, &table.name), Type::Unknown),
            Self::Generated(table, ty) => (table_fields(table, &table.name), ty),
            Self::Default(ty) => (Vec::new(), ty),
            Self::Trigger(table) => {
                (["old", "new"].map(|row| table_fields(table, row)).concat(), Type::Unknown)
            }
        };
        let expr = binder.expr(&stored_expression(text)?, &Scope { fields, ..Scope::default() })?;
        if ty != Type::Unknown {
            binder.coerce(expr, ty, Modifier::NONE, CastKind::Assignment)?;
        }
        Ok(binder)
    }
}

/// Whether a stored definition binds.
pub fn is_valid(text: &str, kind: Stored<'_>, environment: &Environment) -> bool {
    kind.read(text, false, environment).is_ok()
}

/// Rewrites a stored definition to use the schema-qualified type and relation names of `later`. Returns the text unchanged if it does
/// not bind.
pub fn with_new_names(text: &str, kind: Stored<'_>, environment: &Environment, later: &Catalog) -> String {
    // A query follows a renamed relation in `ddl::dependent_views`, because it may need an alias.
    let is_left = |id: ObjectId| {
        let [old, new] = [&*environment.catalog, later].map(|catalog| catalog.object(id)?.qualified_name());
        matches!(kind, Stored::Query | Stored::Body(_)) && old != new && later.user_type(id).is_none()
    };
    kind.rewritten(text, environment, |mention| match mention.what {
        Mentioned::Type if !later.type_definer(mention.id).is_some_and(is_left) => {
            mentions::declared_type_name(mention.id, later, &[])
        }
        Mentioned::Function { has_id: false, .. } => mentions::function_name(mention.id, later, &[]),
        Mentioned::Collation => collation_name(mention.id, later, &[]),
        Mentioned::Relation if !is_left(mention.id) => relation_name(mention.id, later, &[]),
        Mentioned::Type | Mentioned::Relation | Mentioned::Columns(_) => None,
        _ => mention.name(Reader::Catalog, environment),
    })
}

/// Rewrites the literals of a stored definition to use the enum labels of `later`, also within arrays, ranges and records. Returns the text
/// unchanged if it does not bind.
pub fn with_new_labels(text: &str, kind: Stored<'_>, environment: &Environment, later: &Catalog) -> String {
    edited(text, kind.record(text, environment).unwrap_or_default().new_labels(environment, later))
}

/// Returns the edits that turn `old.*` into `new.*`.
pub(super) fn whole_row_edits(text: &str, old: &str, new: &str) -> Vec<Edit> {
    let tokens: Vec<_> = significant(text).collect();
    let rows = tokens
        .windows(3)
        .filter(|row| row[1].text == "." && row[2].text == "*" && row[0].name().as_deref() == Some(old));
    rows.map(|row| (span_of(row[0].range()), quote_name(new))).collect()
}

fn span_of(range: Range<usize>) -> Span {
    Span { start: range.start as u32, end: range.end as u32 }
}

/// Adds the UTC offset to each `timestamptz` literal of a definition. Returns the text unchanged if it does not bind.
pub fn with_absolute_times(text: &str, kind: Stored<'_>, environment: &Environment) -> String {
    edited(text, kind.record(text, environment).unwrap_or_default().absolute_times().collect())
}

/// Applies edits. Of several that begin at one position, the first counts.
pub fn edited(text: &str, mut edits: Vec<Edit>) -> String {
    edits.sort_by_key(|(span, _)| span.start);
    let mut written = String::with_capacity(text.len());
    let mut done = 0;
    for (span, replacement) in edits {
        let Range { start, end } = span.range();
        if let Some(before) = text.get(done..start).filter(|_| end > start) {
            written.push_str(before);
            written.push_str(&replacement);
            done = end;
        }
    }
    written.push_str(&text[done..]);
    written
}
