//! The binder turns a statement into a logical plan. It resolves names, infers types, and rejects unsupported features by name.
//!
//! | file | contents |
//! |---|---|
//! | `expr.rs`, `operators.rs`, `column_refs.rs`, `coerce.rs` | expressions |
//! | `calls.rs`, `aggregates.rs`, `window.rs`, `table_functions.rs` | calls |
//! | `query.rs`, `select.rs`, `sets.rs`, `cte.rs`, `from.rs`, `relation.rs`, `group.rs` | queries |
//! | `time_series.rs`, `gapfill.rs`, `continuous.rs` | time buckets, gap filling and continuous aggregates |
//! | `change/` | statements that change rows |
//! | `collation/` | the collations of expressions |
//! | `hints.rs` | the types of parameters, from their values |
//! | `records.rs` | row types |
//! | `routines/` | calls and bodies of user-defined functions |
//! | `legacy.rs`, `legacy_regex.rs` | the legacy rules, for stored definitions |
//! | `scope.rs` | name resolution |
//! | `privileges.rs` | the privileges that a statement needs |
//! | `stored.rs` | texts that the catalog keeps |
//! | `deparse/` | these texts in PostgreSQL's canonical form |
//! | `references.rs`, `dependencies.rs` | the objects and columns that these texts use |

mod aggregates;
mod assign_into;
mod bounds;
mod calls;
mod change;
mod coerce;
mod collation;
mod column_name;
mod column_refs;
pub mod continuous;
mod cte;
mod cte_plan;
mod deparse;
pub mod dependencies;
mod domains;
mod expr;
mod from;
mod gapfill;
pub mod graph;
mod group;
pub mod hints;
mod json;
mod large_objects;
mod legacy;
mod legacy_regex;
mod limit;
mod literals;
mod lock;
mod locking_cte;
mod named_arguments;
mod operator_functions;
mod operators;
mod parameters;
mod partition;
mod policies;
mod privileges;
mod qualifiers;
mod query;
mod recheck;
mod records;
mod references;
mod relation;
pub mod routines;
mod row_markers;
mod scope;
mod search_cycle;
mod select;
mod sets;
mod sql_json;
mod statistics;
mod stored;
mod subscripts;
mod system_columns;
mod system_tables;
mod table_functions;
mod time_series;
mod type_name;
mod user_aggregates;
mod window;
mod window_plan;

pub use change::*;
pub use deparse::{
    check_restorable, column_origins, shown_body, shown_expression, shown_policy, shown_query,
};
pub use dependencies::{
    columns_in, dependencies, derive_dependencies, map_definitions, migrate_dependencies,
};
pub use domains::{check_domain, domain_condition};
pub(crate) use partition::partition_constraint;
pub use partition::{partition_constraint_in, partition_key};
pub use query::settle;
pub use references::{ColumnId, FromItem, References};
pub use routines::LOG_BYTES;

pub use scope::{Field, NamedQuery, Scope};
pub use statistics::statistics_keys;
pub use stored::{
    Stored, edited, function_ids, is_valid, kept_default, kept_query, with_absolute_times, with_new_labels,
    with_new_names,
};
pub use window::Windows;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{QualifiedName, Span};
use trandb_sql_types::value::Value;

/// The nesting limit of queries and views.
const DEPTH_MAX: usize = 64;

