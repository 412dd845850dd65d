//! Formats plans for `EXPLAIN`.

use crate::catalog::{Index, Table};
use crate::exec::{Measured, place_of};
use crate::optimize::Estimator;
use crate::plan::{
    Access, Change, ChangeKind, Direction, Expr, Join, JoinKind, KeyValues, Kind, Plan, Scan, SetOperation,
    Test,
};
use crate::types::Type;
use crate::value::{Comparison, to_text};
use std::collections::BTreeMap;

/// The rows that a scan's filter must remove before an index is suggested.
const HINT_FROM: u64 = 1000;

/// The characters of a computed column's name. Names nest, so they would grow without bound.
const NAME_MAX: usize = 60;

/// Formats plans, with what was measured if they ran.
pub(crate) struct Explain<'a> {
    estimator: &'a Estimator<'a>,
    measured: &'a BTreeMap<usize, Measured>,
    lines: Vec<String>,
}

/// The names of the current row's columns, and then those of the enclosing rows.
#[derive(Clone, Copy)]
struct Names<'a> {
    columns: &'a [String],
    outer: Option<&'a Names<'a>>,
}

impl Names<'_> {
    fn column(&self, level: usize, index: usize) -> String {
        match (level, self.outer) {
            (0, _) => self.columns.get(index).cloned().unwrap_or_else(|| format!("#{index}")),
            (_, Some(outer)) => outer.column(level - 1, index),
            (_, None) => format!("outer #{index}"),
        }
    }

    fn list(&self, exprs: &[Expr], separator: &str) -> String {
        exprs.iter().map(|expr| self.show(expr)).collect::<Vec<_>>().join(separator)
    }

    fn show(&self, expr: &Expr) -> String {
        match &expr.kind {
            Kind::Const(value) if value.is_null() => "NULL".to_owned(),
            Kind::Const(value) if expr.ty == Type::Bool => value.is_true().to_string(),
            Kind::Const(value) if expr.ty.is_number() => to_text(value, expr.ty),
            Kind::Const(value) => format!("'{}'", to_text(value, expr.ty)),
            Kind::Param(number) => format!("${}", number + 1),
            Kind::Column { level, index } => self.column(*level, *index),
            Kind::Compare { op, left, right } => {
                format!("({} {} {})", self.show(left), op.sign(), self.show(right))
            }
            Kind::And(parts) => format!("({})", self.list(parts, " AND ")),
            Kind::Or(parts) => format!("({})", self.list(parts, " OR ")),
            Kind::Row(fields) => format!("({})", self.list(fields, ", ")),
            Kind::Coalesce(values) => format!("COALESCE({})", self.list(values, ", ")),
            Kind::Not(inner) => format!("(NOT {})", self.show(inner)),
            Kind::IsNull(inner) => format!("({} IS NULL)", self.show(inner)),
            Kind::Cast { expr: inner, is_explicit: false } => self.show(inner),
            Kind::Cast { expr: inner, .. } => format!("{}::{}", self.show(inner), expr.ty),
            Kind::Call { function, args }
                if args.len() == 2 && !function.name.starts_with(char::is_alphabetic) =>
            {
                format!("({})", self.list(args, &format!(" {} ", function.name)))
            }
            Kind::Call { function, args } => format!("{}({})", function.name, self.list(args, ", ")),
            Kind::In { expr, list } => format!("({} IN ({}))", self.show(expr), self.list(list, ", ")),
            Kind::Quantified { test: Test::Compare(op), left, right, all } => {
                format!(
                    "({} {} {} ({}))",
                    self.show(left),
                    op.sign(),
                    if *all { "ALL" } else { "ANY" },
                    self.show(right)
                )
            }
            Kind::Ahead(ahead) if let crate::plan::AheadKind::Routine(call) = &ahead.what => {
                let args: Vec<String> = call.args.iter().map(|arg| self.show(arg)).collect();
                format!("{}({})", call.routine.name, args.join(", "))
            }
            Kind::Ahead(_) if expr.subplan().is_some() => "(subquery)".to_owned(),
            _ => "(expression)".to_owned(),
        }
    }
}

/// The name of a table's column, or the expression of a hidden one.
fn column_name(table: &Table, ordinal: usize) -> &str {
    let column = &table.columns[ordinal];
    column.generated.as_deref().filter(|_| column.is_computed()).unwrap_or(&column.name)
}

