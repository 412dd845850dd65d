//! Prints stored definitions in PostgreSQL's canonical form.
//!
//! The printer walks the syntax tree bottom-up. The types of names come from binding the definition. For each operator and call, it
//! asks the binder which types the operands get, and writes these casts as PostgreSQL would.
//!
//! The result is bound again under the session's search path, and must read the same columns. Otherwise, and for clauses without a
//! canonical form here (`GRAPH_TABLE`, `MERGE`), the definition is shown as it was written.

mod calls;
mod changes;
mod expr;
mod from;
mod layout;
mod operators;
mod query;
mod restorable;
mod term;

pub use restorable::check_restorable;

use super::references::{ColumnId, NameUse, References};
use super::{Binder, Stored};
use from::Level;
use layout::Doc;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::definitions::{Column, Policy, Routine, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::environment::Layout;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, QueryBody, SelectItem, Statement, TableRef};
use trandb_sql_types::parse::{script_in, stored_expression, stored_query};

/// Prints one definition.
struct Printer<'a> {
    /// Resolves operators and calls as the stored definition does.
    binder: Binder<'a>,
    /// Resolves them as a statement of the session does.
    reader: Binder<'a>,
    references: &'a References,
    /// By their positions in the text.
    names: BTreeMap<u32, &'a NameUse>,
    kind: Stored<'a>,
    /// Omits the parentheses that are not needed.
    is_pretty: bool,
    /// The `FROM` items of the enclosing queries, the innermost last.
    levels: RefCell<Vec<Level>>,
    /// Counts the references to columns.
    column_uses: Cell<usize>,
}

fn unsupported<T>() -> Result<T> {
    Err(SqlError::unsupported("the canonical form of this clause"))
}

/// The session's catalog and settings. Anyone may read a definition, so there are no privileges.
fn unrestricted(environment: &Environment) -> Environment {
    let mut copy = Environment::of_times((environment.now, environment.statement_time));
    (copy.catalog, copy.path, copy.settings) =
        (environment.catalog.clone(), environment.path.clone(), environment.settings.clone());
    (copy.calls.natives, copy.introspection) = (environment.calls.natives, environment.introspection);
    copy
}

/// Prints a definition, and checks the result. `as_stored` turns that into a definition of the same kind.
fn canonical(
    (text, kind): (&str, Stored<'_>),
    is_pretty: bool,
    environment: &Environment,
    print: impl FnOnce(&Printer<'_>, &str) -> Result<String>,
    as_stored: impl FnOnce(&str) -> String,
) -> Result<String> {
    let text = if text.contains('*') { kind.explicit(text, environment)? } else { text.to_owned() };
    let references = References::of(&text, kind, environment)?;
    let printer = Printer {
        binder: Binder::stored(environment),
        reader: Binder::new(environment, Vec::new()),
        references: &references,
        names: references.names.iter().map(|used| (used.written.span().start, used)).collect(),
        kind,
        is_pretty,
        levels: RefCell::default(),
        column_uses: Cell::new(0),
    };
    let printed = print(&printer, &text)?;

    let read = match kind.read(&as_stored(&printed), true, environment) {
        // No cast tells a function from a later overload with more, optional parameters.
        Err(error) if error.state() == state::AMBIGUOUS_FUNCTION => return Ok(printed),
        read => read?.record.take().unwrap_or_default().references,
    };
    let sources = |found: &References| {
        let of_relations = |(relation, _): &ColumnId| {
            found.items.iter().any(|item| item.relation == *relation)
                && !references.whole_rows.contains(relation)
        };
        found.columns.iter().filter_map(|(_, source)| source.filter(of_relations)).collect::<BTreeSet<_>>()
    };
    if sources(&read) == sources(&references) { Ok(printed) } else { unsupported() }
}

/// Splits `SELECT * FROM (query) AS view (columns)`, by which a view names its columns.
fn named_query(query: &ast::Query) -> Option<(&ast::Query, Vec<String>)> {
    let QueryBody::Select(select) = &query.body else { return None };
    let ([SelectItem::Star { table: None, .. }], [from]) = (&select.items[..], &select.from[..]) else {
        return None;
    };
    let TableRef::Subquery { query: inner, alias: Some(alias), .. } = &from.first else { return None };
    let bare =
        ast::Select { items: select.items.clone(), from: select.from.clone(), ..ast::Select::default() };
    if query.has_clauses() || !from.joins.is_empty() || **select != bare || alias.columns.is_empty() {
        return None;
    }
    let (inner, mut names) = named_query(inner).unwrap_or((inner, Vec::new()));
    names.splice(
        ..alias.columns.len().min(names.len()),
        alias.columns.iter().map(|column| column.name.clone()),
    );
    Some((inner, names))
}

/// For each column of a stored query, the column of a table or view that it selects.
pub fn column_origins(text: &str, environment: &Environment) -> Vec<Option<ColumnId>> {
    let environment = &unrestricted(environment);
    let mut binder = Binder::stored(environment);
    binder.finds_origins = true;
    let query = stored_query(text).ok().and_then(|query| binder.query(&query, None).ok());
    query.into_iter().flat_map(|query| query.fields).map(|field| field.source).collect()
}

/// Prints the query of a view.
pub fn shown_query(text: &str, layout: Layout, environment: &Environment) -> String {
    let environment = &unrestricted(environment);
    let Ok(query) = stored_query(text) else { return text.to_owned() };
    let (inner, names) = named_query(&query).unwrap_or((&query, Vec::new()));
    let print = |printer: &Printer<'_>, text: &str| {
        let query = printer.query(&stored_query(text)?)?;
        // Each branch of a set operation gets the names of the view.
        let names: Vec<String> =
            names.iter().cloned().chain(query.names().into_iter().skip(names.len())).collect();
        Ok(printer.query_doc(query, &names, true)?.render(0, Some(layout.wrap_column)))
    };
    canonical((&inner.to_string(), Stored::Query), layout.is_pretty, environment, print, str::to_owned)
        .unwrap_or_else(|_| Stored::Query.shown(&query.to_string(), environment))
}

/// Prints an expression, or the list of expressions of an index.
pub fn shown_expression(text: &str, kind: Stored<'_>, is_pretty: bool, environment: &Environment) -> String {
    let environment = &unrestricted(environment);
    // The hidden cast to the type of a column can need parentheses.
    let is_value =
        |column: &&Column| [&column.default, &column.generated].into_iter().flatten().any(|own| own == text);
    let column = if let Stored::OfRow(table) = kind { table.visible_columns().find(is_value) } else { None };
    let one = |text: &str| {
        let print = |printer: &Printer<'_>, text: &str| {
            let mut term = printer.expr(&stored_expression(text)?)?;
            if let Some(column) = column.filter(|_| is_pretty && term.ty != Type::Unknown) {
                term = printer.cast(term, (column.ty(), column.modifier()), false)?;
            }
            Ok(printer.bare(term).render(0, Some(0)))
        };
        canonical((text, kind), is_pretty, environment, print, str::to_owned)
            .unwrap_or_else(|_| kind.shown(text, environment))
    };
    match stored_expression(text).err().and_then(|_| stored_expression(&format!("ROW({text})")).ok()) {
        Some(ast::Expr::Row(list)) => {
            let shown = list.iter().map(|expr| one(&expr.to_string()));
            shown
                .reduce(|all, next| all + if next.starts_with('\n') { "," } else { ", " } + &next)
                .unwrap_or_default()
        }
        _ => one(text),
    }
}

