//! Grouping: moves aggregates out of expressions into a plan node.

use super::scope::Origin;
use super::{Binder, Field, Scope};
use std::collections::BTreeSet;
use trandb_sql_expr::functions::system::constraint_of;
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Expr, Grouping, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, GroupBy};

/// The grouping keys of a query.
pub(super) struct Groups {
    exprs: Vec<Expr>,
    sets: Option<Vec<Vec<usize>>>,
    /// For each expression, the output column that `GROUP BY` named it by. Two output columns are two groups, even if they are equal.
    outputs: Vec<Option<usize>>,
    is_there: bool,
}

impl Groups {
    fn is_in_all_sets(&self, at: usize) -> bool {
        self.sets.iter().flatten().all(|set| set.contains(&at))
    }

    /// A direct argument of an ordered-set aggregate must have one value for each group.
    fn check_direct(&self, arg: &Expr, depends: &dyn Fn(usize) -> bool) -> Result<()> {
        let mut result = Ok(());
        arg.columns(
            0,
            &mut |index| match self.exprs.iter().position(|group| group.as_column() == Some(index)) {
                Some(at) if !self.is_in_all_sets(at) => {
                    result = Err(SqlError::unsupported(
                        "a direct argument that is computed from a column of grouping sets",
                    ))
                }
                None if !depends(index) => {
                    result = Err(SqlError::new(
                        state::GROUPING_ERROR,
                        "direct arguments of an ordered-set aggregate must use only grouped columns",
                    ))
                }
                _ => {}
            },
        );
        if self.exprs.contains(arg) { Ok(()) } else { result }
    }
}

/// The limit on grouping sets in one query.
const SETS_MAX: usize = 4096;

fn check_sets(count: usize) -> Result<()> {
    if count <= SETS_MAX {
        return Ok(());
    }
    Err(SqlError::new(
        state::STATEMENT_TOO_COMPLEX,
        format!("too many grouping sets present (maximum {SETS_MAX})"),
    ))
}

/// Expands an item of `GROUP BY`. `place` returns the number of a grouping expression.
fn grouping_sets(
    item: &GroupBy,
    place: &mut dyn FnMut(&ast::Expr) -> Result<usize>,
) -> Result<Vec<Vec<usize>>> {
    let mut each = |lists: &[Vec<ast::Expr>]| -> Result<Vec<Vec<usize>>> {
        lists.iter().map(|list| list.iter().map(&mut *place).collect()).collect()
    };
    Ok(match item {
        GroupBy::Expr(expr) => vec![vec![place(expr)?]],
        GroupBy::List(list) => each(std::slice::from_ref(list))?,
        GroupBy::Rollup(lists) => {
            let lists = each(lists)?;
            (0..=lists.len()).rev().map(|count| lists[..count].concat()).collect()
        }
        GroupBy::Cube(lists) if lists.len() > 12 => {
            return Err(SqlError::new(state::TOO_MANY_COLUMNS, "CUBE is limited to 12 elements"));
        }
        GroupBy::Cube(lists) => {
            let lists = each(lists)?;
            let chosen = |bits: usize| {
                (0..lists.len()).filter(|at| bits >> at & 1 == 1).flat_map(|at| lists[at].clone()).collect()
            };
            (0..1 << lists.len()).rev().map(chosen).collect()
        }
        GroupBy::Sets(items) => {
            let mut sets = Vec::new();
            for item in items {
                sets.extend(grouping_sets(item, place)?);
                check_sets(sets.len())?;
            }
            sets
        }
    })
}

