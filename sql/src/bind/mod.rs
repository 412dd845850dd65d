//! From a statement's text to a plan: names are resolved, types are found, and what is not supported is refused by name.
//!
//! | file | what |
//! |---|---|
//! | `expr.rs`, `operators.rs`, `calls.rs`, `window.rs` | expressions |
//! | `query.rs`, `select.rs`, `sets.rs`, `from.rs`, `group.rs` | queries |
//! | `change.rs` | statements that change rows |
//! | `records.rs` | row types, and JSON of them |
//! | `routines.rs` | calls and bodies of user-defined functions |
//! | `scope.rs` | what names stand for |
//! | `privileges.rs` | the privileges that a statement needs |
//! | `stored.rs` | texts that the catalog keeps |
//! | `references.rs`, `dependencies.rs` | the objects and columns that these texts use |

mod assign;
mod bounds;
mod calls;
mod change;
mod column_name;
mod conflict;
mod dependencies;
mod expr;
mod from;
mod group;
mod lock;
mod merge;
mod operators;
mod privileges;
mod query;
mod records;
mod references;
mod routines;
mod scope;
mod select;
mod sets;
mod stored;
mod type_name;
mod window;
mod window_plan;

pub use change::{computed, default_value, of_row, rules};
pub(crate) use dependencies::{columns_in, dependencies, derive_dependencies, migrate_dependencies};
pub use query::settle;
pub(crate) use references::{ColumnId, FromItem, References};
pub(crate) use routines::{Nested, NestedStatement, bind_body};
pub use scope::{Field, NamedQuery, Scope};
pub(crate) use stored::{Stored, edited, is_valid, with_absolute_times, with_new_names};
pub use stored::{kept_default, kept_query, shown_expression, shown_query};
pub(crate) use type_name::{check_collation, is_bytewise};
pub use window::Windows;

use crate::catalog::{Name, Routine};
use crate::error::{Result, SqlError, state};
use crate::functions::{CastKind, Environment, can_cast, cast};
use crate::parse::ast::{QualifiedName, Span, TypeName};
use crate::plan::{Expr, Kind, Plan, SharedAccess};
use crate::types::{Modifier, Type};
use crate::value::Value;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// Queries within queries, and views within views, at the most.
const DEPTH_MAX: usize = 64;

/// Resolves the names of one statement.
pub struct Binder<'a> {
    /// What is known of the session.
    pub environment: &'a Environment,
    /// Types of the statement's parameters, as far as they are known.
    pub params: RefCell<Vec<Type>>,
    next: Cell<usize>,
    depth: Cell<usize>,
    /// The three counts that `bounds.rs` limits.
    operators: Cell<usize>,
    tables: Cell<usize>,
    copies: Cell<usize>,
    /// What the `WITH` in front of the statement names.
    named: RefCell<Rc<Vec<NamedQuery>>>,
    row_types: RefCell<records::RowTypes>,
    /// Where the text names objects, if somebody wants to know.
    record: RefCell<Option<stored::Record>>,
    /// The query of a permanent view is being bound.
    is_in_view: Cell<bool>,
    /// The text is a stored definition, whose types must resolve under any search path.
    is_stored: Cell<bool>,
    /// The function whose body is being bound.
    routine: Option<&'a Routine>,
    access: SharedAccess,
}

/// A query's plan and columns.
#[derive(Debug, Clone)]
pub struct Query {
    /// How its rows are made.
    pub plan: Plan,
    /// Its columns.
    pub fields: Vec<Field>,
}

/// Returns the offset of a part of a statement, unless that part was not parsed.
fn offset(span: Span) -> Option<usize> {
    (span.end > 0).then(|| span.range().start)
}

/// Returns a name as messages show it, without quotes.
pub(crate) fn dotted(name: &QualifiedName) -> String {
    name.qualifiers.iter().chain([&name.last]).map(|part| &*part.name).collect::<Vec<_>>().join(".")
}

/// A name with or without a schema.
///
/// # Errors
/// `0A000` for another database.
pub fn object_name(name: &QualifiedName) -> Result<Name> {
    match &name.qualifiers[..] {
        [] | [_] => {}
        [database, _] if database.name == crate::DATABASE => {}
        _ => {
            let message = format!("cross-database references are not implemented: \"{}\"", dotted(name));
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
        }
    }
    Ok(Name { schema: name.qualifier().map(str::to_owned), name: name.name().to_owned() })
}

