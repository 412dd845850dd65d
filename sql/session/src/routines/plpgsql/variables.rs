//! Declarations and assignments.

use super::Interpreter;
use super::exceptions::extra_check;
use crate::routines::{Activation, TRIGGER_VARIABLES, convert, with_field_types};
use crate::statement_result::Typed;
use crate::{Session, shown};
use std::sync::Arc;
use trandb_sql_exec::operators::TriggerCall;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_planner::bind::routines::missing_field;
use trandb_sql_planner::bind::{Binder, Scope};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::Dialect;
use trandb_sql_types::parse::ast::Accessor;
use trandb_sql_types::parse::plpgsql::{Program, Slot, Sql, Target, Variable, VariableType};
use trandb_sql_types::value::{Array, Value, natural_type};

/// The deepest nesting of rows in a record variable. A loop could otherwise build a value that overflows the stack.
const RECORD_DEPTH_MAX: usize = 32;

fn is_deeper(value: &Value, depth: usize) -> bool {
    let parts = match value {
        Value::Record(fields) => &fields[..],
        // The elements of an array have one type.
        Value::Array(array) => match array.elements.iter().find(|element| !element.is_null()) {
            Some(Value::Record(_)) => &array.elements[..],
            _ => &[],
        },
        _ => return false,
    };
    depth == 0 || parts.iter().any(|part| is_deeper(part, depth - 1))
}

/// Sets the variables of a trigger function, and returns the type of its result.
pub(crate) fn pass_trigger(call: &mut Activation<'_>, trigger: &TriggerCall<'_>) -> Declared {
    let catalog = &call.session.transaction().catalog;
    let (schema, table) = catalog
        .object(trigger.relation)
        .and_then(trandb_sql_catalog::definitions::Object::qualified_name)
        .unwrap_or_default();
    let row = |row: &Option<Arc<[Value]>>| (row.clone().map_or(Value::Null, Value::Record), trigger.row_type);
    let elements: Vec<Value> = trigger.args.iter().map(|arg| Value::text(&**arg)).collect();
    let args =
        (!elements.is_empty()).then(|| Arc::new(Array { dimensions: vec![(elements.len(), 0)], elements }));

    let variables: [Typed; TRIGGER_VARIABLES.len()] = [
        row(&trigger.new),
        row(&trigger.old),
        (trigger.name.into(), Type::Name),
        (trigger.when.into(), Type::Text),
        (if trigger.is_for_each_row { "ROW" } else { "STATEMENT" }.into(), Type::Text),
        (trigger.operation.into(), Type::Text),
        (Value::Int(trigger.relation.into()), Type::Oid),
        (table.clone().into(), Type::Name),
        (table.into(), Type::Name),
        (catalog.schema_name(schema).into(), Type::Name),
        (Value::Int(trigger.args.len() as i64), Type::Int4),
        (args.map_or(Value::Null, Value::Array), Type::Array(&Type::Text)),
    ];
    (call.values, call.types) =
        variables.into_iter().map(|(value, ty)| (value, (ty, Modifier::NONE))).unzip();
    (trigger.row_type, Modifier::NONE)
}

/// The type of a variable, unless it depends on another one.
fn declared_type(variable: &Variable, dialect: Dialect, environment: &Environment) -> Result<Declared> {
    let binder = Binder::new(environment, Vec::new());
    match &variable.ty {
        VariableType::Implicit | VariableType::OfVariable(_) | VariableType::Record => {
            Ok((Type::Record, Modifier::NONE))
        }
        VariableType::Cursor => Ok((Type::Refcursor, Modifier::NONE)),
        VariableType::RowOf(name) => Ok((binder.row_type_named(name)?, Modifier::NONE)),
        VariableType::OfColumn(name) => binder
            .type_of_column(name)
            .map_err(|error| SqlError::new(state::SYNTAX_ERROR, error.fields().message.clone())),
        VariableType::Named(name) => match binder.variable_type(name, dialect)? {
            (ty, _) if ty.is_pseudo() && ty != Type::Record => Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("variable \"{}\" has pseudo-type {ty}", variable.name),
            )),
            declared => Ok(declared),
        },
    }
}

