//! Records the relations and columns that a stored definition refers to.
//!
//! A definition is stored as text. Two texts mean the same if their [`References`] agree, which is how a schema change verifies that it
//! preserves the meaning of a definition.

use super::stored::{Edit, Stored, whole_row_edits};
use super::{Binder, Field, Scope};
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{self, Alias, QualifiedName, Span};

/// A relation's OID and the number of one of its columns.
pub type ColumnId = (ObjectId, u32);

/// A relation in `FROM`.
#[derive(Debug)]
pub struct FromItem {
    pub relation: ObjectId,
    /// The name that qualifies its columns.
    pub name: String,
    /// The name in its alias.
    pub alias: Option<Span>,
    /// Each visible column's number, and its name in the query.
    pub columns: Vec<(u32, String)>,
    /// How many of those names come from the alias.
    pub aliased_columns: usize,
    /// From the relation's name to the end of its alias.
    span: Span,
}

impl FromItem {
    pub(super) fn starts_at(&self, name: Span) -> bool {
        self.span.start == name.start
    }

    /// Replaces the item, including its alias.
    pub fn replace_with(&self, text: String) -> Edit {
        (self.span, text)
    }
}

/// The meaning of a name in an expression.
#[derive(Debug)]
pub(super) enum Meaning {
    Column(Box<Field>),
    /// A column that is assigned, and so cannot be qualified.
    Target(ColumnId),
    SystemColumn,
    WholeRow,
    /// A function's parameter or one of its fields, as `$1` or `($1).field`.
    Parameter(String),
}

/// A name in an expression.
#[derive(Debug)]
pub(super) struct NameUse {
    pub(super) written: QualifiedName,
    pub(super) meaning: Meaning,
    pub(super) ty: (Type, Modifier),
    /// It gives its name to an output column.
    pub(super) names_output: bool,
}

impl NameUse {
    /// Replaces it, and preserves the name of its output column.
    pub(super) fn replace_with(&self, text: &str, name: &str) -> Edit {
        let own = self.written.name();
        let alias =
            if self.names_output && name != own { format!(" AS {}", quote_name(own)) } else { String::new() };
        (self.written.span(), format!("{text}{alias}"))
    }
}

/// The references of one definition, without those inside the views that it reads.
#[derive(Debug, Default)]
pub struct References {
    pub items: Vec<FromItem>,
    /// Each reference to a column or a whole row in binding order: its query level, and its source unless it is computed.
    pub columns: Vec<(usize, Option<ColumnId>)>,
    /// The relations whose rows are used as records.
    pub whole_rows: Vec<ObjectId>,
    /// The names of the output columns of all its queries.
    outputs: Vec<String>,
    pub(super) names: Vec<NameUse>,
    /// The name and type of each whole row.
    pub(super) row_types: Vec<(String, Type)>,
}

fn column_name(catalog: &Catalog, (relation, column): ColumnId) -> Option<&str> {
    match catalog.object(relation)? {
        Object::Table(table) => Some(&*table.column(column)?.name),
        Object::View(view) => Some(&*view.columns.get((column as usize).checked_sub(1)?)?.0),
        _ => None,
    }
}

impl References {
    /// Binds a stored definition.
    pub fn of(text: &str, kind: Stored<'_>, environment: &Environment) -> Result<Self> {
        Ok(kind.record(text, environment)?.references)
    }

    /// Also returns the edits that give its relations and types their names in `later`.
    pub fn with_object_edits(
        text: &str,
        kind: Stored<'_>,
        environment: &Environment,
        later: &Catalog,
    ) -> Result<(Self, Vec<Edit>)> {
        let record = kind.record(text, environment)?;
        let edits = record.object_edits(later);
        Ok((record.references, edits))
    }

    /// Whether two texts read the same columns, and give them the same names.
    pub fn agree_with(&self, other: &Self) -> bool {
        self.columns == other.columns && self.outputs == other.outputs
    }

    /// Whether it reads a row as a record.
    pub fn has_whole_row(&self) -> bool {
        !self.row_types.is_empty()
    }

    /// Returns the system columns that it reads.
    pub fn system_columns(&self) -> impl Iterator<Item = &str> {
        self.names
            .iter()
            .filter(|name| matches!(name.meaning, Meaning::SystemColumn))
            .map(|name| name.written.name())
    }

    /// Returns the edits that remove the name of a function, which may change, from the references to its parameters.
    pub(super) fn label_edits(&self) -> impl Iterator<Item = Edit> {
        self.names.iter().filter_map(|used| match &used.meaning {
            Meaning::Parameter(numbered) if used.written.qualifier().is_some() => {
                Some(used.replace_with(numbered, ""))
            }
            _ => None,
        })
    }