/// Prints the condition in the stored query of a policy.
pub fn shown_policy(text: &str, table: &Table, is_pretty: bool, environment: &Environment) -> String {
    let environment = &unrestricted(environment);
    let print = |printer: &Printer<'_>, text: &str| {
        let (condition, alias) = Policy::parse(text)?;
        printer.levels.replace(vec![Level::of_policy(table, alias.as_ref())]);
        Ok(printer.bare(printer.condition(&condition)?).render(0, Some(0)))
    };
    let relation = relation_name(table.id, &environment.catalog, &[]).unwrap_or_default();
    canonical((text, Stored::Query), is_pretty, environment, print, |condition| {
        format!("SELECT {condition} FROM ONLY {relation}")
    })
    .or_else(|_| {
        Policy::parse(&Stored::Query.shown(text, environment)).map(|(condition, _)| format!("({condition})"))
    })
    .unwrap_or_else(|_| text.to_owned())
}

/// Prints the expression after `RETURN`, or the statements of `BEGIN ATOMIC`.
pub fn shown_body(routine: &Routine, environment: &Environment) -> String {
    let (environment, kind) = (&unrestricted(environment), Stored::Body(routine));
    let print = |printer: &Printer<'_>, text: &str| {
        if routine.language == Language::SqlReturn {
            let term =
                printer.settled(printer.expr(&trandb_sql_parser::expression(routine.dialect(), text)?)?)?;
            return Ok(term.doc.render(0, None));
        }
        let statement = |(statement, _): (Statement, _)| -> Result<String> {
            let doc: Doc = match statement {
                Statement::Query(query) => printer.query_doc(printer.query(&query)?, &[], false)?,
                Statement::Dml(dml) => printer.change(&dml)?,
                _ => return unsupported(),
            };
            Ok(doc.render(1, Some(0)) + ";\n")
        };
        script_in(routine.dialect(), text, &|_| false)?.statements.into_iter().map(statement).collect()
    };
    canonical((&routine.body, kind), false, environment, print, str::to_owned)
        .unwrap_or_else(|_| kind.shown(&routine.body, environment))
}

impl Printer<'_> {
    /// The name of a type in a cast. `character` and `bit` alone would mean a length of one.
    fn type_name(&self, ty: Type, modifier: Modifier) -> String {
        let Environment { catalog, path, .. } = self.binder.environment;
        match (ty, modifier) {
            (Type::Char, Modifier::NONE) => "bpchar".to_owned(),
            (Type::Array(Type::Char), Modifier::NONE) => "bpchar[]".to_owned(),
            (Type::Bit, Modifier::NONE) => "\"bit\"".to_owned(),
            (Type::Array(Type::Bit), Modifier::NONE) => "\"bit\"[]".to_owned(),
            _ => trandb_sql_expr::functions::names::type_name(ty, modifier, catalog, path),
        }
    }
}