pub(crate) fn check_declarations(
    program: &Program,
    session: &mut Session,
    environment: &Environment,
) -> Result<()> {
    for variable in &program.variables {
        let (ty, _) = declared_type(variable, program.dialect, environment)?;
        if let Some(collation) = &variable.collation {
            // The type of another variable is not known yet.
            Binder::new(environment, Vec::new())
                .collation_for(collation, if ty == Type::Record { Type::Text } else { ty })?;
        }
        if variable.shadows && !matches!(variable.ty, VariableType::Implicit | VariableType::Record) {
            let message = format!("variable \"{}\" shadows a previously defined variable", variable.name);
            extra_check(
                &session.settings,
                &mut session.notices,
                "shadowed_variables",
                SqlError::new(state::DUPLICATE_ALIAS, message),
            )?;
        }
    }
    Ok(())
}

/// Whether a value needs no conversion.
#[inline]
fn fits(value: &Value, ty: Type, (to, modifier): Declared) -> bool {
    modifier == Modifier::NONE
        && match (value, to) {
            (Value::Int(_), Type::Int8) if ty.is_integer() => true,
            (Value::Int(number), Type::Int4) if ty.is_integer() => i32::try_from(*number).is_ok(),
            _ => ty == to,
        }
}

impl Interpreter<'_> {
    /// Gives a variable a value together with its type.
    pub(super) fn define(&mut self, slot: Slot, (value, ty): Typed) {
        (self.call.values[slot], self.call.types[slot]) = (value, (ty, Modifier::NONE));
    }

    /// Resolves a variable's type, and assigns its first value.
    pub(super) async fn declare(&mut self, slot: Slot, value: Option<&Sql>) -> Result<()> {
        let (variable, dialect) = (&self.program.variables[slot], self.program.dialect);
        self.call.types[slot] = match variable.ty {
            VariableType::OfVariable(other) if !self.is_record[other] => self.call.types[other],
            _ => {
                self.call.declared_type(slot, |environment| declared_type(variable, dialect, environment))?
            }
        };
        self.is_record[slot] = self.call.types[slot].0 == Type::Record;
        let value = match value {
            Some(value) => self.call.evaluate(value).await?,
            None if variable.cursor.is_some() => (Value::text(&*variable.name), Type::Refcursor),
            None => (Value::Null, Type::Unknown),
        };
        self.assign_variable(slot, value)
    }

    pub(super) fn convert(&mut self, (value, ty): Typed, to: Declared) -> Result<Value> {
        if fits(&value, ty, to) { Ok(value) } else { convert((value, ty), to, &self.call.environment()) }
    }

    pub(super) async fn evaluate_as(&mut self, expr: &Sql, ty: Type) -> Result<Value> {
        let value = self.call.evaluate(expr).await?;
        self.convert(value, (ty, Modifier::NONE))
    }

    pub(super) fn text_of(&mut self, (value, ty): &Typed) -> Option<String> {
        (!value.is_null()).then(|| shown(value, *ty, Some(&self.call.environment())))
    }

    pub(super) async fn evaluate_text(&mut self, expr: &Sql) -> Result<Option<String>> {
        let value = self.call.evaluate(expr).await?;
        Ok(self.text_of(&value))
    }

    pub(super) fn check_assignable(&self, slot: Slot) -> Result<()> {
        const ERROR_IN_ASSIGNMENT: &str = "22005";
        match &self.program.variables[slot] {
            Variable { is_constant: true, name, .. } => {
                Err(SqlError::new(ERROR_IN_ASSIGNMENT, format!("variable \"{name}\" is declared CONSTANT")))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn assign_variable(&mut self, slot: Slot, (value, ty): Typed) -> Result<()> {
        let Variable { name, is_not_null, .. } = &self.program.variables[slot];
        if *is_not_null && value.is_null() {
            let message = format!("null value cannot be assigned to variable \"{name}\" declared NOT NULL");
            return Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, message));
        }
        if !self.is_record[slot] {
            self.call.values[slot] = self.convert((value, ty), self.call.types[slot])?;
        } else if value.is_null() {
            self.define(slot, (value, Type::Record));
        } else if !ty.is_record() {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                "cannot assign non-composite value to a record variable",
            ));
        } else if is_deeper(&value, RECORD_DEPTH_MAX) {
            return Err(SqlError::new(
                state::STATEMENT_TOO_COMPLEX,
                format!("records are nested more than {RECORD_DEPTH_MAX} deep"),
            ));
        } else {
            self.define(slot, with_field_types((value, ty)));
        }
        Ok(())
    }

    pub(super) fn assign(&mut self, Target { slot, field }: &Target, value: Typed) -> Result<()> {
        let Some(name) = field else {
            if matches!(value.0, Value::Int(_))
                && !self.is_record[*slot]
                && fits(&value.0, value.1, self.call.types[*slot])
            {
                self.call.values[*slot].set(value.0);
                return Ok(());
            }
            return self.assign_variable(*slot, value);
        };
        let ty = self.call.types[*slot].0;
        let attributes = ty.attributes().unwrap_or_default();
        let position = attributes.iter().position(|field| *field.name == **name);
        let position =
            position.ok_or_else(|| missing_field(&self.program.variables[*slot].name, ty, name))?;

        let mut fields =
            if let Value::Record(fields) = &self.call.values[*slot] { fields.to_vec() } else { Vec::new() };
        fields.resize(attributes.len(), Value::Null);
        fields[position] = self.convert(value, (attributes[position].ty, attributes[position].modifier))?;
        let record = Value::Record(fields.into());
        if self.is_record[*slot] && !attributes[position].ty.contains(&|ty| ty == Type::Record) {
            // Its type and its depth stay as they are.
            self.call.values[*slot] = record;
            return Ok(());
        }
        self.assign_variable(*slot, (record, ty))
    }

    /// Assigns a row to one row variable, or its fields to a list of variables. Without a row they become NULL.
    pub(super) fn assign_row(
        &mut self,
        targets: &[Target],
        row: Option<Vec<Value>>,
        row_type: Type,
    ) -> Result<()> {
        let attributes = row_type.attributes().unwrap_or_default();
        let row = row.unwrap_or_else(|| vec![Value::Null; attributes.len()]);
        let Some(slot) = self.row_variable(targets) else {
            let types: Vec<Type> = row
                .iter()
                .enumerate()
                .map(|(at, value)| attributes.get(at).map_or_else(|| natural_type(value), |field| field.ty))
                .collect();
            return self.assign_fields(targets, row, types.into_iter());
        };
        let expected = self.call.types[slot].0.attributes().filter(|_| !self.is_record[slot]);
        self.check_field_count(row.len(), expected.map_or(row.len(), |fields| fields.len()))?;
        self.assign_variable(slot, (Value::Record(row.into()), row_type))
    }

    /// The only target, if it takes a whole row.
    pub(super) fn row_variable(&self, targets: &[Target]) -> Option<Slot> {
        let [Target { slot, field: None }] = targets else { return None };
        self.call.types[*slot].0.is_record().then_some(*slot)
    }

    pub(super) fn assign_fields(
        &mut self,
        targets: &[Target],
        row: Vec<Value>,
        types: impl Iterator<Item = Type>,
    ) -> Result<()> {
        self.check_field_count(row.len(), targets.len())?;
        let values = row.into_iter().zip(types).chain(std::iter::repeat((Value::Null, Type::Unknown)));
        targets.iter().zip(values).try_for_each(|(target, value)| self.assign(target, value))
    }

    fn check_field_count(&mut self, actual: usize, expected: usize) -> Result<()> {
        if actual == expected {
            return Ok(());
        }
        let message = "number of source and target fields in assignment does not match";
        extra_check(
            &self.call.session.settings,
            &mut self.call.session.notices,
            "strict_multi_assignment",
            SqlError::new(state::DATATYPE_MISMATCH, message),
        )
    }

    pub(super) async fn assign_part(
        &mut self,
        slot: Slot,
        accessors: &[Accessor],
        part: &Sql,
        value: &Sql,
    ) -> Result<()> {
        let value = self.call.evaluate(value).await?;
        let Some(value) = self.assign_in_place(slot, part, value).await? else { return Ok(()) };

        let ((ty, modifier), environment) = (self.call.types[slot], self.call.environment());
        let read = part
            .expr
            .as_ref()
            .ok_or_else(|| SqlError::internal("the target of an assignment is no expression"))?;
        let updated = self.call.bind(part, |binder| {
            let old = binder.expr(read, &Scope::default())?;
            let new =
                Expr { kind: Kind::Const(convert(value, (old.ty, old.modifier), &environment)?), ..old };
            binder.assign_into(
                Expr::with_modifier(Kind::Param(slot), ty, modifier),
                accessors,
                new,
                &Scope::default(),
            )
        })?;
        let value = self.call.compute(&updated).await?;
        self.assign_variable(slot, (value, ty))
    }
}
