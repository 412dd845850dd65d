//! `UNION`, `INTERSECT` and `EXCEPT`. Equal rows are found by grouping on all columns.

use super::scope::columns;
use super::{Binder, Field, Query};
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Derivation, Expr, Grouping, Kind, Plan, SetOperation};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::SetOperator;
use trandb_sql_types::value::Value;

impl Binder<'_> {
    pub(super) fn combine(
        &self,
        operator: SetOperator,
        all: bool,
        mut left: Query,
        mut right: Query,
    ) -> Result<Query> {
        let (what, operation) = match operator {
            SetOperator::Union => ("UNION", None),
            SetOperator::Intersect => ("INTERSECT", Some(SetOperation::Intersect)),
            SetOperator::Except => ("EXCEPT", Some(SetOperation::Except)),
        };
        if left.fields.len() != right.fields.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                format!("each {what} query must have the same number of columns"),
            ));
        }
        for column in 0..left.fields.len() {
            let known =
                [&left, &right].iter().map(|side| side.fields[column].ty).find(|ty| *ty != Type::Unknown);
            for side in [&mut left, &mut right] {
                self.infer_column(side, column, known.unwrap_or(Type::Text))?;
            }
        }

        let (mut lefts, mut rights, mut fields) = (Vec::new(), Vec::new(), Vec::new());
        for (index, (left, right)) in left.fields.iter().zip(&right.fields).enumerate() {
            let column = |field: &Field| Expr::column(index, field.ty, field.modifier);
            let (mut pair, ty) = self.unify(vec![column(left), column(right)], what)?;
            rights.extend(pair.pop());
            lefts.extend(pair.pop());
            let modifier = if (left.ty, left.modifier) == (right.ty, right.modifier) {
                left.modifier
            } else {
                Modifier::NONE
            };
            let collation = self.combined(self.field_collation(left), self.field_collation(right))?;
            let collation = if ty.is_collatable() { collation.as_implicit() } else { Derivation::DEFAULT };
            fields.push(Field { collation, ..Field::new(left.name.clone(), ty, modifier) });
        }
        let groups: Vec<Expr> = columns(&fields);
        let plan = match operation {
            None => union(self, all, append(cast(left.plan, lefts), cast(right.plan, rights)), groups)?,
            Some(operation) => {
                let input = append(marked(left.plan, lefts, true), marked(right.plan, rights, false));
                let mark = Expr::column(groups.len(), Type::Bool, Modifier::NONE);
                let is_second = Expr::new(Kind::Not(Box::new(mark.clone())), Type::Bool);
                let aggregates = vec![count_where(mark), count_where(is_second)];
                let counts = Grouping { input, groups, sets: None, aggregates };
                self.grouped(counts, |counts| Plan::Set { operation, all, counts })?
            }
        };
        Ok(Query { plan, fields })
    }
}

fn cast(plan: Plan, exprs: Vec<Expr>) -> Plan {
    match exprs.iter().all(|expr| matches!(expr.kind, Kind::Column { .. })) {
        true => plan,
        false => Plan::Project { input: Box::new(plan), exprs },
    }
}

/// Appends a marker to each row of a plan that identifies its input.
fn marked(plan: Plan, mut exprs: Vec<Expr>, is_first: bool) -> Plan {
    exprs.push(Expr::value(Value::Bool(is_first), Type::Bool));
    Plan::Project { input: Box::new(plan), exprs }
}

fn append(first: Plan, second: Plan) -> Plan {
    Plan::Append { first: Box::new(first), second: Box::new(second) }
}

fn union(binder: &Binder<'_>, all: bool, input: Plan, groups: Vec<Expr>) -> Result<Plan> {
    if all {
        return Ok(input);
    }
    if groups.is_empty() {
        // Rows without columns are all equal.
        let count = Some(Expr::value(Value::Int(1), Type::Int8));
        return Ok(Plan::Limit { input: Box::new(input), count, skip: None });
    }
    binder.grouped(Grouping { input, groups, sets: None, aggregates: Vec::new() }, Plan::Aggregate)
}

fn count_where(condition: Expr) -> Aggregate {
    Aggregate {
        kind: AggregateKind::CountRows,
        args: Vec::new(),
        distinct: false,
        filter: Some(Box::new(condition)),
        order: Vec::new(),
        ty: Type::Int8,
    }
}
