//! Resolves the variables and labels of a graph pattern, and finds the combinations of element tables that can match it.

use super::definition::Term;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::View;
use trandb_sql_catalog::definitions::graph::Element;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, EdgeDirection, ElementPattern, LabelExpr, PathPattern};

/// The combinations of one pattern. Each becomes a join of its own.
const ASSIGNMENTS_MAX: usize = 512;

/// The vertex and edge patterns of one `GRAPH_TABLE`.
const ELEMENTS_MAX: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VariableKind {
    Vertex,
    Edge,
    /// The edges of a quantified pattern.
    Group,
}

pub(super) struct Variable<'a> {
    pub(super) name: Option<&'a str>,
    pub(super) kind: VariableKind,
    pub(super) conditions: Vec<&'a ast::Expr>,
    /// The element tables that satisfy its label expressions.
    candidates: Vec<usize>,
    /// The labels that expose its properties, if a label expression names them.
    labels: BTreeSet<&'a str>,
}

/// An edge pattern, by the numbers of its variables.
pub(super) struct Hop {
    pub(super) edge: usize,
    pub(super) vertices: [usize; 2],
    pub(super) direction: EdgeDirection,
    pub(super) quantifier: Option<(u32, u32)>,
}

/// An edge table in one orientation.
#[derive(Clone, Copy)]
pub(super) struct Orientation {
    pub(super) edge: usize,
    /// The tables of the left and the right vertex.
    pub(super) vertices: [usize; 2],
    /// The destination is on the left.
    pub(super) is_flipped: bool,
    /// The other orientation already matches the loops.
    pub(super) skips_loops: bool,
}

/// One combination of element tables.
#[derive(Clone)]
pub(super) struct Assignment {
    /// For each variable, except those of groups.
    pub(super) elements: Vec<Option<usize>>,
    /// For each hop: one, or with a quantifier all that a walk can take.
    pub(super) orientations: Vec<Vec<Orientation>>,
}

pub(super) struct Pattern<'a> {
    pub(super) graph: &'a View,
    pub(super) elements: &'a [Element<Term>],
    pub(super) variables: Vec<Variable<'a>>,
    pub(super) hops: Vec<Hop>,
}

fn satisfies(element: &Element<Term>, expr: &LabelExpr) -> bool {
    match expr {
        LabelExpr::Label(label) => element.label(&label.name).is_some(),
        LabelExpr::Any => true,
        LabelExpr::Not(inner) => !satisfies(element, inner),
        LabelExpr::And(parts) => parts.iter().all(|part| satisfies(element, part)),
        LabelExpr::Or(parts) => parts.iter().any(|part| satisfies(element, part)),
    }
}

fn too_complex(limit: usize, what: &str) -> SqlError {
    SqlError::new(state::STATEMENT_TOO_COMPLEX, format!("the graph pattern has more than {limit} {what}"))
}

impl<'a> Pattern<'a> {
    pub(super) fn new(
        graph: &'a View,
        elements: &'a [Element<Term>],
        paths: &'a [PathPattern],
    ) -> Result<Self> {
        if paths.iter().map(|path| 1 + 2 * path.steps.len()).sum::<usize>() > ELEMENTS_MAX {
            return Err(too_complex(ELEMENTS_MAX, "elements"));
        }
        let mut pattern = Self { graph, elements, variables: Vec::new(), hops: Vec::new() };
        for path in paths {
            let mut left = pattern.declare(&path.first, VariableKind::Vertex)?;
            for (step, vertex) in &path.steps {
                let edge = pattern.declare(
                    &step.element,
                    step.quantifier.map_or(VariableKind::Edge, |_| VariableKind::Group),
                )?;
                let right = pattern.declare(vertex, VariableKind::Vertex)?;
                pattern.hops.push(Hop {
                    edge,
                    vertices: [left, right],
                    direction: step.direction,
                    quantifier: step.quantifier,
                });
                left = right;
            }
        }
        Ok(pattern)
    }

