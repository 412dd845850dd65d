//! `INSERT`, `UPDATE` and `DELETE` in the body of a function.

use super::layout::{Doc, text};
use super::term::Term;
use super::{Printer, unsupported};
use crate::bind::view_as_table;
use trandb_sql_catalog::definitions::{Column, Relation, Table};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{self, Assignment, ConflictTarget, Dml, DmlKind, Ident, QueryBody};

fn column<'a>(table: &'a Table, name: &Ident) -> Result<&'a Column> {
    table.column_named(&name.name).map_or_else(unsupported, Ok)
}

impl Printer<'_> {
    pub(super) fn change(&self, dml: &Dml) -> Result<Doc> {
        let table = match self.binder.named_relation(&dml.table)? {
            Relation::Table(table) if dml.current_of.is_none() => table,
            Relation::View(view) => view_as_table(&view, &self.binder.environment.catalog).into(),
            _ => return unsupported(),
        };
        let from = match &dml.kind {
            DmlKind::Update { from, .. } | DmlKind::Delete { using: from, .. } => &from[..],
            _ => &[],
        };
        self.in_level(Some(dml.alias.as_ref().map_or(&table.name, |alias| &alias.name)), from, || {
            let mut doc = text![self.with(dml.with.as_ref())?, Doc::statement()];
            let (name, shown) = (self.relation(&dml.table)?.0, self.next_item());
            let alias = if dml.alias.is_some() || shown != table.name {
                format!(" AS {}", quote_name(&shown))
            } else {
                String::new()
            };
            let target = format!("{}{name}{alias}", if dml.only { "ONLY " } else { "" });
            doc.push(match &dml.kind {
                DmlKind::Insert(insert) => text!["INSERT INTO ", target, " ", self.insert(&table, insert)?],
                DmlKind::Update { assignments, condition, .. } => {
                    let from = self.from(" FROM ", from)?;
                    text![
                        "UPDATE ",
                        target,
                        " SET ",
                        self.assignments(&table, assignments)?,
                        from,
                        self.where_clause(condition.as_ref())?
                    ]
                }
                DmlKind::Delete { condition, .. } => {
                    text![
                        "DELETE FROM ",
                        target,
                        self.from(" USING ", from)?,
                        self.where_clause(condition.as_ref())?
                    ]
                }
                DmlKind::Merge(_) => return unsupported(),
            });
            if let Some(items) = &dml.returning {
                doc.push(text![
                    Doc::clause(" RETURNING", 1),
                    self.output_list(self.outputs(items)?, &[], false)?
                ]);
            }
            Ok(doc.query())
        })
    }

    fn insert(&self, table: &Table, insert: &ast::Insert) -> Result<Doc> {
        let mut columns: Vec<&Column> = match &insert.columns[..] {
            _ if !insert.accessors.is_empty() => return unsupported(),
            [] => table.visible_columns().collect(),
            names => names.iter().map(|name| column(table, name)).collect::<Result<_>>()?,
        };
        let (source, width) = match insert.source.as_deref() {
            None => ("DEFAULT VALUES".into(), 0),
            Some(query) => self.apart(|| self.inserted(query, &columns))?,
        };
        columns.truncate(width);

        let mut doc = Doc::default();
        if width > 0 {
            doc.push(text![
                "(",
                Doc::join(columns.iter().map(|column| quote_name(&column.name).into()), ", "),
                ") "
            ]);
        }
        doc.push(if insert.overrides_identity { "OVERRIDING SYSTEM VALUE " } else { "" });
        doc.push(if insert.overrides_user_value { "OVERRIDING USER VALUE " } else { "" });
        doc.push(source);
        let Some(conflict) = &insert.on_conflict else { return Ok(doc) };
        doc.push(match &conflict.target {
            None => " ON CONFLICT".into(),
            Some(ConflictTarget::Constraint(name)) => {
                text![" ON CONFLICT ON CONSTRAINT ", quote_name(&name.name)]
            }
            Some(ConflictTarget::Index { keys, operator_classes, predicate: None })
                if operator_classes.iter().all(Option::is_none) =>
            {
                let names = keys
                    .iter()
                    .map(|key| key.as_name().map(|name| quote_name(name).into()))
                    .collect::<Option<Vec<Doc>>>();
                text![" ON CONFLICT(", Doc::join(names.map_or_else(unsupported, Ok)?, ", "), ")"]
            }
            Some(ConflictTarget::Index { .. }) => return unsupported(),
        });
        doc.push(match &conflict.assignments {
            None => " DO NOTHING".into(),
            Some(assignments) => text![
                " DO UPDATE SET ",
                self.assignments(table, assignments)?,
                self.where_clause(conflict.condition.as_ref())?
            ],
        });
        Ok(doc)
    }

    /// The source of an insert, and its number of columns.
    fn inserted(&self, query: &ast::Query, columns: &[&Column]) -> Result<(Doc, usize)> {
        if let (QueryBody::Values(rows), false) = (&query.body, query.has_clauses()) {
            let row = |row: &Vec<ast::Expr>| {
                row.iter()
                    .zip(columns)
                    .map(|(expr, column)| self.assigned(self.expr(expr)?, column.ty()))
                    .collect()
            };
            let mut rows: Vec<Vec<Term>> = rows.iter().map(row).collect::<Result<_>>()?;
            let width = rows.first().map_or(0, Vec::len);
            if rows.len() > 1 {
                return Ok((self.values(rows), width));
            }
            let values = rows.remove(0).into_iter().map(|value| self.in_list(value));
            return Ok((text![Doc::clause("VALUES (", 2), Doc::join(values, ", "), ")"], width));
        }
        let mut query = self.query(query)?;
        query.keep_literals();
        let width = query.names().len();
        Ok((self.query_doc(query, &[], false)?, width))
    }

    fn assignments(&self, table: &Table, assignments: &[Assignment]) -> Result<Doc> {
        let assignment = |assignment: &Assignment| match assignment {
            Assignment::Column(name, value) => Ok(text![
                quote_name(&name.name),
                " = ",
                self.assigned(self.expr(value)?, column(table, name)?.ty())?.doc
            ]),
            Assignment::Subquery(names, query) => {
                Ok(text![format!("({}) = ", super::query::name_list(names)), self.subquery(query)?.0])
            }
            Assignment::Part(..) | Assignment::Row(..) => unsupported(),
        };
        Ok(Doc::join(assignments.iter().map(assignment).collect::<Result<Vec<_>>>()?, ", "))
    }
}
