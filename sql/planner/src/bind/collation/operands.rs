//! Collates the operands of comparisons, and the keys of sorts and groups.

use crate::bind::Binder;
use trandb_sql_catalog::definitions::{Column, DEFAULT_COLLATION, ObjectId, Table};
use trandb_sql_expr::functions::collation::STALE;
use trandb_sql_expr::plan::{Expr, Grouping, Kind, Plan, pass_through};
use trandb_sql_types::data_types::{Attribute, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Comparison, Value};

const HINT: &str = "Use the COLLATE clause to set the collation explicitly.";

/// The property of its operands that an operation depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::bind) enum Purpose {
    Equality,
    Order,
}

impl From<Comparison> for Purpose {
    fn from(op: Comparison) -> Self {
        if matches!(op, Comparison::Equal | Comparison::NotEqual) { Self::Equality } else { Self::Order }
    }
}

pub(super) fn indeterminate(operation: &str) -> SqlError {
    let message = format!("could not determine which collation to use for {operation}");
    SqlError::new(state::INDETERMINATE_COLLATION, message).hint(HINT)
}

/// Makes a read of a table with a stale collation fail when it runs. Views of the table still bind.
pub(in crate::bind) fn guard_version(table: &Table, rows: Plan) -> Plan {
    if !table.has_stale_collation() {
        return rows;
    }
    let mut count = Expr::value(Value::Int(table.id.into()), Type::Int8);
    count.pass_to(STALE, Value::Bool(true));
    Plan::Limit { input: Box::new(rows), count: Some(count), skip: None }
}

impl Binder<'_> {
    /// The argument of [`Expr::collate_by`]. NULL if the values can be compared as they are.
    fn rule(&self, ty: Type, collation: ObjectId, purpose: Purpose) -> Result<Value> {
        let catalog = &self.environment.catalog;
        let collator = match ty {
            Type::Array(element) => return self.rule(*element, collation, purpose),
            Type::Composite(handle) => {
                let composite = handle.composite()?;
                let rule = |field: &Attribute| {
                    let collation =
                        field.collation.unwrap_or_else(|| catalog.type_collation(field.ty, field.modifier));
                    self.rule(field.ty, collation, purpose)
                };
                let rules = composite.attributes.iter().map(rule).collect::<Result<Vec<_>>>()?;
                return Ok(if rules.iter().all(Value::is_null) {
                    Value::Null
                } else {
                    Value::Record(rules.into())
                });
            }
            // The collation of a database is deterministic.
            _ if collation == DEFAULT_COLLATION && purpose == Purpose::Equality => None,
            Type::Jsonb | Type::Record => catalog.collator(DEFAULT_COLLATION, Type::Text),
            Type::Unknown => catalog.collator(collation, Type::Text),
            _ if collation == 0 && ty.is_collatable() => return Err(indeterminate("string comparison")),
            _ => catalog.collator(collation, ty),
        };
        let needed = collator.filter(|collator| purpose == Purpose::Order || !collator.is_deterministic);
        Ok(needed.map_or(Value::Null, |collator| Value::Bytes(collator.to_bytes().into())))
    }

    /// Whether a column has fields whose collations decide its equality, or with `is_ordered` its order. Keys store fields by their bytes.
    pub fn has_collated_fields(&self, column: &Column, is_ordered: bool) -> bool {
        let purpose = if is_ordered { Purpose::Order } else { Purpose::Equality };
        !column.ty().is_collatable()
            && !matches!(self.rule(column.ty(), DEFAULT_COLLATION, purpose), Ok(Value::Null))
    }

    /// Collates derived expressions that are compared with each other. Returns whether that was necessary.
    pub(super) fn collate(&self, operands: &mut [&mut Expr], purpose: Purpose) -> Result<bool> {
        // Row constructors are compared field by field.
        if let [Expr { kind: Kind::Row(left), ty: Type::Record, .. }, Expr { kind: Kind::Row(right), .. }] =
            operands
        {
            let mut pairs = left.iter_mut().zip(right);
            return pairs
                .try_fold(false, |any, (left, right)| Ok(self.collate(&mut [left, right], purpose)? || any));
        }
        if let [Expr { kind: Kind::Row(fields), ty: Type::Record, .. }] = operands {
            return fields
                .iter_mut()
                .try_fold(false, |any, field| Ok(self.collate(&mut [field], purpose)? || any));
        }

        let collation = self.common_collation(operands.iter().map(|operand| &**operand))?;
        let rule = self.rule(operands[0].ty, collation.id(), purpose)?;
        if !rule.is_null() {
            operands.iter_mut().for_each(|operand| operand.collate_by(rule.clone()));
        }
        Ok(!rule.is_null())
    }

    /// Collates an expression by which rows are sorted or grouped.
    pub(in crate::bind) fn collated_key(&self, key: Expr, purpose: Purpose) -> Result<Expr> {
        let mut key = self.derived(key)?;
        if key.collation.id() == 0 {
            return Err(SqlError::new(
                state::COLLATION_MISMATCH,
                "collation mismatch between implicit collations",
            )
            .hint(HINT));
        }
        self.collate(&mut [&mut key], purpose)?;
        Ok(key)
    }

    /// Builds a plan whose groups follow the collations of their keys.
    pub(in crate::bind) fn grouped(
        &self,
        mut grouping: Grouping,
        build: impl FnOnce(Box<Grouping>) -> Plan,
    ) -> Result<Plan> {
        self.require_equality(&grouping.groups)?;
        let keys = grouping.groups.into_iter().map(|key| self.collated_key(key, Purpose::Equality));
        grouping.groups = keys.collect::<Result<_>>()?;
        let collated = grouping.groups.iter().enumerate().filter(|(_, key)| key.is_collated());
        let collated: Vec<(usize, Type)> = collated.map(|(at, key)| (at, key.ty)).collect();

        let plan = build(Box::new(grouping));
        if collated.is_empty() {
            return Ok(plan);
        }
        let mut columns = pass_through(0..plan.width());
        for (at, ty) in collated {
            columns[at].ty = ty;
            columns[at].uncollate();
        }
        Ok(plan.project(columns))
    }
}
