//! `GRAPH_TABLE`. It becomes a `UNION ALL` of joins, one for each combination of element tables that can match the pattern.

mod definition;
mod groups;
mod joins;
mod pattern;
mod quantified;
mod statement;
mod variables;

pub use definition::{Term, elements_of, stored_form};
pub use statement::graph_statement;

use super::scope::Origin;
use super::select::refuse_aggregates;
use super::{Binder, Query, Scope, settle};
use groups::Groups;
use joins::Components;
use pattern::{Assignment, Hop, Pattern, VariableKind};
use quantified::Quantified;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Relation, View};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{GraphTable, QualifiedName};
use trandb_sql_types::value::Value;
use variables::{Binding, null_for};

/// Returns a balanced tree of appends.
fn union_all(mut plans: Vec<Plan>) -> Plan {
    if plans.len() == 1 {
        return plans.remove(0);
    }
    let second = Box::new(union_all(plans.split_off(plans.len() / 2)));
    Plan::Append { first: Box::new(union_all(plans)), second }
}

impl Binder<'_> {
    /// `scope` has no fields. Its parent shows the items to the left.
    pub(super) fn graph_table(&self, table: &GraphTable, scope: &Scope<'_>) -> Result<Query> {
        let graph = self.graph_named(&table.graph)?;
        let elements = elements_of(&graph)?;
        let pattern = Pattern::new(&graph, &elements, &table.paths)?;
        let assignments = pattern.assignments()?;

        let Query { plan, mut fields } = self.graph_branch(table, &pattern, assignments.first(), scope)?;
        let others = assignments
            .iter()
            .skip(1)
            .map(|one| Ok(self.graph_branch(table, &pattern, Some(one), scope)?.plan));
        let plans = [Ok(plan)].into_iter().chain(others).collect::<Result<_>>()?;
        fields.iter_mut().for_each(|field| field.origin = Origin::Derived);
        Ok(settle(Query { plan: union_all(plans), fields }))
    }

    fn graph_named(&self, written: &QualifiedName) -> Result<Arc<View>> {
        let name = self.environment.catalog.object_name(written)?;
        self.require_schema(&name)?;
        match self.environment.catalog.relation_or_graph(&name, &self.environment.path)? {
            Relation::View(view) if view.graph.is_some() => {
                self.require(view.id, Privileges::SELECT)?;
                self.mention_relation(written, view.id);
                self.body.named_objects.borrow_mut().push(view.id);
                self.refer_to_relation(view.id, (written, &name.name), None, &[]);
                Ok(view)
            }
            _ => Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a property graph"))),
        }
    }

    /// Binds the query for one assignment. Without any, it has no rows.
    fn graph_branch(
        &self,
        table: &GraphTable,
        pattern: &Pattern<'_>,
        assignment: Option<&Assignment>,
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let binding = |(number, variable)| {
            self.binding(
                pattern,
                variable,
                &assignment.map(|one| pattern.tables_of(number, one)).unwrap_or_default(),
            )
        };
        let bindings: Vec<Binding> =
            pattern.variables.iter().enumerate().map(binding).collect::<Result<_>>()?;
        let scope = Scope {
            fields: bindings.iter().flat_map(|binding| binding.fields.clone()).collect(),
            ..scope.clone()
        };

        let single = pattern.variables.iter().filter(|variable| variable.kind != VariableKind::Group);
        let written = single.flat_map(|variable| variable.conditions.iter().copied()).chain(&table.condition);
        let mut conditions: Vec<Expr> =
            written.map(|expr| self.boolean(self.expr(expr, &scope)?, "WHERE")).collect::<Result<_>>()?;
        let (mut outputs, fields) = self.outputs(&table.columns, &scope)?;
        let mut groups = Groups::new(pattern, &bindings);
        for exprs in [&mut conditions, &mut outputs] {
            exprs.iter_mut().try_for_each(|expr| groups.extract(expr))?;
            refuse_aggregates(exprs, "GRAPH_TABLE")?;
        }

        let quantified = Quantified { binder: self, pattern, bindings: &bindings, scope: &scope };
        let matches = match assignment {
            Some(assignment) => matches(&quantified, assignment, groups)?,
            None => no_matches(&quantified, &groups)?,
        };
        Ok(Query { plan: matches.filter(conditions).project(outputs), fields })
    }
}

/// Returns a plan for the fields of all variables, followed by the results of the aggregates.
fn matches(quantified: &Quantified<'_, '_>, assignment: &Assignment, mut groups: Groups<'_>) -> Result<Plan> {
    let Quantified { binder, pattern, bindings, .. } = *quantified;
    let single = |variable: usize| {
        bindings[variable]
            .instances
            .first()
            .filter(|_| pattern.variables[variable].kind != VariableKind::Group)
    };
    let plans = (0..bindings.len())
        .map(|variable| single(variable).map_or(Plan::Nothing, |instance| instance.plan.clone()));
    let mut parts = Components::new(plans.collect());

    let (fixed, mut others): (Vec<_>, Vec<_>) =
        pattern.hops.iter().zip(&assignment.orientations).partition(|(hop, _)| hop.quantifier.is_none());
    for (hop, orientations) in fixed {
        binder.join_edge(pattern, (hop, orientations[0]), bindings, &mut parts)?;
    }
    while !others.is_empty() {
        // The optimizer does not reorder traversals, so those next to a condition come first.
        let is_restricted = |hop: &Hop| {
            let mut filtered =
                (0..bindings.len()).filter(|variable| !pattern.variables[*variable].conditions.is_empty());
            filtered.any(|variable| hop.vertices.iter().any(|vertex| parts.are_joined(variable, *vertex)))
        };
        let (hop, orientations) =
            others.remove(others.iter().position(|(hop, _)| is_restricted(hop)).unwrap_or(0));
        quantified.join(hop, orientations, std::mem::take(&mut groups.aggregates[hop.edge]), &mut parts)?;
    }
    (1..bindings.len()).for_each(|variable| parts.join(0, variable));

    let fields = bindings.iter().enumerate().flat_map(|(variable, binding)| match single(variable) {
        Some(instance) => parts.placed(variable, &instance.values),
        None => binding.fields.iter().map(null_for).collect(),
    });
    let results = groups.results.into_iter().flat_map(|(variable, result)| parts.placed(variable, &[result]));
    let columns = fields.chain(results).collect();
    Ok(parts.plan_of(0).take().project(columns))
}

/// Like `matches`, for a pattern that no tables can match. Its conditions must still be valid.
fn no_matches(quantified: &Quantified<'_, '_>, groups: &Groups<'_>) -> Result<Plan> {
    for hop in quantified.pattern.hops.iter().filter(|hop| hop.quantifier.is_some()) {
        quantified.conditions(hop)?;
    }
    let results = groups.results.iter().map(|(_, result)| Expr::value(Value::Null, result.ty));
    Ok(Plan::Nothing.limit(0).project(quantified.scope.fields.iter().map(null_for).chain(results).collect()))
}