    /// Returns the number of an element pattern's variable.
    fn declare(&mut self, written: &'a ElementPattern, kind: VariableKind) -> Result<usize> {
        let (name, elements, is_edge) =
            (written.variable.as_ref().map(|name| &*name.name), self.elements, kind != VariableKind::Vertex);
        let number = match self.variables.iter().position(|known| name.is_some() && known.name == name) {
            Some(known) if self.variables[known].kind == kind && kind != VariableKind::Group => known,
            Some(_) => {
                let message = format!(
                    "element variable \"{}\" is declared in incompatible patterns",
                    name.unwrap_or_default()
                );
                return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
            }
            None => {
                let candidates =
                    (0..elements.len()).filter(|element| elements[*element].is_edge() == is_edge).collect();
                self.variables.push(Variable {
                    name,
                    kind,
                    conditions: Vec::new(),
                    candidates,
                    labels: BTreeSet::new(),
                });
                self.variables.len() - 1
            }
        };

        self.variables[number].conditions.extend(&written.condition);
        if let Some(expr) = &written.labels {
            let labels = self.exposed_labels(expr, is_edge)?;
            self.variables[number].labels.extend(labels);
            self.variables[number].candidates.retain(|element| satisfies(&elements[*element], expr));
        }
        Ok(number)
    }