/// Resolves the names of one statement.
pub struct Binder<'a> {
    /// The session's state.
    pub environment: &'a Environment,
    /// Types of the statement's parameters, as far as they are known.
    pub params: RefCell<Vec<Type>>,
    next: Cell<usize>,
    depth: Cell<usize>,
    /// The three counts that `bounds.rs` limits.
    operators: Cell<usize>,
    tables: Cell<usize>,
    copies: Cell<usize>,
    /// The CTEs of the statement's leading `WITH`.
    named: RefCell<Rc<Vec<NamedQuery>>>,
    /// The column of each scalar subquery, by the address of its syntax tree.
    subquery_names: RefCell<BTreeMap<usize, String>>,
    /// It binds a stored query only for the origins of its columns.
    finds_origins: bool,
    /// The domains of the parameters that have got one by inference.
    pub param_domains: RefCell<BTreeMap<usize, Modifier>>,

    /// Records where the text names objects, if the caller needs that.
    record: RefCell<Option<stored::Record>>,
    security: privileges::Security,
    /// The text is a stored definition, whose types must resolve under any search path.
    is_stored: Cell<bool>,
    /// The whole text is a stored definition, whose values must be the same in all sessions.
    ignores_output_style: bool,
    reading: Cell<legacy::BindingRules>,
    /// The statement reads a view with the positions of replication slots.
    reads_slots: Cell<bool>,
    row_markers: Cell<row_markers::RowMarkers>,
    /// The statement calls a function of gap filling.
    has_gapfill: Cell<bool>,
    /// It reads only the stored rows of continuous aggregates, as a refresh does.
    is_materialized_only: bool,
    /// The function whose body is being bound.
    pub body: routines::Body<'a>,
}

/// A query's plan and columns.
#[derive(Debug, Clone)]
pub struct Query {
    /// Its plan.
    pub plan: Plan,
    /// Its columns.
    pub fields: Vec<Field>,
}

/// Returns the offset of a part of a statement, unless that part was not parsed.
fn offset(span: Span) -> Option<usize> {
    (span.end > 0).then(|| span.range().start)
}

/// Returns a name as messages show it, without quotes.
pub fn dotted(name: &QualifiedName) -> String {
    name.qualifiers.iter().chain([&name.last]).map(|part| &*part.name).collect::<Vec<_>>().join(".")
}

impl<'a> Binder<'a> {
    /// Creates a binder for a statement with the parameter types that its client has declared.
    pub fn new(environment: &'a Environment, params: Vec<Type>) -> Self {
        Self {
            environment,
            params: RefCell::new(params),
            next: Cell::new(0),
            depth: Cell::new(0),
            operators: Cell::new(0),
            tables: Cell::new(0),
            copies: Cell::new(0),
            named: RefCell::default(),
            subquery_names: RefCell::default(),
            finds_origins: false,
            param_domains: RefCell::default(),

            record: RefCell::default(),
            security: privileges::Security::default(),
            is_stored: Cell::new(false),
            ignores_output_style: false,
            reading: Cell::default(),
            reads_slots: Cell::new(false),
            row_markers: Cell::default(),
            has_gapfill: Cell::new(false),
            is_materialized_only: false,
            body: routines::Body::default(),
        }
    }

    /// For a definition that the catalog stores.
    fn stored(environment: &'a Environment) -> Self {
        Self { is_stored: Cell::new(true), ignores_output_style: true, ..Self::new(environment, Vec::new()) }
    }

    /// Returns an ID that is unique within the statement.
    pub fn number(&self) -> usize {
        self.next.replace(self.next.get() + 1)
    }

    /// The outermost scope, without any tables.
    fn base<'s>(&self) -> Scope<'s> {
        Scope { named: self.named.borrow().clone(), ..Scope::default() }
    }

    /// Binds something one query level deeper.
    fn nested<T>(&self, run: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.depth.get() == DEPTH_MAX {
            let message = format!("queries are nested more than {DEPTH_MAX} deep");
            return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, message));
        }
        self.depth.set(self.depth.get() + 1);
        let result = run();
        self.depth.set(self.depth.get() - 1);
        result
    }

    /// Gives a parameter its type.
    fn set_param(&self, number: usize, ty: Type) {
        let mut params = self.params.borrow_mut();
        if params.len() <= number {
            params.resize(number + 1, Type::Unknown);
        }
        if params[number] == Type::Unknown {
            params[number] = ty;
        }
    }
}

/// An untyped literal.
fn unknown(text: &str) -> Expr {
    Expr::value(Value::text(text), Type::Unknown)
}
