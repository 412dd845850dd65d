//! Queries and expressions that the catalog keeps as text: views, defaults, checks.
//!
//! Everybody who reads such a text must find the same objects, whatever schemas he looks through. So a text is kept with the schema of each
//! object, and with the number of each sequence. It is shown with the names that lead to the same objects in the session that asks.
//! Likewise, a `timestamptz` literal is stored with its offset.

use super::from::table_fields;
use super::references::{ColumnId, References};
use super::{Binder, Field, Scope, settle};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Name, ObjectId, Routine, Table};
use trandb_sql_expr::functions::names::{relation_name, type_name};
use trandb_sql_expr::functions::text::{quote_name, quote_text};
use trandb_sql_expr::functions::{CastKind, Environment};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, QualifiedName, Span, TypeName};
use trandb_sql_types::parse::{stored_expression, stored_query};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::{Value, to_text};

/// A part of a text, and its replacement.
pub(super) type Edit = (Span, String);

/// The names, literals and column references that a binder found in a stored definition.
#[derive(Debug, Default)]
pub(super) struct Record {
    mentions: Vec<Mention>,
    literals: Vec<Literal>,
    pub(super) references: References,
}

/// A string literal.
#[derive(Debug)]
struct Literal {
    span: Span,
    /// Shared with the bound constant, which identifies the literal when it gets its type.
    text: Arc<str>,
    /// For each type that it was given: its text with a UTC offset, if that type is `timestamptz`.
    absolute: Vec<Option<String>>,
}

/// A place in a text that names an object.
#[derive(Debug)]
struct Mention {
    span: Span,
    id: ObjectId,
    what: Mentioned,
}

#[derive(Debug, PartialEq)]
enum Mentioned {
    /// A relation in `FROM`.
    Relation,
    /// A type that somebody has made.
    Type,
    /// A user-defined function.
    Function,
    /// The name of a relation within quotes. Either `::regclass` stands behind it, or a function takes it as that.
    Value { has_type: bool },
    /// A type or an operator of an extension, as each [`Reader`] needs it.
    Extension { stored: String, shown: String },
    /// A primary key, which no word stands for.
    Key,
    /// `*`, with the columns that it stands for. A column that is added later is none of them.
    Columns(String),
}

/// The reader of a text: names are written differently for each.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Reader {
    Catalog,
    Session,
}

/// The text of a view's query for the catalog, and the objects that it names. Its columns may have been given other names.
///
/// # Errors
/// Those of the query.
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
    let text = with_absolute_times(&query.to_string(), Stored::Query, environment);
    let binder = reading(&text, environment)?;
    let named = binder.named();
    let mut kept = binder.rewrite(&text, Reader::Catalog);
    if !columns.is_empty() {
        let columns: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
        kept = format!("SELECT * FROM ({kept}) AS {} ({})", quote_name(view), columns.join(", "));
    }
    Ok((kept, named))
}

/// The text of a default for the catalog.
///
/// # Errors
/// Those of the expression.
pub fn kept_default(expr: &ast::Expr, ty: Type, environment: &Environment) -> Result<String> {
    let text = with_absolute_times(&expr.to_string(), Stored::Default(ty), environment);
    Ok(reading_expression(&text, None, environment)?.rewrite(&text, Reader::Catalog))
}

/// The text of a view's query for the session that asks. If the query cannot be read any more, its text stays as it is.
pub fn shown_query(text: &str, environment: &Environment) -> String {
    let text = stored_query(text).map_or_else(|_| text.to_owned(), |query| query.to_string());
    reading(&text, environment).map(|binder| binder.rewrite(&text, Reader::Session)).unwrap_or(text)
}