    /// Checks that the labels exist. A negation or a wildcard exposes all labels of the tables that satisfy it.
    fn exposed_labels(&self, expr: &'a LabelExpr, is_edge: bool) -> Result<BTreeSet<&'a str>> {
        spend(STEP * self.elements.len())?;
        let mut matching =
            self.elements.iter().filter(|element| element.is_edge() == is_edge && satisfies(element, expr));
        match expr {
            LabelExpr::Label(label) => {
                matching.next().map(|_| BTreeSet::from([&*label.name])).ok_or_else(|| {
                    let kind = if is_edge { "edge" } else { "vertex" };
                    let message = format!(
                        "{kind} label \"{}\" does not exist in property graph \"{}\"",
                        label.name, self.graph.name
                    );
                    SqlError::new(state::UNDEFINED_OBJECT, message)
                })
            }
            LabelExpr::And(parts) | LabelExpr::Or(parts) => parts
                .iter()
                .try_fold(BTreeSet::new(), |all, part| Ok(&all | &self.exposed_labels(part, is_edge)?)),
            LabelExpr::Not(inner) if let Err(error) = self.exposed_labels(inner, is_edge) => Err(error),
            LabelExpr::Not(_) | LabelExpr::Any => {
                Ok(matching.flat_map(|element| &element.labels).map(|label| &*label.name).collect())
            }
        }
    }

    /// Returns the properties that can be read from a variable.
    pub(super) fn properties(&self, variable: &Variable<'_>) -> BTreeSet<&'a str> {
        let of_kind = self
            .elements
            .iter()
            .filter(|element| element.is_edge() == (variable.kind != VariableKind::Vertex));
        let labels = of_kind.flat_map(|element| &element.labels);
        let exposed =
            labels.filter(|label| variable.labels.is_empty() || variable.labels.contains(&*label.name));
        exposed.flat_map(|label| &label.properties).map(String::as_str).collect()
    }

    fn orientations(&self, hop: &Hop) -> Vec<Orientation> {
        let mut all = Vec::new();
        for &edge in &self.variables[hop.edge].candidates {
            let table = |end: usize| {
                self.elements.iter().position(|vertex| vertex.alias == self.elements[edge].ends[end].vertex)
            };
            let Some((source, destination)) = table(0).zip(table(1)) else { continue };
            if hop.direction != EdgeDirection::Left {
                all.push(Orientation {
                    edge,
                    vertices: [source, destination],
                    is_flipped: false,
                    skips_loops: false,
                });
            }
            if hop.direction != EdgeDirection::Right {
                let skips_loops = hop.direction == EdgeDirection::Any && source == destination;
                all.push(Orientation {
                    edge,
                    vertices: [destination, source],
                    is_flipped: true,
                    skips_loops,
                });
            }
        }
        all
    }

    /// Returns the pairs of vertex tables that a hop can connect, each with its edges.
    fn choices(&self, hop: &Hop) -> Result<Vec<([usize; 2], Vec<Orientation>)>> {
        let all = self.orientations(hop);
        let Some((min, _)) = hop.quantifier else {
            return Ok(all.into_iter().map(|one| (one.vertices, vec![one])).collect());
        };
        let [lefts, rights] = [0, 1].map(|side| {
            Vec::from_iter(
                self.variables[hop.vertices[side]]
                    .candidates
                    .iter()
                    .map(|table| (*table, reachable(&all, *table, side))),
            )
        });
        let mut choices = Vec::new();
        for (left, after) in &lefts {
            for (right, before) in &rights {
                spend(STEP * all.len())?;
                let between = Vec::from_iter(
                    all.iter()
                        .copied()
                        .filter(|one| after.contains(&one.vertices[0]) && before.contains(&one.vertices[1])),
                );
                if !between.is_empty() || min == 0 && left == right {
                    choices.push(([*left, *right], between));
                }
            }
        }
        Ok(choices)
    }

    /// Returns the element tables that a variable reads.
    pub(super) fn tables_of(&self, variable: usize, assignment: &Assignment) -> Vec<usize> {
        let hops = self.hops.iter().zip(&assignment.orientations).filter(|(hop, _)| hop.edge == variable);
        let edges = hops.flat_map(|(_, orientations)| orientations).map(|one| one.edge);
        edges.chain(assignment.elements[variable]).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// None if the variable cannot have that table.
    fn assign(&self, mut assignment: Assignment, variable: usize, element: usize) -> Option<Assignment> {
        let is_consistent = *assignment.elements[variable].get_or_insert(element) == element;
        (is_consistent && self.variables[variable].candidates.contains(&element)).then_some(assignment)
    }

    pub(super) fn assignments(&self) -> Result<Vec<Assignment>> {
        let mut all =
            vec![Assignment { elements: vec![None; self.variables.len()], orientations: Vec::new() }];
        for hop in &self.hops {
            all = product(&all, &self.choices(hop)?, |mut next, (vertices, orientations)| {
                if hop.quantifier.is_none() {
                    next = self.assign(next, hop.edge, orientations[0].edge)?;
                }
                next.orientations.push(orientations.clone());
                self.assign(self.assign(next, hop.vertices[0], vertices[0])?, hop.vertices[1], vertices[1])
            })?;
        }
        for (number, variable) in
            self.variables.iter().enumerate().filter(|(_, variable)| variable.kind == VariableKind::Vertex)
        {
            all = product(&all, &variable.candidates, |next, element| self.assign(next, number, *element))?;
        }
        Ok(all)
    }
}

/// Returns the vertex tables that walks reach from a table on the left (0) or the right (1) side.
fn reachable(all: &[Orientation], from: usize, side: usize) -> BTreeSet<usize> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![from]);
    while let Some(table) = pending.pop() {
        if found.insert(table) {
            pending.extend(
                all.iter().filter(|one| one.vertices[side] == table).map(|one| one.vertices[1 - side]),
            );
        }
    }
    found
}

/// Extends each assignment by each choice that fits it.
fn product<T>(
    all: &[Assignment],
    choices: &[T],
    extend: impl Fn(Assignment, &T) -> Option<Assignment>,
) -> Result<Vec<Assignment>> {
    let mut extended = Vec::new();
    for assignment in all {
        spend(STEP * choices.len() * assignment.elements.len())?;
        extended.extend(
            choices.iter().filter_map(|choice| extend(assignment.clone(), choice)).take(ASSIGNMENTS_MAX + 1),
        );
        if extended.len() > ASSIGNMENTS_MAX {
            return Err(too_complex(ASSIGNMENTS_MAX, "combinations of element tables")
                .hint("Add labels, or use a quantifier."));
        }
    }
    Ok(extended)
}