impl Binder<'_> {
    pub(super) fn group_exprs(
        &self,
        select: &ast::Select,
        outputs: &[Expr],
        fields: &[Field],
        names: &Scope<'_>,
    ) -> Result<Groups> {
        let items = &select.group_by;
        let mut exprs: Vec<Expr> = Vec::new();
        let mut named: Vec<Option<usize>> = Vec::new();
        let mut count = 0;
        let mut place = |item: &ast::Expr| -> Result<usize> {
            count += 1;
            super::bounds::check_columns(count)?;
            // A name means a column of a table first, and an output only if there is none.
            let is_name = item.as_name().is_some();
            let is_own = |expr: &Expr| matches!(expr.kind, Kind::Column { level: 0, .. });
            let column = if is_name { self.expr(item, names).ok().filter(is_own) } else { None };
            let (expr, output) = match column {
                Some(column) => (column, None),
                None => match self.output_named(item, (outputs, fields), "GROUP BY")? {
                    Some(at) => (self.copy(&outputs[at])?, Some(at)),
                    None => (self.settled(self.expr(item, names)?)?, None),
                },
            };
            super::select::refuse_combining(&expr, "GROUP BY")?;
            let expr = self.derived(expr)?;
            let output = output.or_else(|| outputs.iter().position(|other| *other == expr));
            let is_same = |(other, name): (&Expr, &Option<usize>)| {
                *other == expr && *name == output && other.collation.id() == expr.collation.id()
            };
            let at = exprs.iter().zip(&named).position(is_same).unwrap_or(exprs.len());
            if at == exprs.len() {
                exprs.push(expr);
                named.push(output);
            }
            Ok(at)
        };
        // Each item yields some sets, and the result is their cross product.
        let mut sets: Vec<Vec<usize>> = vec![Vec::new()];
        let has_sets = items.iter().any(|item| match item {
            GroupBy::Expr(_) => false,
            GroupBy::List(list) => list.is_empty(),
            _ => true,
        });
        for item in items {
            let choices = grouping_sets(item, &mut place)?;
            check_sets(sets.len() * choices.len())?;
            if let [only] = &choices[..] {
                sets.iter_mut().for_each(|set| set.extend(only));
                continue;
            }
            sets = sets
                .iter()
                .flat_map(|set| choices.iter().map(move |choice| [&set[..], choice].concat()))
                .collect();
        }
        if select.group_distinct {
            let mut seen = BTreeSet::new();
            sets.retain(|set| seen.insert(BTreeSet::from_iter(set.clone())));
        }
        Ok(Groups { exprs, sets: has_sets.then_some(sets), outputs: named, is_there: !items.is_empty() })
    }

    /// Adds a grouping node above `input` if the query needs one, and rewrites `exprs` to refer to its columns. Returns the number of
    /// columns. `origins` has the output column that each of `exprs` is or names.
    pub(super) fn group(
        &self,
        input: &mut Plan,
        mut groups: Groups,
        mut having: Option<Expr>,
        exprs: &mut [&mut Expr],
        origins: &[Option<usize>],
        fields: &[Field],
    ) -> Result<Option<usize>> {
        let has_aggregate = |expr: &Expr| expr.has_aggregate(0);
        let is_grouped = groups.is_there || having.is_some() || exprs.iter().any(|expr| has_aggregate(expr));
        if !is_grouped {
            return Ok(None);
        }
        let mut aggregates: Vec<Aggregate> = Vec::new();
        let mut error = None;
        let count = groups.exprs.len();
        let depends = |index: usize| self.depends_on_groups(index, &groups, fields);
        for (number, expr) in exprs.iter_mut().map(|expr| &mut **expr).chain(&mut having).enumerate() {
            let origin = origins.get(number).copied().flatten();
            if let Some(at) = groups.outputs.iter().position(|output| origin.is_some() && *output == origin) {
                *expr = Expr::column(at, expr.ty, expr.modifier);
                continue;
            }
            expr.replace(0, &mut |expr, depth| {
                let mut add = |aggregate: Aggregate, expr: &Expr| {
                    let at =
                        aggregates.iter().position(|other| *other == aggregate && !expr.is_volatile()).unwrap_or(aggregates.len());
                    if at == aggregates.len() {
                        aggregates.push(aggregate);
                    }
                    Some(Expr { kind: Kind::Column { level: depth, index: count + at }, ..expr.clone() })
                };
                if depth == 0
                    && let Some(at) = groups.exprs.iter().position(|group| group == expr)
                {
                    return Some(Expr::column(at, expr.ty, expr.modifier));
                }
                if expr.aggregate_level() == Some(depth) {
                    let mut own = expr.clone();
                    own.shift_levels(depth, -depth.cast_signed());
                    let Kind::Aggregate(mut aggregate) = own.kind else { return None };
                    error = error.take().or_else(|| aggregate.direct_args().iter().find_map(|arg| groups.check_direct(arg, &depends).err()));
if aggregate.args.iter().chain(aggregate.filter.as_deref()).any(has_aggregate) {
                        let message = "aggregate function calls cannot be nested";
                        error = Some(SqlError::new(state::GROUPING_ERROR, message));
                    }
                    if let AggregateKind::Absent(_) = aggregate.kind {
                        let place = groups.exprs.iter().position(|group| *group == aggregate.args[0]);
                        if place.is_none() {
                            let message = "arguments to GROUPING must be grouping expressions of the associated query level";
                            error = Some(SqlError::new(state::GROUPING_ERROR, message));
                        }
                        aggregate.kind = AggregateKind::Absent(place.unwrap_or_default() as u16);
                        aggregate.args.clear();
                    }
                    return add(*aggregate, expr);
                }
                let Kind::Column { level, index } = expr.kind else { return None };
                if level != depth {
                    return None;
                }
                let column = Expr::column(index, expr.ty, expr.modifier);
                if let Some(at) = groups.exprs.iter().position(|group| *group == column) {
                    return Some(Expr { kind: Kind::Column { level, index: at }, ..expr.clone() });
                }
                if depends(index) {
                    let first = Aggregate {
                        kind: AggregateKind::First,
                        args: vec![column],
                        distinct: false,
                        filter: None,
                        order: Vec::new(),
                        ty: expr.ty,
                    };
                    return add(first, expr);
                }
                let field = &fields[index];
                let name = field
                    .table
                    .as_ref()
                    .map_or_else(|| field.name.clone(), |table| format!("{table}.{}", field.name));
                let message = format!(
                    "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
                );
                error = Some(SqlError::new(state::GROUPING_ERROR, message));
                None
            });
        }
        if let Some(error) = error {
            return Err(error);
        }
        let width = count + aggregates.len();
        super::select::lift_rows(input, &mut Vec::from_iter(&mut groups.exprs), fields.len());
        let below = std::mem::replace(input, Plan::Nothing);
        let grouping = Grouping { input: below, groups: groups.exprs, sets: groups.sets, aggregates };
        *input = self.grouped(grouping, Plan::Aggregate)?;
        if let Some(condition) = having {
            let below = std::mem::replace(input, Plan::Nothing);
            *input = Plan::Filter { input: Box::new(below), condition };
        }
        Ok(Some(width))
    }

    /// Refuses to group values that have no equality. A stored definition may do so, and compares their text.
    pub(super) fn require_equality(&self, keys: &[Expr]) -> Result<()> {
        let is_incomparable = |ty| matches!(ty, Type::Json | Type::Jsonpath | Type::Point);
        match keys.iter().find(|key| key.ty.contains(&is_incomparable)) {
            Some(key) if self.is_strict() => key.ty.check_equality(),
            _ => Ok(()),
        }
    }

    /// Whether the groups have the whole primary key of a column's table: then the column is the same in all rows of a group.
    fn depends_on_groups(&self, index: usize, groups: &Groups, fields: &[Field]) -> bool {
        let field = &fields[index];
        // A subquery may combine the columns of several rows of one table.
        if field.origin != Origin::Table && field.original_offset == 0 && self.is_strict() {
            return false;
        }
        let Some(table) = field.source.and_then(|(table, _)| self.environment.catalog.table(table)) else {
            return false;
        };
        let is_grouped = |column: u32| {
            groups.exprs.iter().enumerate().any(|(at, group)| match group.kind {
                Kind::Column { level: 0, index } if groups.is_in_all_sets(at) => {
                    fields[index].source == Some((table.id, column)) && fields[index].table == field.table
                }
                _ => false,
            })
        };
        let depends =
            table.has_primary_key() && table.rows.columns.iter().all(|part| is_grouped(part.column));
        if depends {
            self.mention_key(constraint_of(&table.rows));
        }
        depends
    }
}