/// The text of an expression, about rows of a table if there is one, for the session that asks.
pub fn shown_expression(text: &str, table: Option<&Table>, environment: &Environment) -> String {
    let text = stored_expression(text).map_or_else(|_| text.to_owned(), |expr| expr.to_string());
    reading_expression(&text, table, environment)
        .map(|binder| binder.rewrite(&text, Reader::Session))
        .unwrap_or(text)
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

    /// The text of a definition for the session that asks. If it does not bind, it stays as it is.
    pub fn shown(self, text: &str, environment: &Environment) -> String {
        self.bind(text, environment)
            .map_or_else(|_| text.to_owned(), |binder| binder.rewrite(text, Reader::Session))
    }

    /// Returns the column references of a definition, in order. None if it does not bind.
    pub fn columns(self, text: &str, environment: &Environment) -> Option<Vec<(usize, Option<ColumnId>)>> {
        Some(self.bind(text, environment).ok()?.record.take()?.references.columns)
    }

    pub(super) fn bind<'a>(self, text: &str, environment: &'a Environment) -> Result<Binder<'a>> {
        match self {
            Self::Body(routine) => super::routines::read_body(text, routine, environment),
            Self::Query => reading(text, environment),
            Self::OfRow(table) => reading_expression(text, Some(table), environment),
            Self::Generated(table, ty) => {
                reading_value(text, table_fields(table, &table.name), Some(ty), environment)
            }
            Self::Default(ty) => reading_value(text, Vec::new(), Some(ty), environment),
            Self::Trigger(table) => reading_value(
                text,
                ["old", "new"].map(|row| table_fields(table, row)).concat(),
                None,
                environment,
            ),
        }
    }
}

/// Whether a stored definition binds.
pub fn is_valid(text: &str, kind: Stored<'_>, environment: &Environment) -> bool {
    kind.bind(text, environment).is_ok()
}

/// Rewrites a stored definition to use the schema-qualified type and relation names of `later`. Returns the text unchanged if it does
/// not bind.
pub fn with_new_names(text: &str, kind: Stored<'_>, environment: &Environment, later: &Catalog) -> String {
    let Ok(binder) = kind.bind(text, environment) else { return text.to_owned() };
    // A query follows a renamed relation in `ddl::dependent_views`, because it may need an alias.
    let is_left = |id: ObjectId| {
        let [old, new] = [&*environment.catalog, later].map(|catalog| catalog.object(id)?.qualified_name());
        matches!(kind, Stored::Query) && old != new && later.user_type(id).is_none()
    };
    binder.replace_mentions(text, |mention| match mention.what {
        Mentioned::Type if !later.type_definer(mention.id).is_some_and(is_left) => {
            declared_type_name(mention.id, later, &[])
        }
        Mentioned::Function => function_name(mention.id, later, &[]),
        Mentioned::Relation if !is_left(mention.id) => relation_name(mention.id, later, &[]),
        Mentioned::Value { .. } | Mentioned::Extension { .. } => Some(binder.name(mention, Reader::Catalog)),
        _ => None,
    })
}

impl References {
    /// Returns the edits that give the types in a query their names in `later`.
    pub fn type_edits(query: &str, environment: &Environment, later: &Catalog) -> Result<Vec<Edit>> {
        let mentions = reading(query, environment)?.record.take().unwrap_or_default().mentions;
        let types = mentions.iter().filter(|mention| mention.what == Mentioned::Type);
        Ok(types
            .filter_map(|mention| Some((mention.span, declared_type_name(mention.id, later, &[])?)))
            .collect())
    }
}

fn declared_type_name(oid: u32, catalog: &Catalog, path: &[String]) -> Option<String> {
    catalog.declared_type(oid).map(|(ty, modifier)| type_name(ty, modifier, catalog, path))
}

/// Returns the name of a function, with its schema unless the path finds it.
fn function_name(id: ObjectId, catalog: &Catalog, path: &[String]) -> Option<String> {
    let routine = catalog.routine(id)?;
    let visible = catalog.routines(&Name { schema: None, name: routine.name.clone() }, path);
    Some(match visible.iter().any(|found| found.id == id) {
        true => quote_name(&routine.name),
        false => {
            format!("{}.{}", quote_name(&catalog.schema_name(routine.schema)), quote_name(&routine.name))
        }
    })
}

