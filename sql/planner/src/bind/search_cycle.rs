//! The `SEARCH` and `CYCLE` clauses of a recursive query.
//!
//! They add columns: the search sequence, then the cycle mark and the cycle path. The recursive term passes on those of the working table,
//! and a projection above it computes their next values.

use super::scope::columns;
use super::{Binder, Field, Query, Scope};
use std::borrow::Cow;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Ident, JoinTree, QualifiedName, QueryBody, SelectItem, TableRef};
use trandb_sql_types::value::Value;

impl Binder<'_> {
    /// Adds the columns to the non-recursive term.
    pub(super) fn start_search(&self, cte: &ast::Cte, Query { plan, mut fields }: Query) -> Result<Query> {
        let mut added = Vec::new();
        if let Some(search) = &cte.search {
            let depth = search.is_breadth_first.then(|| Expr::value(Value::Int(0), Type::Int8));
            let key = key(depth, &search.columns, &fields)?;
            added
                .push((&search.sequence, if search.is_breadth_first { key } else { self.array(vec![key])? }));
        }
        if let Some(cycle) = &cte.cycle {
            added.push((&cycle.mark, self.cycle_marks(cycle)?.1));
            added.push((&cycle.path, self.array(vec![key(None, &cycle.columns, &fields)?])?));
        }

        let mut exprs = columns(&fields);
        for (Ident { name, .. }, expr) in added {
            if fields.iter().any(|field| field.name == *name) {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("column name \"{name}\" already used in WITH query column list"),
                ));
            }
            fields.push(Field::new(name, expr.ty, expr.modifier));
            exprs.push(expr);
        }
        Ok(Query { plan: plan.project(exprs), fields })
    }

    /// Computes the next values of the columns after the first `width`.
    pub(super) fn continue_search(
        &self,
        cte: &ast::Cte,
        mut step: Plan,
        fields: &[Field],
        width: usize,
    ) -> Result<Plan> {
        let mut exprs = columns(fields);
        let append = |path: &Expr, key| self.call_bound("array_append", vec![path.clone(), key]);
        if let Some(search) = &cte.search {
            exprs[width] = match self.named_field(&exprs[width], DEPTH) {
                Some(depth) => key(
                    Some(self.binary("+", depth, Expr::value(Value::Int(1), Type::Int8))?),
                    &search.columns,
                    fields,
                )?,
                None => append(&exprs[width], key(None, &search.columns, fields)?)?,
            };
        }
        if let (Some(cycle), [.., mark, path]) = (&cte.cycle, &mut exprs[..]) {
            let ((in_cycle, otherwise), key) =
                (self.elsewhere(|| self.cycle_marks(cycle))?, key(None, &cycle.columns, fields)?);
            step = step.filter(vec![self.binary("<>", mark.clone(), in_cycle.clone())?]);
            let position =
                self.derived(self.call_bound("array_position", vec![path.clone(), key.clone()])?)?;
            let is_new = Expr::new(Kind::IsNull(Box::new(position)), Type::Bool);
            mark.kind =
                Kind::Case { branches: vec![(is_new, otherwise)], otherwise: Some(Box::new(in_cycle)) };
            *path = append(path, key)?;
        }
        Ok(step.project(exprs))
    }

    /// The marks of a row that closes a cycle, and of any other.
    fn cycle_marks(&self, cycle: &ast::Cycle) -> Result<(Expr, Expr)> {
        let Some((to, default)) = &cycle.values else {
            return Ok([true, false].map(|mark| Expr::value(mark.into(), Type::Bool)).into());
        };
        let scope = Scope::default();
        let (mut marks, _) =
            self.unify(vec![self.expr(to, &scope)?, self.expr(default, &scope)?], "CYCLE")?;
        Ok((marks.remove(0), marks.remove(0)))
    }
}

/// The first field of a breadth-first sequence.
const DEPTH: &str = "*DEPTH*";

/// A record of the named columns.
fn key(depth: Option<Expr>, names: &[Ident], fields: &[Field]) -> Result<Expr> {
    let mut parts: Vec<(&str, Expr)> = depth.into_iter().map(|depth| (DEPTH, depth)).collect();
    for Ident { name, .. } in names {
        let Some(at) = fields.iter().position(|field| field.name == *name) else {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                format!("column \"{name}\" not in WITH query column list"),
            ));
        };
        if parts.iter().any(|(other, _)| other == name) {
            return Err(SqlError::new(
                state::DUPLICATE_COLUMN,
                format!("column \"{name}\" specified more than once"),
            ));
        }
        parts.push((name, fields[at].column(at)));
    }
    let ty =
        Type::collated_record(parts.iter().map(|(name, expr)| {
            ((*name).to_owned(), expr.ty, expr.modifier, expr.collation.unless_default())
        }));
    Ok(Expr::new(Kind::Row(parts.into_iter().map(|(_, expr)| expr).collect()), ty))
}

/// Extends the select list of the recursive term by these columns of the working table.
pub(super) fn with_carried_columns<'a>(
    step: &'a QueryBody,
    cte: &str,
    added: &[Field],
) -> Result<Cow<'a, QueryBody>> {
    let mut select = match step {
        _ if added.is_empty() => return Ok(Cow::Borrowed(step)),
        QueryBody::Paren(inner) if !inner.has_clauses() => {
            return with_carried_columns(&inner.body, cte, added);
        }
        QueryBody::Select(select) => select.clone(),
        _ => {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "with a SEARCH or CYCLE clause, the right side of the UNION must be a SELECT",
            ));
        }
    };
    let table =
        select.from.iter().find_map(|tree| alias_of(tree, cte)).ok_or_else(|| {
            SqlError::unsupported("SEARCH or CYCLE with a recursive reference in a subquery")
        })?;
    for field in added {
        let name = QualifiedName { qualifiers: vec![Ident::quoted(table)], last: Ident::quoted(&field.name) };
        select.items.push(SelectItem::of(ast::Expr::Column(name), None));
    }
    Ok(Cow::Owned(QueryBody::Select(select)))
}

fn alias_of<'a>(tree: &'a JoinTree, cte: &'a str) -> Option<&'a str> {
    std::iter::once(&tree.first).chain(tree.joins.iter().map(|join| &join.right)).find_map(
        |item| match item {
            TableRef::Table { name, alias, .. } if name.qualifiers.is_empty() && name.name() == cte => {
                Some(alias.as_ref().map_or(cte, |alias| &alias.name.name))
            }
            TableRef::Nested { tree, alias: None } => alias_of(tree, cte),
            _ => None,
        },
    )
}