/// The names of a plan's output columns.
fn output_names(plan: &Plan) -> Vec<String> {
    let computed = |input: &Plan, exprs: &[Expr]| {
        let names = Names { columns: &output_names(input), outer: None };
        exprs.iter().map(|expr| names.show(expr).chars().take(NAME_MAX).collect()).collect()
    };
    let mut names: Vec<String> = match plan {
        Plan::Scan(scan) => {
            let name =
                |column| format!("{}.{}", scan.table.name, column_name(&scan.table, scan.ordinal(column)));
            (0..scan.width()).map(name).collect()
        }
        Plan::System(table) => {
            table.columns.iter().map(|(name, _)| format!("{}.{name}", table.name)).collect()
        }
        Plan::Project { input, exprs } => computed(input, exprs),
        Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. } => {
            computed(&grouping.input, &grouping.groups)
        }
        Plan::Join(join) => [output_names(&join.left), output_names(&join.right)].concat(),
        Plan::With { input, .. } => output_names(input),
        _ => plan.parts().1.first().map_or_else(Vec::new, |(input, _)| output_names(input)),
    };
    names.extend((names.len()..plan.width()).map(|index| format!("#{index}")));
    names.truncate(plan.width());
    names
}

/// The keys of one path. Its expressions have these names.
fn index_condition(access: &Access, table: &Table, names: Names<'_>) -> String {
    let columns = &access.index_of(table).columns;
    let name = |at: usize| table.place(columns[at].column).map_or("", |ordinal| column_name(table, ordinal));
    let equal = |(at, values): (usize, &KeyValues)| match values {
        KeyValues::One(value) => format!("{} = {}", name(at), names.show(value)),
        KeyValues::Null => format!("{} IS NULL", name(at)),
        KeyValues::List(list) => format!("{} IN ({} values)", name(at), list.len()),
        KeyValues::Array(array) => format!("{} = ANY ({})", name(at), names.show(array)),
        KeyValues::Subquery(_) => format!("{} IN (subquery)", name(at)),
    };
    let mut parts: Vec<String> = access.prefix.iter().enumerate().map(equal).collect();
    let next = access.prefix.len();
    for (bound, signs) in [(&access.lower, [">", ">="]), (&access.upper, ["<", "<="])] {
        if let Some(bound) = bound {
            let columns = (next..next + bound.exprs.len()).map(name).collect::<Vec<_>>().join(", ");
            let (sign, values) = (signs[usize::from(bound.is_included)], names.list(&bound.exprs, ", "));
            parts.push(if bound.exprs.len() == 1 {
                format!("{columns} {sign} {values}")
            } else {
                format!("({columns}) {sign} ({values})")
            });
        }
    }
    parts.extend(access.skips_nulls.then(|| format!("{} IS NOT NULL", name(next))));
    parts.join(" AND ")
}

/// Suggests an index for a scan that reads many rows to return few.
fn hint(scan: &Scan, rows: u64, removed: u64) -> Option<String> {
    if removed < HINT_FROM.max(4 * rows) || scan.access.index.is_some() || !scan.access.prefix.is_empty() {
        return None;
    }
    let column = Expr::conjuncts_of(scan.filter.as_ref()).into_iter().find_map(|predicate| {
        let Kind::Compare { op: Comparison::Equal, left, right } = &predicate.kind else { return None };
        match (&left.kind, &right.kind) {
            (_, Kind::Const(_) | Kind::Param(_)) => left.as_column(),
            (Kind::Const(_) | Kind::Param(_), _) => right.as_column(),
            _ => None,
        }
    })?;
    let column = &scan.table.columns[scan.ordinal(column)];
    let is_indexed = |index: &Index| index.columns.first().is_some_and(|part| part.column == column.id);
    if scan.table.all_indexes().any(is_indexed) {
        return None;
    }
    let (table, column) = (&scan.table.name, &column.name);
    Some(format!("Hint: CREATE INDEX ON {table} ({column}) would spare reading most of these rows."))
}

fn title_of(change: &Change) -> String {
    let what = match &change.kind {
        ChangeKind::Insert { .. } => "Insert",
        ChangeKind::Update { .. } => "Update",
        ChangeKind::Delete { .. } => "Delete",
        ChangeKind::Merge { .. } => "Merge",
    };
    format!("{what} on {}", change.table.name)
}

impl<'a> Explain<'a> {
    pub(crate) fn new(estimator: &'a Estimator<'a>, measured: &'a BTreeMap<usize, Measured>) -> Self {
        Self { estimator, measured, lines: Vec::new() }
    }

    pub(crate) fn query(mut self, plan: &Plan) -> Vec<String> {
        self.node(plan, 0, None);
        self.lines
    }

    pub(crate) fn change(mut self, change: &Change) -> Vec<String> {
        self.lines.push(title_of(change));
        self.node(change.source(), 2, None);
        self.lines
    }