/// Adds the UTC offset to each `timestamptz` literal of a new definition. Returns the text unchanged if it does not bind.
pub fn with_absolute_times(text: &str, kind: Stored<'_>, environment: &Environment) -> String {
    let record = kind.bind(text, environment).ok().and_then(|binder| binder.record.take());
    let edit = |literal: Literal| {
        let (first, others) = literal.absolute.split_first()?;
        let absolute = first.as_ref().filter(|_| others.iter().all(|other| other == first))?;
        Some((literal.span, quote_text(absolute)))
    };
    edited(text, record.unwrap_or_default().literals.into_iter().filter_map(edit).collect())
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

/// A binder that has read a query and knows what it mentions.
pub(super) fn reading<'a>(text: &str, environment: &'a Environment) -> Result<Binder<'a>> {
    let query = stored_query(text)?;
    let binder = Binder::stored(environment);
    binder.record.replace(Some(Record::default()));
    settle(binder.query(&query, None)?);
    Ok(binder)
}

fn reading_expression<'a>(
    text: &str,
    table: Option<&Table>,
    environment: &'a Environment,
) -> Result<Binder<'a>> {
    reading_value(
        text,
        table.map(|table| table_fields(table, &table.name)).unwrap_or_default(),
        None,
        environment,
    )
}

/// The same for an expression that may be assigned to a column of type `ty`.
fn reading_value<'a>(
    text: &str,
    fields: Vec<Field>,
    ty: Option<Type>,
    environment: &'a Environment,
) -> Result<Binder<'a>> {
    let binder = Binder::stored(environment);
    binder.record.replace(Some(Record::default()));
    let expr = binder.expr(&stored_expression(text)?, &Scope { fields, ..Scope::default() })?;
    if let Some(ty) = ty.filter(|ty| *ty != Type::Unknown) {
        binder.coerce(expr, ty, Modifier::NONE, CastKind::Assignment)?;
    }
    Ok(binder)
}

