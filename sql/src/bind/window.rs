//! Window functions, and the windows that they look through.

use super::{Binder, Scope};
use crate::error::{Result, SqlError, state};
use crate::functions::CastKind;
use crate::parse::ast::{self, Ident, Over, WindowSpec};
use crate::plan::{AggregateKind, Expr, Frame, FrameBound, FrameUnit, Kind, WindowCall, WindowFunction};
use crate::types::{Modifier, Type};
use crate::value::Value;

/// The windows that a query gives names.
pub type Windows = Vec<(String, WindowSpec)>;

fn named<'a>(windows: &'a Windows, name: &Ident) -> Result<&'a WindowSpec> {
    let name = name.name.clone();
    let found = windows.iter().find(|(known, _)| *known == name);
    found
        .map(|(_, spec)| spec)
        .ok_or_else(|| SqlError::new(state::UNDEFINED_OBJECT, format!("window \"{name}\" does not exist")))
}

/// A window that may go on from one with a name.
fn extended(windows: &Windows, spec: &WindowSpec) -> Result<WindowSpec> {
    let Some(name) = &spec.base else { return Ok(spec.clone()) };
    let base = named(windows, name)?;
    let refused =
        |what| Err(SqlError::new(state::WINDOWING_ERROR, format!("cannot {what} window \"{name}\"")));
    if !spec.partition_by.is_empty() {
        return refused("override PARTITION BY clause of");
    }
    if !spec.order_by.is_empty() && !base.order_by.is_empty() {
        return refused("override ORDER BY clause of");
    }
    if base.frame.is_some() {
        return refused("copy the frame of");
    }
    Ok(WindowSpec {
        base: None,
        partition_by: base.partition_by.clone(),
        order_by: if spec.order_by.is_empty() { base.order_by.clone() } else { spec.order_by.clone() },
        frame: spec.frame.clone(),
    })
}

/// The windows of a `WINDOW` clause.
pub(super) fn windows(definitions: &[(Ident, WindowSpec)]) -> Result<Windows> {
    let mut windows = Windows::new();
    for (name, window) in definitions {
        let spec = extended(&windows, window)?;
        let name = name.name.clone();
        if windows.iter().any(|(known, _)| *known == name) {
            return Err(SqlError::new(
                state::WINDOWING_ERROR,
                format!("window \"{name}\" is already defined"),
            ));
        }
        windows.push((name, spec));
    }
    Ok(windows)
}

fn is_negative(value: &Value) -> bool {
    match value {
        Value::Int(number) => *number < 0,
        Value::Float(number) => *number < 0.0,
        Value::Numeric(number) => number.signum() < 0,
        Value::Interval(span) => span.length() < 0,
        _ => false,
    }
}

