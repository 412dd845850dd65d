//! Functions, procedures, aggregates and triggers.

use super::{Expr, Ident, NamedOption, QualifiedName, SettingChange, TypeName};

/// The keyword by which a statement names a routine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoutineKind {
    Function,
    Procedure,
    Routine,
    Aggregate,
}

impl RoutineKind {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Function => "FUNCTION",
            Self::Procedure => "PROCEDURE",
            Self::Routine => "ROUTINE",
            Self::Aggregate => "AGGREGATE",
        }
    }
}

/// `CREATE FUNCTION` or `CREATE PROCEDURE`.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateFunction {
    pub name: QualifiedName,
    pub is_procedure: bool,
    pub or_replace: bool,
    /// The columns of `RETURNS TABLE` come last, with the mode `Table`.
    pub parameters: Vec<Parameter>,
    /// None without `RETURNS`, and for `RETURNS TABLE`.
    pub returns: Option<ParameterType>,
    /// `SETOF` or `TABLE`.
    pub returns_set: bool,
    pub language: Option<String>,
    pub body: Option<FunctionBody>,
    pub options: FunctionOptions,
}

#[derive(Debug, Clone, PartialEq)]
pub enum FunctionBody {
    /// `AS '…'`.
    Text(String),
    /// The text of the expression after `RETURN`.
    Return(String),
    /// The text of each statement in `BEGIN ATOMIC`, without its semicolon. `RETURN a` is given as `SELECT a`.
    Atomic(Vec<String>),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct FunctionOptions {
    /// `immutable`, `stable` or `volatile`.
    pub volatility: Option<String>,
    pub is_strict: Option<bool>,
    pub is_security_definer: Option<bool>,
    pub is_leakproof: Option<bool>,
    /// The word after `PARALLEL`.
    pub parallel: Option<String>,
    pub cost: Option<f64>,
    pub rows: Option<f64>,
    pub settings: Vec<SettingChange>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Parameter {
    pub mode: ParameterMode,
    pub name: Option<Ident>,
    pub ty: ParameterType,
    pub default: Option<Expr>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
    Variadic,
    Table,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ParameterType {
    Named(TypeName),
    /// `table.column%TYPE`.
    OfColumn(QualifiedName),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Signature {
    pub name: QualifiedName,
    /// None if the name alone identifies the function. Empty for an aggregate's `(*)`.
    pub parameters: Option<Vec<Parameter>>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterFunction {
    Options(FunctionOptions),
    Rename(Ident),
    SetOwner(Ident),
    SetSchema(Ident),
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateAggregate {
    pub name: QualifiedName,
    pub or_replace: bool,
    /// Also the `BASETYPE` of the older syntax.
    pub parameters: Vec<Parameter>,
    pub attributes: Vec<Attribute>,
}

/// An item such as `STYPE = int[]` in the definition of an aggregate, a range type or an operator.
#[derive(Debug, Clone, PartialEq)]
pub struct Attribute {
    /// The name in lower case, and the value as text.
    pub option: NamedOption,
    /// The value, if it is the name of a type or a function.
    pub ty: Option<TypeName>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTrigger {
    pub name: Ident,
    pub table: QualifiedName,
    pub or_replace: bool,
    pub is_constraint: bool,
    pub timing: TriggerTiming,
    pub events: Vec<TriggerEvent>,
    /// `UPDATE OF`.
    pub columns: Vec<Ident>,
    /// The table after `FROM` of a constraint trigger.
    pub referenced: Option<QualifiedName>,
    pub is_deferrable: bool,
    pub is_initially_deferred: bool,
    pub old_table: Option<Ident>,
    pub new_table: Option<Ident>,
    pub for_each_row: bool,
    pub when: Option<Expr>,
    pub function: QualifiedName,
    pub args: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TriggerTiming {
    Before,
    After,
    InsteadOf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TriggerEvent {
    Insert,
    Update,
    Delete,
    Truncate,
}

/// The triggers that `ENABLE TRIGGER` or `DISABLE TRIGGER` names.
#[derive(Debug, Clone, PartialEq)]
pub enum TriggerSelector {
    Named(Ident),
    All,
    User,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TriggerState {
    Enabled,
    Disabled,
    Replica,
    Always,
}