    /// Writes the lines of one node, and returns the indentation of its inputs.
    fn write(
        &mut self,
        plan: &Plan,
        indent: usize,
        title: &str,
        rows: Option<f64>,
        details: Vec<String>,
    ) -> usize {
        let (arrow, inner) = if indent == 0 { ("", 2) } else { ("->  ", indent + 6) };
        let mut line = format!("{:indent$}{arrow}{title}", "");
        if let Some(rows) = rows {
            line += &format!("  (rows={:.0})", rows.max(1.0));
        }
        if let Some(Measured { runs, rows, time, .. }) = self.measured.get(&place_of(plan)) {
            line += &format!(" (actual time={:.3} rows={rows} loops={runs})", *time as f64 / 1000.0);
        }
        self.lines.push(line);
        self.lines.extend(details.into_iter().map(|detail| format!("{:inner$}{detail}", "")));
        inner
    }

    fn node(&mut self, plan: &Plan, indent: usize, outer: Option<&Names<'_>>) {
        let (exprs, inputs) = plan.parts();
        let columns = match (plan, inputs.first()) {
            (Plan::Scan(_), _) => output_names(plan),
            (Plan::Join(join), _) => [output_names(&join.left), output_names(&join.right)].concat(),
            (_, Some((input, _))) if !exprs.is_empty() => output_names(input),
            _ => Vec::new(),
        };
        let names = Names { columns: &columns, outer };
        let rows = Some(self.estimator.estimate(plan).rows);
        let inner = match plan {
            Plan::Project { input, .. } => {
                self.node(input, indent, outer);
                if indent == 0 { 2 } else { indent + 6 }
            }
            Plan::Scan(scan) => {
                let (title, details) = self.scan(plan, scan, &scan.access, names);
                self.write(plan, indent, &title, rows, details)
            }
            Plan::Join(join) => self.join(plan, join, indent, names),
            _ => {
                let (title, detail) = describe(plan, names);
                let inner = self.write(plan, indent, &title, rows, detail.into_iter().collect());
                inputs.into_iter().for_each(|(input, _)| self.node(input, inner, outer));
                if let Plan::Change(change) = plan {
                    self.node(change.source(), inner, outer);
                }
                inner
            }
        };

        // The subqueries of a scan's keys are copies of those in its filter.
        let exprs = if let Plan::Scan(scan) = plan { scan.filter.iter().collect() } else { exprs };
        for expr in exprs {
            expr.any(&mut |part| {
                if let Some(subplan) = part.subplan() {
                    self.lines.push(format!(
                        "{:inner$}{}",
                        "",
                        if subplan.reaches(1) { "SubPlan" } else { "InitPlan" }
                    ));
                    self.node(subplan, inner + 2, Some(&names));
                }
                false
            });
        }
    }

    /// The title and details of a scan with an access path, whose expressions have these names.
    fn scan(&self, plan: &Plan, scan: &Scan, access: &Access, names: Names<'_>) -> (String, Vec<String>) {
        let table = &scan.table;
        let kind = if access.is_index_only { "Index Only Scan" } else { "Index Scan" };
        let index = &access.index_of(table).name;
        let title = match scan.order {
            _ if access.is_combined() => {
                format!("Index {}", if access.union.is_empty() { "Intersection" } else { "Union" })
            }
            _ if access.finds_one_row(table) => format!("Point Lookup using {index}"),
            Some(Direction::Backward) => format!("{kind} Backward using {index}"),
            None if access.index.is_none() && access.is_unbounded() => "Seq Scan".to_owned(),
            _ => format!("{kind} using {index}"),
        };

        let paths = || std::iter::once(access).chain(&access.union).chain(&access.intersection);
        let condition = |path: &Access| match index_condition(path, table, names) {
            condition if access.is_combined() => {
                Some(format!("Index Cond ({}): {condition}", path.index_of(table).name))
            }
            condition => (!condition.is_empty()).then(|| format!("Index Cond: {condition}")),
        };
        let mut details: Vec<String> = paths().filter_map(condition).collect();
        // One partition has all keys with the same first column.
        let partitions = match access.prefix.first() {
            _ if paths().any(|path| path.prefix.is_empty()) => "all",
            Some(values) if values.is_many() || access.is_combined() => "several",
            _ => "1",
        };
        details.push(format!("Partitions: {partitions}"));

        let columns: Vec<String> =
            (0..scan.width()).map(|column| column_name(table, scan.ordinal(column)).into()).collect();
        details.extend(
            scan.filter
                .iter()
                .map(|filter| format!("Filter: {}", Names { columns: &columns, ..names }.show(filter))),
        );
        let removed = self.measured.get(&place_of(scan)).map_or(0, |scan| scan.left_out);
        let Measured { is_colocated, hash_joins, .. } =
            self.measured.get(&place_of(scan)).copied().unwrap_or_default();
        if hash_joins > 0 {
            details.push(format!("Hash Joins Pushed Down: {hash_joins}"));
        }
        if is_colocated {
            details.push(format!("Co-located Join: {removed} rows removed"));
        } else if hash_joins > 0 {
            details.push(format!("Rows Removed by Filters and Joins: {removed}"));
        } else if removed > 0 {
            details.push(format!("Rows Removed by Filter: {removed}"));
            details.extend(hint(
                scan,
                self.measured.get(&place_of(plan)).map_or(0, |plan| plan.rows),
                removed,
            ));
        }
        (format!("{title} on {}", table.name), details)
    }