impl Binder<'_> {
    /// A call with `OVER`.
    pub(super) fn window(
        &self,
        name: &str,
        args: Vec<Expr>,
        filter: Option<Box<Expr>>,
        over: &Over,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let spec = &match over {
            Over::Named(name) => named(&scope.windows, name)?.clone(),
            Over::Spec(spec) => extended(&scope.windows, spec)?,
        };
        let first = args.first().map(|arg| arg.ty);
        let int = |binder: &Self, args: Vec<Expr>, at: usize| -> Result<Vec<Expr>> {
            args.into_iter()
                .enumerate()
                .map(
                    |(place, arg)| {
                        if place == at { binder.implicit(arg, Type::Int4) } else { binder.settled(arg) }
                    },
                )
                .collect()
        };
        let (function, args, ty) = match (name, args.len()) {
            ("row_number", 0) => (WindowFunction::RowNumber, args, Type::Int8),
            ("rank", 0) => (WindowFunction::Rank, args, Type::Int8),
            ("dense_rank", 0) => (WindowFunction::DenseRank, args, Type::Int8),
            ("percent_rank", 0) => (WindowFunction::PercentRank, args, Type::Float8),
            ("cume_dist", 0) => (WindowFunction::CumeDist, args, Type::Float8),
            ("ntile", 1) => (WindowFunction::Ntile, int(self, args, 0)?, Type::Int4),
            ("lag" | "lead", 1..=3) => {
                let mut args = int(self, args, 1)?;
                let ty = args[0].ty;
                if args.len() == 3 {
                    let default = args.remove(2);
                    args.push(self.implicit(default, ty)?);
                }
                (WindowFunction::Shift(name == "lead"), args, ty)
            }
            ("first_value", 1) => (WindowFunction::First, args, first.unwrap_or(Type::Text)),
            ("last_value", 1) => (WindowFunction::Last, args, first.unwrap_or(Type::Text)),
            ("nth_value", 2) => (WindowFunction::Nth, int(self, args, 1)?, first.unwrap_or(Type::Text)),
            _ => match AggregateKind::named(name, first) {
                Some(found) => {
                    let (kind, ty) = found?;
                    (WindowFunction::Aggregate { kind, ty, filter }, self.aggregate_args(kind, ty, args)?, ty)
                }
                None => {
                    let message = format!(
                        "OVER specified, but {name} is not a window function nor an aggregate function"
                    );
                    return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
                }
            },
        };
        let partition = spec
            .partition_by
            .iter()
            .map(|expr| self.settled(self.expr(expr, scope)?))
            .collect::<Result<_>>()?;
        let order = self.order_keys(&spec.order_by, scope)?;
        let frame = match &spec.frame {
            None => Frame {
                unit: FrameUnit::Range,
                start: FrameBound::Unbounded,
                end: if order.is_empty() { FrameBound::Unbounded } else { FrameBound::Current },
            },
            Some(frame) => {
                let unit = match frame.unit {
                    ast::FrameUnit::Rows => FrameUnit::Rows,
                    ast::FrameUnit::Groups => FrameUnit::Groups,
                    ast::FrameUnit::Range => FrameUnit::Range,
                };
                let bound = |bound: &ast::FrameBound| {
                    let offset = |expr: &ast::Expr, back: bool| {
                        if unit == FrameUnit::Range {
                            return self.edge(spec, expr, back, scope).map(FrameBound::Edge);
                        }
                        let by = Box::new(self.implicit(self.expr(expr, scope)?, Type::Int8)?);
                        Ok(if back { FrameBound::Preceding(by) } else { FrameBound::Following(by) })
                    };
                    match bound {
                        ast::FrameBound::CurrentRow => Ok(FrameBound::Current),
                        ast::FrameBound::UnboundedPreceding | ast::FrameBound::UnboundedFollowing => {
                            Ok(FrameBound::Unbounded)
                        }
                        ast::FrameBound::Preceding(expr) => offset(expr, true),
                        ast::FrameBound::Following(expr) => offset(expr, false),
                    }
                };

                Frame { unit, start: bound(&frame.start)?, end: bound(&frame.end)? }
            }
        };
        Ok(Expr::new(Kind::Window(Box::new(WindowCall { function, args, partition, order, frame })), ty))
    }

    /// Where a frame of `RANGE` ends that reaches so far back or ahead from a row, in what the window is ordered by.
    fn edge(
        &self,
        spec: &WindowSpec,
        offset: &ast::Expr,
        back: bool,
        scope: &Scope<'_>,
    ) -> Result<Box<Expr>> {
        let [key] = &spec.order_by[..] else {
            let message = "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return Err(SqlError::new(state::WINDOWING_ERROR, message));
        };
        let sort = self.sort_key(key, self.expr(&key.expr, scope)?)?;
        let operator = if back != sort.descending { "-" } else { "+" };
        let offset = match self.expr(offset, scope)? {
            offset if offset.ty == Type::Unknown && !sort.expr.ty.is_number() => {
                self.implicit(offset, Type::Interval)?
            }
            offset => offset,
        };
        let is_constant = match &offset.kind {
            Kind::Const(Value::Null) => false,
            Kind::Const(value) if is_negative(value) => {
                let message = "invalid preceding or following size in window function";
                return Err(SqlError::new("22013", message));
            }
            Kind::Const(Value::Interval(span)) if sort.expr.ty == Type::Date && span.micros != 0 => {
                return Err(SqlError::unsupported("RANGE with hours for a date"));
            }
            kind => matches!(kind, Kind::Const(_)),
        };
        if !is_constant {
            return Err(SqlError::unsupported("RANGE with a non-constant offset"));
        }
        let edge = self.copy(&self.binary(operator, sort.expr.clone(), offset)?)?;
        self.coerce(edge, sort.expr.ty, Modifier::NONE, CastKind::Assignment).map(Box::new)
    }
}
