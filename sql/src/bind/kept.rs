//! Queries and expressions that the catalog keeps as text: views, defaults, checks.
//!
//! Everybody who reads such a text must find the same objects, whatever schemas he looks through. So a text is kept with the schema of each
//! object, and with the number of each sequence. It is shown with the names that lead to the same objects in the session that asks.

use super::from::table_fields;
use super::{Binder, Field, Scope, settle};
use crate::catalog::{Catalog, ObjectId, Table};
use crate::error::{Result, SqlError};
use crate::expr::functions::names::{relation_name, type_name};
use crate::expr::functions::text::{quote_name, quote_text};
use crate::expr::{Environment, Expr, Kind};
use crate::types::{Modifier, Type};
use crate::value::Value;
use sqlparser::ast::{
    self, DataType, ObjectName, SelectItem, SelectItemQualifiedWildcardKind, Spanned, Statement,
};
use sqlparser::tokenizer::{Location, Span};
use std::collections::BTreeSet;

/// A place in a text that names an object.
#[derive(Debug)]
pub(super) struct Mention {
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
    /// The name of a relation within quotes. Either `::regclass` stands behind it, or a function takes it as that.
    Value { has_type: bool },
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
    let text = query.to_string();
    let binder = reading(&text, environment)?;
    let named = binder.named();
    let mut kept = binder.rewrite(&text, Reader::Catalog);
    if !columns.is_empty() {
        let columns: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
        kept = format!("SELECT * FROM ({kept}) AS {} ({})", quote_name(view), columns.join(", "));
    }
    Ok((kept, named))
}

/// The objects that an expression names. If the expression cannot be read any more, there are none.
pub fn named_in(text: &str, table: Option<&Table>, environment: &Environment) -> Vec<ObjectId> {
    reading_expression(text, table, environment).map_or_else(|_| Vec::new(), |binder| binder.named())
}

/// The text of a default for the catalog.
///
/// # Errors
/// Those of the expression.
pub fn kept_default(expr: &ast::Expr, environment: &Environment) -> Result<String> {
    let text = expr.to_string();
    Ok(reading_expression(&text, None, environment)?.rewrite(&text, Reader::Catalog))
}

/// The text of a view's query for the session that asks. If the query cannot be read any more, its text stays as it is.
pub fn shown_query(text: &str, environment: &Environment) -> String {
    let binder = reading(text, environment);
    binder.map_or_else(|_| text.to_owned(), |binder| binder.rewrite(text, Reader::Session))
}

/// The text of an expression, about rows of a table if there is one, for the session that asks.
pub fn shown_expression(text: &str, table: Option<&Table>, environment: &Environment) -> String {
    let binder = reading_expression(text, table, environment);
    let shown = binder.map_or_else(|_| text.to_owned(), |binder| binder.rewrite(text, Reader::Session));
    // The parser writes types in capitals. Migration tools expect a default such as `'{}'::jsonb`.
    match shown.rsplit_once("'::") {
        Some((value, ty)) if value.starts_with('\'') && !ty.contains(['\'', '"', '$']) => {
            format!("{value}'::{}", ty.to_ascii_lowercase())
        }
        _ => shown,
    }
}

/// The kinds of stored definitions.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stored<'a> {
    /// The query of a view.
    Query,
    /// A check, a generated column or an index expression of this table.
    OfRow(&'a Table),
    /// The default of a column of this type.
    Default(Type),
}

impl Stored<'_> {
    fn bind<'a>(self, text: &str, environment: &'a Environment) -> Result<Binder<'a>> {
        match self {
            Self::Query => reading(text, environment),
            Self::OfRow(table) => reading_expression(text, Some(table), environment),
            Self::Default(ty) => {
                let binder = reading_expression(text, None, environment)?;
                binder.default(text, ty, Modifier::NONE)?;
                Ok(binder)
            }
        }
    }
}

/// Whether a stored definition binds.
pub(crate) fn is_valid(text: &str, kind: Stored<'_>, environment: &Environment) -> bool {
    kind.bind(text, environment).is_ok()
}

/// A stored definition with the schema-qualified names that its types have in `later`. One that does not bind is returned unchanged.
pub(crate) fn with_type_names(
    text: &str,
    kind: Stored<'_>,
    environment: &Environment,
    later: &Catalog,
) -> String {
    let Ok(binder) = kind.bind(text, environment) else { return text.to_owned() };
    if let Some(mentions) = &mut *binder.mentions.borrow_mut() {
        mentions.retain(|mention| mention.what == Mentioned::Type && later.type_of(mention.id).is_some());
    }

    binder.replace_mentions(text, |mention| {
        later.type_of(mention.id).map_or_else(String::new, |ty| type_name(ty, Modifier::NONE, later, &[]))
    })
}

/// A binder that has read a query and knows what it mentions.
fn reading<'a>(text: &str, environment: &'a Environment) -> Result<Binder<'a>> {
    let Some(Statement::Query(query)) = crate::parse::statements(text)?.pop() else {
        return Err(SqlError::internal("a view has no query"));
    };
    let binder = Binder::stored(environment);
    binder.mentions.replace(Some(Vec::new()));
    settle(binder.query(&query, None)?);
    Ok(binder)
}

fn reading_expression<'a>(
    text: &str,
    table: Option<&Table>,
    environment: &'a Environment,
) -> Result<Binder<'a>> {
    let binder = Binder::stored(environment);
    binder.mentions.replace(Some(Vec::new()));
    let fields = table.map(|table| table_fields(table, &table.name)).unwrap_or_default();
    binder.expr(&crate::parse::expression(text)?, &Scope { fields, ..Scope::default() })?;
    Ok(binder)
}

