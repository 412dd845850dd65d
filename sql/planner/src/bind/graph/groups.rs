//! Aggregates over the edges of a quantified pattern.

use super::pattern::{Pattern, VariableKind};
use super::variables::{Binding, Instance, bare_variable};
use std::collections::BTreeSet;
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Expr, Kind};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::{Result, SqlError, state};

/// Collects the aggregates in expressions on the fields of all variables.
pub(super) struct Groups<'a> {
    pattern: &'a Pattern<'a>,
    bindings: &'a [Binding],
    /// For each field: its variable, and its position among the fields of that.
    owners: Vec<(usize, usize)>,
    /// For each variable, with arguments on its own fields.
    pub(super) aggregates: Vec<Vec<Aggregate>>,
    /// The columns that follow the fields: a variable, and one of the columns that its traversal adds.
    pub(super) results: Vec<(usize, Expr)>,
}

impl<'a> Groups<'a> {
    pub(super) fn new(pattern: &'a Pattern<'a>, bindings: &'a [Binding]) -> Self {
        let owners = bindings
            .iter()
            .enumerate()
            .flat_map(|(variable, binding)| (0..binding.fields.len()).map(move |field| (variable, field)));
        Self {
            pattern,
            bindings,
            owners: owners.collect(),
            aggregates: vec![Vec::new(); bindings.len()],
            results: Vec::new(),
        }
    }

    /// Replaces the aggregates in an expression by columns.
    pub(super) fn extract(&mut self, expr: &mut Expr) -> Result<()> {
        let mut failure = None;
        expr.replace(0, &mut |part, depth| match &part.kind {
            Kind::Aggregate(aggregate) if depth == 0 => {
                self.add(aggregate).map_err(|error| failure = Some(error)).ok()
            }
            Kind::Column { level, index } if *level == depth && self.is_group(self.owners[*index].0) => {
                let name = &self.bindings[self.owners[*index].0].fields[0].name;
                let message = format!(
                    "variable \"{name}\" of a quantified pattern must be used in an aggregate function"
                );
                failure.get_or_insert(SqlError::new(state::GROUPING_ERROR, message));
                None
            }
            _ => None,
        });
        failure.map_or(Ok(()), Err)
    }

    fn is_group(&self, variable: usize) -> bool {
        self.pattern.variables[variable].kind == VariableKind::Group
    }

    fn add(&mut self, aggregate: &Aggregate) -> Result<Expr> {
        if aggregate.filter.is_some()
            || !aggregate.order.is_empty()
            || matches!(aggregate.kind, AggregateKind::Absent(_))
        {
            return Err(SqlError::unsupported("FILTER, ORDER BY or GROUPING in an aggregate of GRAPH_TABLE"));
        }
        let mut used = BTreeSet::new();
        aggregate
            .args
            .iter()
            .for_each(|arg| arg.columns(0, &mut |column| used.extend([self.owners[column]])));
        let is_only_group = |(variable, _): &&(usize, usize)| {
            self.is_group(*variable) && used.iter().all(|other| other.0 == *variable)
        };
        let Some(&(variable, first_field)) = used.first().filter(is_only_group) else {
            let message =
                "an aggregate in GRAPH_TABLE must use the variable of one quantified pattern, and no other";
            return Err(SqlError::new(state::GROUPING_ERROR, message));
        };

        let args = aggregate.args.iter().map(|arg| arg.moved(&|column| self.owners[column].1)).collect();
        let (own, binding) = (Aggregate { args, ..aggregate.clone() }, &self.bindings[variable]);
        let column = if counts_edges(&own, binding) {
            0
        } else if first_field == 0 {
            return Err(bare_variable(&binding.fields[0].name));
        } else {
            self.aggregates[variable].push(own);
            self.aggregates[variable].len()
        };
        self.results.push((variable, Expr::column(column, aggregate.ty, Modifier::NONE)));
        Ok(Expr::column(self.owners.len() + self.results.len() - 1, aggregate.ty, Modifier::NONE))
    }
}

/// Whether it counts the variable itself, or a property that is never NULL.
fn counts_edges(aggregate: &Aggregate, binding: &Binding) -> bool {
    let is_not_null = |instance: &Instance, field: usize| {
        instance.values[field].as_column().is_some_and(|column| instance.never_null.contains(&column))
    };
    let counted = aggregate.args[0]
        .as_column()
        .filter(|_| aggregate.kind == AggregateKind::Count && !aggregate.distinct);
    counted.is_some_and(|field| {
        field == 0 || binding.instances.iter().all(|instance| is_not_null(instance, field))
    })
}