    /// Returns the edits that qualify each column, and give columns and their tables the names that they have in `after`.
    pub fn column_edits(&self, text: &str, before: &Catalog, after: &Catalog) -> Vec<Edit> {
        let name_in = |catalog: &Catalog, id: ObjectId| Some(catalog.object(id)?.qualified_name()?.1);
        // An alias stays, unless it only repeats the name of its relation.
        let new_table = |id: ObjectId, name: &str| {
            name_in(after, id).filter(|new| new != name && name_in(before, id).as_deref() == Some(name))
        };
        let mut edits = Vec::new();
        for item in &self.items {
            let Some(new) = new_table(item.relation, &item.name) else { continue };
            edits.extend(item.alias.map(|span| (span, quote_name(&new))));
            edits.extend(whole_row_edits(text, &item.name, &new));
        }

        edits.extend(self.names.iter().filter_map(|used| match &used.meaning {
            Meaning::Column(field) => {
                let table = field.table.as_ref()?;
                let table =
                    field.row_type.and_then(|id| new_table(id, table)).unwrap_or_else(|| table.clone());
                let direct = field.source.filter(|source| {
                    field.row_type == Some(source.0) && column_name(before, *source) == Some(&*field.name)
                });
                let name = direct.and_then(|source| column_name(after, source)).unwrap_or(&field.name);
                Some(used.replace_with(&format!("{}.{}", quote_name(&table), quote_name(name)), name))
            }
            Meaning::Target(column) => Some(used.replace_with(&quote_name(column_name(after, *column)?), "")),
            Meaning::Parameter(numbered) => Some(used.replace_with(numbered, "")),
            Meaning::SystemColumn | Meaning::WholeRow => None,
        }));
        edits
    }
}

impl Binder<'_> {
    /// Resolves a column reference.
    pub(super) fn column(&self, scope: &Scope<'_>, table: Option<&str>, name: &str) -> Result<Expr> {
        if let Some(column) = self.system_column(scope, table, name)? {
            return Ok(column);
        }
        let column = scope.column(table, name)?;
        if let Kind::Column { level, index } = column.kind
            && let Some(scope) = std::iter::successors(Some(scope), |scope| scope.parent).nth(level)
        {
            self.refer_to_column(level, &scope.fields[index]);
        }
        Ok(column)
    }

    pub(super) fn refer_to_column(&self, level: usize, field: &Field) {
        self.record(|record| record.references.columns.push((level, field.source)));
    }

    pub(super) fn refer_by_name(
        &self,
        written: &QualifiedName,
        bound: &Expr,
        meaning: impl FnOnce() -> Meaning,
    ) {
        self.record(|record| {
            let (written, ty) = (written.clone(), (bound.ty, bound.modifier));
            record.references.names.push(NameUse { written, meaning: meaning(), ty, names_output: false });
        });
    }

    /// An item of a select list, after it is bound.
    pub(super) fn refer_to_output(&self, expr: &ast::Expr, has_alias: bool, name: &str) {
        self.record(|record| {
            record.references.outputs.push(name.to_owned());
            if let (ast::Expr::Column(written), Some(used)) = (expr, record.references.names.last_mut()) {
                used.names_output |= !has_alias && used.written == *written;
            }
        });
    }

    pub(super) fn refer_to_whole_row<'a>(&self, fields: impl Iterator<Item = &'a Field>) {
        self.record(|record| {
            record.references.whole_rows.extend(fields.filter_map(|field| Some(field.source?.0)))
        });
    }

    /// `fields` already have the names of the alias.
    pub(super) fn refer_to_relation(
        &self,
        relation: ObjectId,
        (written, name): (&QualifiedName, &str),
        alias: Option<&Alias>,
        fields: &[Field],
    ) {
        self.record(|record| {
            let visible = (1..).zip(fields).filter(|(_, field)| !field.is_hidden);
            let column = |(number, field): (u32, &Field)| {
                (field.source.map_or(number, |(_, column)| column), field.name.clone())
            };
            record.references.items.push(FromItem {
                relation,
                name: alias.map_or_else(|| name.to_owned(), |alias| alias.name.name.clone()),
                alias: alias.map(|alias| alias.name.span),
                columns: visible.map(column).collect(),
                aliased_columns: alias.map_or(0, |alias| alias.columns.len()),
                span: written.span().to(alias.map_or(written.span(), |alias| alias.span)),
            });
        });
    }
}