impl Binder<'_> {
    pub(super) fn mention_relation(&self, name: &QualifiedName, id: ObjectId) {
        self.mention_extension_relation(name.span(), id);
        self.mention(name.span(), id, Mentioned::Relation);
    }

    pub(super) fn mention_extension(&self, span: Span, stored: String, shown: String) {
        self.mention(span, 0, Mentioned::Extension { stored, shown });
    }

    pub(super) fn mention_type(&self, written: &TypeName) {
        self.mention_spatial_type(written);
        if self.record.borrow().is_some()
            && let Ok((ty, modifier)) = self.data_type(&TypeName { is_array: false, ..written.clone() })
            && self.environment.catalog.type_definer(modifier.type_oid(ty)).is_some()
        {
            self.mention(written.name.span(), modifier.type_oid(ty), Mentioned::Type);
        }
    }

    pub(super) fn mention_function(&self, name: &QualifiedName, id: ObjectId) {
        self.mention(name.span(), id, Mentioned::Function);
    }

    /// A literal, if its value stands for a relation.
    pub(super) fn mention_value(&self, written: &ast::Expr, value: &Expr, has_type: bool) {
        let constant = if let Kind::Cast { expr, .. } = &value.kind { expr } else { value };
        if let (ast::Expr::Literal(_, span), Type::Regclass, Kind::Const(Value::Int(id))) =
            (written, value.ty, &constant.kind)
        {
            self.mention(*span, *id as ObjectId, Mentioned::Value { has_type });
        }
    }

    /// Records something, if the text is a stored definition that is being examined.
    pub(super) fn record(&self, add: impl FnOnce(&mut Record)) {
        if let Some(record) = &mut *self.record.borrow_mut() {
            add(record);
        }
    }

    fn mention(&self, span: Span, id: ObjectId, what: Mentioned) {
        self.record(|record| record.mentions.push(Mention { span, id, what }));
    }

    /// A literal that has no type yet.
    pub(super) fn mention_literal(&self, span: Span, literal: &Expr) {
        if let Some(Value::Text(text)) = literal.as_const() {
            self.record(|record| {
                record.literals.push(Literal { span, text: text.clone(), absolute: Vec::new() })
            });
        }
    }

    /// A literal has become a value of this type.
    pub(super) fn mention_constant(&self, literal: &Value, value: &Value, ty: Type) {
        let Value::Text(text) = literal else { return };
        // In `INTERVAL '1' DAY` the number must stay as it is.
        if ty == Type::Interval && text.trim().parse::<f64>().is_ok() {
            return;
        }
        self.record(|record| {
            if let Some(literal) = record.literals.iter_mut().rfind(|other| Arc::ptr_eq(&other.text, text)) {
                literal.absolute.push(super::literals::depends_on_session(ty).then(|| to_text(value, ty)));
            }
        });
    }

    /// A `*` that stands for columns.
    pub(super) fn mention_columns<'a, I: Iterator<Item = &'a Field>>(
        &self,
        span: Span,
        columns: impl FnOnce() -> I,
    ) {
        if self.record.borrow().is_none() {
            return;
        }
        let column = |field: &Field| match &field.table {
            Some(table) => format!("{}.{}", quote_name(table), quote_name(&field.name)),
            None => quote_name(&field.name),
        };
        let columns: Vec<String> = columns().map(column).collect();

        // Without columns it has to stay: nothing else says that.
        if !columns.is_empty() {
            self.mention(span, 0, Mentioned::Columns(columns.join(", ")));
        }
    }

    /// The query needs the primary key with this number: its groups have one row of a table each.
    pub(super) fn mention_key(&self, id: ObjectId) {
        self.mention(Span::default(), id, Mentioned::Key);
    }

    /// The objects that were mentioned.
    pub(super) fn named(&self) -> Vec<ObjectId> {
        let record = self.record.borrow();
        let named: BTreeSet<ObjectId> = record
            .iter()
            .flat_map(|record| &record.mentions)
            .filter_map(|mention| match mention.what {
                Mentioned::Type => self.environment.catalog.type_definer(mention.id),
                _ => Some(mention.id),
            })
            .filter(|id| *id > 0)
            .collect();
        named.into_iter().collect()
    }

    /// Does something with another text, whose names stand elsewhere.
    pub(super) fn elsewhere<T>(&self, run: impl FnOnce() -> T) -> T {
        let (here, was_stored) = (self.record.take(), self.is_stored.replace(true));
        let result = run();
        self.record.replace(here);
        self.is_stored.set(was_stored);
        result
    }

    /// The text that was read, with its names written for somebody else.
    fn rewrite(&self, text: &str, reader: Reader) -> String {
        self.replace_mentions(text, |mention| {
            (mention.what != Mentioned::Key).then(|| self.name(mention, reader))
        })
    }

    fn replace_mentions(&self, text: &str, name: impl Fn(&Mention) -> Option<String>) -> String {
        let mentions = self.record.take().unwrap_or_default().mentions;
        edited(text, mentions.iter().filter_map(|mention| Some((mention.span, name(mention)?))).collect())
    }

    fn name(&self, mention: &Mention, reader: Reader) -> String {
        let path = if reader == Reader::Catalog { &[][..] } else { &self.environment.path[..] };
        let catalog = &self.environment.catalog;
        let relation = || relation_name(mention.id, catalog, path).unwrap_or_else(|| mention.id.to_string());
        let value = match reader {
            Reader::Catalog => mention.id.to_string(),
            Reader::Session => quote_text(&relation()),
        };
        match &mention.what {
            Mentioned::Columns(columns) => columns.clone(),
            Mentioned::Extension { stored, shown } => {
                if reader == Reader::Catalog { stored } else { shown }.clone()
            }
            Mentioned::Relation => relation(),
            Mentioned::Type => declared_type_name(mention.id, catalog, path).unwrap_or_default(),
            Mentioned::Function => function_name(mention.id, catalog, path).unwrap_or_default(),
            Mentioned::Value { has_type: true } | Mentioned::Key => value,
            Mentioned::Value { has_type: false } => format!("{value}::regclass"),
        }
    }
}
