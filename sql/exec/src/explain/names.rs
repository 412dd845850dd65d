//! Prints the expressions of a plan with the names of their columns.

use trandb_sql_catalog::definitions::Table;
use trandb_sql_expr::functions::collation::{COLLATE, UNCOLLATE};
use trandb_sql_expr::plan::{Access, Expr, KeyValues, Kind, Plan, Test};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::to_text;

/// The characters of a computed column's name. Names nest, so they would grow without bound.
const NAME_MAX: usize = 60;

/// The names of the current row's columns, and then those of the enclosing rows.
#[derive(Clone, Copy)]
pub(super) struct ColumnNames<'a> {
    pub(super) columns: &'a [String],
    pub(super) outer: Option<&'a ColumnNames<'a>>,
}

impl ColumnNames<'_> {
    fn column(&self, level: usize, index: usize) -> String {
        match (level, self.outer) {
            (0, _) => self.columns.get(index).cloned().unwrap_or_else(|| format!("#{index}")),
            (_, Some(outer)) => outer.column(level - 1, index),
            (_, None) => format!("outer #{index}"),
        }
    }

    fn list(&self, exprs: &[Expr], separator: &str) -> String {
        exprs
            .iter()
            .filter(|expr| expr.ty != Type::Internal)
            .map(|expr| self.show(expr))
            .collect::<Vec<_>>()
            .join(separator)
    }

    pub(super) fn show(&self, expr: &Expr) -> String {
        match &expr.kind {
            Kind::Const(value) if value.is_null() => "NULL".to_owned(),
            Kind::Const(value) if expr.ty == Type::Bool => value.is_true().to_string(),
            Kind::Const(value) if expr.ty.is_number() => to_text(value, expr.ty),
            Kind::Const(value) => format!("'{}'", to_text(value, expr.ty)),
            Kind::Call { .. } if let (operand, Some(collator)) = expr.split_collator() => {
                format!("{} COLLATE \"{collator}\"", self.show(operand))
            }
            Kind::Call { function, args } if function.applies_collation() => match function.name {
                COLLATE | UNCOLLATE => self.show(&args[0]),
                name => format!("{}({})", name.trim_start_matches(':'), self.show(&args[0])),
            },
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
            Kind::Subplan(subplan)
                if let trandb_sql_expr::plan::SubplanKind::Routine(call) = &subplan.what =>
            {
                let args: Vec<String> = call.args.iter().map(|arg| self.show(arg)).collect();
                format!("{}({})", call.routine.name, args.join(", "))
            }
            Kind::Subplan(_) if expr.subplan().is_some() => "(subquery)".to_owned(),
            _ => "(expression)".to_owned(),
        }
    }
}

/// The name of a table's column, or the expression of a hidden one.
pub(super) fn column_name(table: &Table, ordinal: usize) -> String {
    let column = trandb_sql_catalog::row_version::scan_column(table, ordinal);
    column
        .generated
        .as_deref()
        .filter(|_| column.is_computed())
        .map_or_else(|| column.name.clone(), trandb_sql_planner::bind::function_ids::without_ids)
}

/// The names of a plan's output columns.
pub(super) fn output_names(plan: &Plan) -> Vec<String> {
    let computed = |input: &Plan, exprs: &[Expr]| {
        let names = ColumnNames { columns: &output_names(input), outer: None };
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
pub(super) fn index_condition(access: &Access, table: &Table, names: ColumnNames<'_>) -> String {
    let columns = &access.index_of(table).columns;
    let name = |at: usize| {
        table.place(columns[at].column).map_or_else(String::new, |ordinal| column_name(table, ordinal))
    };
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
    for search in &access.searches {
        let (column, sign, operand) =
            (name(search.column.position), search.sign, names.show(&search.operand));
        parts.push(if search.is_any {
            format!("{column} {sign} ANY ({operand})")
        } else {
            format!("{column} {sign} {operand}")
        });
    }
    for condition in access.spatial.iter().flat_map(|search| &search.conditions) {
        let operand = names.show(&condition.operand);
        parts.push(match &condition.distance {
            Some(distance) => format!("{} within {} of {operand}", name(0), names.show(distance)),
            None => format!("{} && {operand}", name(0)),
        });
    }
    parts.join(" AND ")
}
