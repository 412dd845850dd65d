//! Binds a quantified edge pattern to a [`Traversal`].

use super::definition::Term;
use super::joins::Components;
use super::pattern::{Hop, Orientation, Pattern};
use super::variables::{Binding, Instance, bare_variable};
use crate::bind::select::refuse_aggregates;
use crate::bind::{Binder, Field, Scope};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::graph::{Element, End};
use trandb_sql_expr::plan::{Aggregate, Endpoint, Expr, Link, Plan, Traversal, Walks, pass_through};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};

/// Binds the quantified edges of a pattern under one assignment.
pub(super) struct Quantified<'a, 'b> {
    pub(super) binder: &'a Binder<'b>,
    pub(super) pattern: &'a Pattern<'a>,
    pub(super) bindings: &'a [Binding],
    /// The fields of all variables.
    pub(super) scope: &'a Scope<'a>,
}

/// A vertex table that walks may pass.
struct Vertices<'a> {
    element: &'a Element<Term>,
    row: Scope<'static>,
    key: Vec<Expr>,
}

/// Whether equal values of two types have the same representation.
fn are_alike(first: Type, second: Type) -> bool {
    let is_text = |ty| matches!(ty, Type::Text | Type::Varchar);
    first == second || first.is_integer() && second.is_integer() || is_text(first) && is_text(second)
}

impl Quantified<'_, '_> {
    /// Binds the condition on each edge, to the fields of its variable.
    pub(super) fn conditions(&self, hop: &Hop) -> Result<Vec<Expr>> {
        let mut fields = self.bindings[hop.edge].fields.clone();
        if let Some(variable) = fields.first_mut() {
            variable.denied = Some(bare_variable(&variable.name));
        }
        let denied =
            Some(SqlError::unsupported("a reference to another element variable in a quantified pattern"));
        let others = self.bindings.iter().enumerate().filter(|(variable, _)| *variable != hop.edge);
        fields.extend(
            others
                .flat_map(|(_, binding)| &binding.fields)
                .map(|field| Field { denied: denied.clone(), ..field.clone() }),
        );

        let scope = Scope { fields, ..self.scope.clone() };
        let written = self.pattern.variables[hop.edge].conditions.iter();
        let conditions: Vec<Expr> = written
            .map(|expr| self.binder.boolean(self.binder.expr(expr, &scope)?, "WHERE"))
            .collect::<Result<_>>()?;
        refuse_aggregates(&conditions, "the condition of a quantified pattern")?;
        Ok(conditions)
    }

    /// Connects the parts of both vertices by a traversal.
    pub(super) fn join(
        &self,
        hop: &Hop,
        orientations: &[Orientation],
        mut aggregates: Vec<Aggregate>,
        parts: &mut Components,
    ) -> Result<()> {
        let ([left, right], edges) = (hop.vertices, &self.bindings[hop.edge].instances);
        let passed = orientations
            .iter()
            .flat_map(|one| one.vertices)
            .chain([self.bindings[left].instances[0].element]);
        let passed: BTreeSet<usize> = passed.collect();
        let table_of = |element: usize| passed.range(..element).count();
        let (mut tables, mut vertices, mut links) = (Vec::new(), Vec::new(), Vec::new());
        for element in passed.iter().map(|element| &self.pattern.elements[*element]) {
            let (plan, row) = self.binder.element_rows(&element.key[0].table)?;
            let key = self.binder.terms(&element.key, &row)?;
            tables.push(plan.project(key.clone()));
            vertices.push(Vertices { element, row, key });
        }

        let args = aggregates.iter_mut().flat_map(|aggregate| &mut aggregate.args).enumerate();
        let args: Vec<Expr> = args
            .map(|(column, arg)| std::mem::replace(arg, Expr::column(column, arg.ty, arg.modifier)))
            .collect();
        for edge in edges {
            let (plan, ends) =
                (self.edge_rows(hop, edge, &args, &vertices)?, &self.pattern.elements[edge.element].ends);
            let middle = args.len() + ends[0].columns.len();
            let keys = [args.len()..middle, middle..plan.width()];
            for one in orientations.iter().filter(|one| one.edge == edge.element) {
                let ends = [0, 1].map(|side| {
                    (table_of(one.vertices[side]), keys[side ^ usize::from(one.is_flipped)].clone())
                });
                links.push(Link { table: tables.len(), ends, skips_loops: one.skips_loops });
            }
            tables.push(plan);
        }

        parts.join(left, right);
        let [start, end] = hop.vertices.map(|variable| {
            let table = table_of(self.bindings[variable].instances[0].element);
            Endpoint { table, key: parts.placed(variable, &vertices[table].key) }
        });
        let ((min_hops, max_hops), vertex_tables) = (hop.quantifier.unwrap_or_default(), vertices.len());
        parts.append(left, hop.edge, |input| {
            let (is_reversed, walks) = (false, Walks::All);
            Plan::Traverse(Box::new(Traversal {
                input,
                start,
                end,
                is_reversed,
                min_hops,
                max_hops,
                tables,
                vertex_tables,
                links,
                aggregates,
                walks,
            }))
        });
        Ok(())
    }

    /// Returns for each matching edge the aggregates' arguments, and the keys of its source and destination.
    fn edge_rows(
        &self,
        hop: &Hop,
        edge: &Instance,
        args: &[Expr],
        vertices: &[Vertices<'_>],
    ) -> Result<Plan> {
        let mut values = edge.values.clone();
        for end in &self.pattern.elements[edge.element].ends {
            for vertex in vertices.iter().filter(|vertex| vertex.element.alias == end.vertex) {
                values.extend(self.key_of_end(edge, end, vertex)?);
            }
        }
        let conditions = self.conditions(hop)?;
        if conditions.is_empty() && args.is_empty() {
            return Ok(edge.plan.clone().project(values.split_off(edge.values.len())));
        }
        let output = [args, &pass_through(edge.values.len()..values.len())].concat();
        Ok(edge.plan.clone().project(values).filter(conditions).project(output))
    }

    /// Returns the columns of one end of an edge, in the order of the vertex key.
    fn key_of_end(&self, edge: &Instance, end: &End<Term>, vertex: &Vertices<'_>) -> Result<Vec<Expr>> {
        let (columns, referenced) =
            (self.binder.terms(&end.columns, &edge.row)?, self.binder.terms(&end.referenced, &vertex.row)?);
        let column_for = |key: &Expr| {
            let column = &columns[referenced.iter().position(|other| other == key)?];
            (columns.len() == vertex.key.len() && are_alike(column.ty, key.ty)).then(|| column.clone())
        };
        vertex.key.iter().map(column_for).collect::<Option<_>>().ok_or_else(|| {
            SqlError::unsupported(format!(
                "a quantifier on edge table \"{}\"",
                self.pattern.elements[edge.element].alias
            ))
            .detail(format!(
                "It must reference the KEY of vertex table \"{}\", with columns of the same types.",
                end.vertex
            ))
        })
    }
}