impl<'a> Binder<'a> {
    /// For a statement whose parameters have these types, as far as its client says.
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
            row_types: RefCell::default(),
            record: RefCell::default(),
            is_in_view: Cell::new(false),
            is_stored: Cell::new(false),
            routine: None,
            access: SharedAccess::default(),
        }
    }

    /// For a definition that the catalog stores.
    fn stored(environment: &'a Environment) -> Self {
        Self { is_stored: Cell::new(true), ..Self::new(environment, Vec::new()) }
    }

    /// Resolves a type name.
    ///
    /// # Errors
    /// `0A000` for an unsupported type, `42704` for an unknown one.
    pub fn data_type(&self, written: &TypeName) -> Result<(Type, Modifier)> {
        let Environment { catalog, path, .. } = self.environment;
        type_name::resolve(written, &|name| {
            let name = object_name(name).ok()?;
            let anywhere = || catalog.type_in_any_schema(&name.name).filter(|_| self.is_stored.get());
            catalog.type_named(&name, path).or_else(anywhere)
        })
    }

    /// A number that nothing else of the statement has.
    pub(crate) fn number(&self) -> usize {
        self.next.replace(self.next.get() + 1)
    }

    /// What can be named before there are any tables.
    fn base<'s>(&self) -> Scope<'s> {
        Scope { named: self.named.borrow().clone(), ..Scope::default() }
    }

    /// Does something one query further in.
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

    /// The same value as another type.
    ///
    /// # Errors
    /// `42804` where there is no such cast at this place, and those of literals that are no such value.
    pub fn coerce(&self, expr: Expr, ty: Type, modifier: Modifier, kind: CastKind) -> Result<Expr> {
        if expr.ty == ty && (modifier == Modifier::NONE || expr.modifier == modifier) {
            return Ok(expr);
        }
        let is_explicit = kind == CastKind::Explicit;
        match (&expr.kind, expr.ty) {
            (Kind::Const(literal), Type::Unknown) => {
                let value =
                    cast(literal.clone(), Type::Text, ty, modifier, is_explicit, Some(self.environment))?;
                self.mention_constant(literal, &value, ty);
                return Ok(Expr { kind: Kind::Const(value), ty, modifier });
            }
            (Kind::Param(number), Type::Unknown) => {
                self.set_param(*number, ty);
                let param = Expr::new(Kind::Param(*number), ty);
                if modifier == Modifier::NONE {
                    return Ok(param);
                }
                return Ok(Expr { kind: Kind::Cast { expr: Box::new(param), is_explicit }, ty, modifier });
            }
            // An array that is written out takes the type for its elements.
            (Kind::Array(elements), _) if matches!(ty, Type::Array(_)) && expr.ty != ty => {
                if let Some(element) = ty.element() {
                    let cast = |expr: &Expr| {
                        let to = if matches!(expr.ty, Type::Array(_)) { ty } else { element };
                        self.coerce(expr.clone(), to, modifier, kind)
                    };
                    return Ok(Expr {
                        kind: Kind::Array(elements.iter().map(cast).collect::<Result<_>>()?),
                        ty,
                        modifier,
                    });
                }
            }
            _ => {}
        }
        match can_cast(expr.ty, ty) {
            Some(needed) if needed <= kind => {
                Ok(Expr { kind: Kind::Cast { expr: Box::new(expr), is_explicit }, ty, modifier })
            }
            _ if kind == CastKind::Explicit => {
                Err(SqlError::new(state::CANNOT_COERCE, format!("cannot cast type {} to {ty}", expr.ty)))
            }
            _ => {
                let message = format!("expression is of type {}, and {ty} is needed", expr.ty);
                Err(SqlError::new(state::DATATYPE_MISMATCH, message)
                    .hint("You will need to rewrite or cast the expression."))
            }
        }
    }

    /// Casts where that happens by itself.
    fn implicit(&self, expr: Expr, ty: Type) -> Result<Expr> {
        self.coerce(expr, ty, Modifier::NONE, CastKind::Implicit)
    }

    /// A literal or parameter that nothing gives a type is a text.
    fn settled(&self, expr: Expr) -> Result<Expr> {
        if expr.ty == Type::Unknown { self.implicit(expr, Type::Text) } else { Ok(expr) }
    }

    /// The one type that all of these can have.
    ///
    /// # Errors
    /// `42804` if there is none.
    fn common_type(&self, exprs: &[Expr], what: &str) -> Result<Type> {
        let mut common = Type::Unknown;
        for expr in exprs {
            let ty = expr.ty;
            if common == Type::Unknown || ty == Type::Unknown || ty == common {
                common = if common == Type::Unknown { ty } else { common };
            } else if can_cast(common, ty) == Some(CastKind::Implicit) {
                // Of two that can be each other, texts stay what came first.
                if can_cast(ty, common) != Some(CastKind::Implicit) {
                    common = ty;
                }
            } else if can_cast(ty, common) != Some(CastKind::Implicit) {
                let message = format!("{what} types {common} and {ty} cannot be matched");
                return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
            }
        }
        Ok(if common == Type::Unknown { Type::Text } else { common })
    }

    /// Gives all of these their common type.
    fn unify(&self, exprs: Vec<Expr>, what: &str) -> Result<(Vec<Expr>, Type)> {
        let ty = self.common_type(&exprs, what)?;
        let exprs = exprs.into_iter().map(|expr| self.implicit(expr, ty)).collect::<Result<_>>()?;
        Ok((exprs, ty))
    }

    /// A condition: its type is boolean.
    fn boolean(&self, expr: Expr, what: &str) -> Result<Expr> {
        let ty = expr.ty;
        self.implicit(expr, Type::Bool).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("argument of {what} must be type boolean, not type {ty}"),
            )
        })
    }
}

/// A literal whose type is still to be found.
fn unknown(text: &str) -> Expr {
    Expr::value(Value::text(text), Type::Unknown)
}