    fn join(&mut self, plan: &Plan, join: &Join, indent: usize, names: Names<'_>) -> usize {
        let (left, right) = names.columns.split_at(join.left_width);
        let (left, right) = (Names { columns: left, ..names }, Names { columns: right, ..names });
        let lookup = join.lookup.as_ref().filter(|lookup| lookup.is_preferred);
        let method = match lookup {
            Some(_) => "Lookup",
            None if join.keys.is_empty() => "Nested Loop",
            None => "Hash",
        };
        let kind = if join.kind == JoinKind::Inner { String::new() } else { format!(" {:?}", join.kind) };
        let keys: Vec<String> = join
            .keys
            .iter()
            .map(|(first, second)| format!("{} = {}", left.show(first), right.show(second)))
            .collect();
        let keys = (!keys.is_empty()).then(|| format!("Join Keys: {}", keys.join(" AND ")));
        let filter = join.on.as_ref().map(|on| format!("Join Filter: {}", names.show(on)));
        let has_switched = self.measured.get(&place_of(join)).is_some_and(|join| join.has_switched);
        let switch = has_switched
            .then(|| format!("Switched To: {}", if lookup.is_some() { "Hash" } else { "Lookup" }));
        let (details, rows) =
            ([keys, filter, switch].into_iter().flatten().collect(), self.estimator.estimate(plan).rows);
        let inner = self.write(plan, indent, &format!("{method}{kind} Join"), Some(rows), details);

        self.node(&join.left, inner, names.outer);
        match (&join.right, lookup) {
            (Plan::Scan(scan), Some(lookup)) => {
                let (title, details) = self.scan(&join.right, scan, &lookup.access, left);
                self.write(&join.right, inner, &title, None, details);
            }
            _ => self.node(&join.right, inner, if join.is_lateral { Some(&left) } else { names.outer }),
        }
        inner
    }
}

/// The title and detail of a node other than a scan, a join or a projection.
fn describe(plan: &Plan, names: Names<'_>) -> (String, Option<String>) {
    let title = match plan {
        Plan::Filter { condition, .. } => {
            return ("Filter".into(), Some(format!("Filter: {}", names.show(condition))));
        }
        Plan::Sort { keys, limit, presorted, .. } => {
            let keys: Vec<String> = keys
                .iter()
                .map(|key| names.show(&key.expr) + if key.descending { " DESC" } else { "" })
                .collect();
            let title = match (limit, presorted) {
                (None, _) => "Sort",
                (Some(_), 0) => "Top-N Sort",
                (Some(_), _) => "Incremental Sort",
            };
            return (title.into(), Some(format!("Sort Key: {}", keys.join(", "))));
        }
        Plan::Aggregate(grouping) if !grouping.groups.is_empty() => {
            return (
                "HashAggregate".into(),
                Some(format!("Group Key: {}", names.list(&grouping.groups, ", "))),
            );
        }
        Plan::System(table) => &format!("Catalog Scan on {}", table.name),
        Plan::Sequence(sequence) => &format!("Sequence {}", sequence.name),
        Plan::Rows { calls, .. } => &format!("Function Scan on {}", calls[0].0.function.name),
        Plan::Change(change) => &title_of(change),
        Plan::Aggregate(_) => "Aggregate",
        Plan::Window { .. } => "WindowAgg",
        Plan::Limit { .. } => "Limit",
        Plan::Distinct { .. } => "Unique",
        Plan::Append { .. } => "Append",
        Plan::Set { operation: SetOperation::Intersect, .. } => "HashSetOp Intersect",
        Plan::Set { operation: SetOperation::Except, .. } => "HashSetOp Except",
        Plan::With { .. } => "CTE",
        Plan::Named { .. } => "CTE Scan",
        Plan::Recursive { .. } => "Recursive Union",
        Plan::Lock { .. } => "LockRows",
        Plan::Nothing | Plan::Values(_) | Plan::Scan(_) | Plan::Join(_) | Plan::Project { .. } => "Values",
    };
    (title.to_owned(), None)
}