impl Binder<'_> {
    pub(super) fn mention_relation(&self, name: &ObjectName, id: ObjectId) {
        self.mention(name.span(), id, Mentioned::Relation);
    }

    pub(super) fn mention_type(&self, written: &DataType) {
        match written {
            _ if self.mentions.borrow().is_none() => {}
            DataType::Custom(name, _) => {
                if let Ok((ty @ Type::Enum(_), _)) = self.data_type(written) {
                    self.mention(name.span(), ty.oid(), Mentioned::Type);
                }
            }
            DataType::Array(
                ast::ArrayElemTypeDef::SquareBracket(element, _)
                | ast::ArrayElemTypeDef::AngleBracket(element)
                | ast::ArrayElemTypeDef::Qualified(element, _),
            ) => self.mention_type(element),
            _ => {}
        }
    }

    /// A literal, if its value stands for a relation.
    pub(super) fn mention_value(&self, written: &ast::Expr, value: &Expr, has_type: bool) {
        let constant = if let Kind::Cast { expr, .. } = &value.kind { expr } else { value };
        if let (ast::Expr::Value(written), Type::Regclass, Kind::Const(Value::Int(id))) =
            (written, value.ty, &constant.kind)
        {
            self.mention(written.span, *id as ObjectId, Mentioned::Value { has_type });
        }
    }

    fn mention(&self, span: Span, id: ObjectId, what: Mentioned) {
        if let Some(mentions) = &mut *self.mentions.borrow_mut() {
            mentions.push(Mention { span, id, what });
        }
    }

    /// A `*` that stands for columns.
    pub(super) fn mention_columns<'a, I: Iterator<Item = &'a Field>>(
        &self,
        written: &SelectItem,
        columns: impl FnOnce() -> I,
    ) {
        if self.mentions.borrow().is_none() {
            return;
        }
        let (name, star) = match written {
            SelectItem::Wildcard(star) => (None, star),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), star) => {
                (Some(name.span()), star)
            }
            _ => return,
        };
        let column = |field: &Field| match &field.table {
            Some(table) => format!("{}.{}", quote_name(table), quote_name(&field.name)),
            None => quote_name(&field.name),
        };
        let columns: Vec<String> = columns().map(column).collect();
        let star = star.wildcard_token.0.span;
        // Without columns it has to stay: nothing else says that.
        if !columns.is_empty() {
            let span = Span::new(name.map_or(star.start, |name| name.start), star.end);
            self.mention(span, 0, Mentioned::Columns(columns.join(", ")));
        }
    }

    /// The query needs the primary key with this number: its groups have one row of a table each.
    pub(super) fn mention_key(&self, id: ObjectId) {
        self.mention(Span::empty(), id, Mentioned::Key);
    }

    /// The objects that were mentioned.
    fn named(&self) -> Vec<ObjectId> {
        let mentions = self.mentions.borrow();
        let named: BTreeSet<ObjectId> =
            mentions.iter().flatten().map(|mention| mention.id).filter(|id| *id > 0).collect();
        named.into_iter().collect()
    }

    /// Does something with another text, whose names stand elsewhere.
    pub(super) fn elsewhere<T>(&self, run: impl FnOnce() -> T) -> T {
        let (here, was_stored) = (self.mentions.take(), self.is_stored.replace(true));
        let result = run();
        self.mentions.replace(here);
        self.is_stored.set(was_stored);
        result
    }

    /// The text that was read, with its names written for somebody else.
    fn rewrite(&self, text: &str, reader: Reader) -> String {
        self.replace_mentions(text, |mention| self.name(mention, reader))
    }

    fn replace_mentions(&self, text: &str, name: impl Fn(&Mention) -> String) -> String {
        let mut mentions = self.mentions.take().unwrap_or_default();
        mentions.retain(|mention| mention.what != Mentioned::Key);
        mentions.sort_by_key(|mention| mention.span.start);
        mentions.dedup_by_key(|mention| mention.span.start);
        let mut written = String::with_capacity(text.len());
        let mut done = 0;
        for mention in mentions {
            let (start, end) = (place(text, mention.span.start), place(text, mention.span.end));
            if let Some(before) = text.get(done..start).filter(|_| end > start) {
                written.push_str(before);
                written.push_str(&name(&mention));
                done = end;
                // The parser shouts the names of types.
                if text[done..].starts_with("::REGCLASS") {
                    written.push_str("::regclass");
                    done += "::REGCLASS".len();
                }
            }
        }
        written.push_str(&text[done..]);
        written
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
            Mentioned::Relation => relation(),
            Mentioned::Type => catalog
                .type_of(mention.id)
                .map_or_else(String::new, |ty| type_name(ty, Modifier::NONE, catalog, path)),
            Mentioned::Value { has_type: true } | Mentioned::Key => value,
            Mentioned::Value { has_type: false } => format!("{value}::regclass"),
        }
    }
}

/// Where a place in a text is, in bytes.
fn place(text: &str, at: Location) -> usize {
    let lines = text.split_inclusive('\n');
    let line_start: usize = lines.take(at.line.saturating_sub(1) as usize).map(str::len).sum();
    let line = text.get(line_start..).unwrap_or_default();
    let column = line.char_indices().nth(at.column.saturating_sub(1) as usize);
    line_start + column.map_or(line.len(), |(offset, _)| offset)
}
