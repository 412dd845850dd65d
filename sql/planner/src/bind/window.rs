//! Window functions and window definitions.

use super::aggregates::undefined;
use super::collation::Purpose;
use super::{Binder, Scope, unknown};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Frame, FrameBound, FrameUnit, Kind, SortKey, WindowCall, WindowFunction};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Ident, Over, WindowSpec};

/// The named windows of a query.
pub type Windows = Vec<(String, WindowSpec)>;

/// A function, its arguments and its result type.
type Resolved = (WindowFunction, Vec<Expr>, Type);

fn named<'a>(windows: &'a Windows, name: &Ident) -> Result<&'a WindowSpec> {
    let name = name.name.clone();
    let found = windows.iter().find(|(known, _)| *known == name);
    found
        .map(|(_, spec)| spec)
        .ok_or_else(|| SqlError::new(state::UNDEFINED_OBJECT, format!("window \"{name}\" does not exist")))
}

/// Resolves a window that may extend a named one.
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

impl Binder<'_> {
    /// A call of a window function that is no aggregate. None if it is an ordinary call.
    pub(super) fn window_function(
        &self,
        call: &ast::Call,
        args: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let name = call.name.name();
        let refused = |message| Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        match (self.resolve_window_function(name, args)?, &call.over) {
            (None, None) => Ok(None),
            (None, Some(_))
                if !trandb_sql_expr::functions::exists(name)
                    && trandb_sql_expr::functions::rows_named(name).next().is_none() =>
            {
                Err(undefined(name, args))
            }
            (None, Some(_)) => refused(format!(
                "OVER specified, but {name} is not a window function nor an aggregate function"
            )),
            (Some(_), None) => refused(format!("window function {name} requires an OVER clause")),
            _ if call.is_distinct || !call.order_by.is_empty() || call.filter.is_some() => Err(
                SqlError::unsupported(format!("DISTINCT, ORDER BY or FILTER in the window function {name}")),
            ),
            (Some(function), Some(over)) => self.window(function, over, scope).map(Some),
        }
    }

    fn resolve_window_function(&self, name: &str, args: &[Expr]) -> Result<Option<Resolved>> {
        let int = |arg: &Expr| self.implicit(arg.clone(), Type::Int4);
        let of_value = |function, value: &Expr, numbers: &[Expr]| -> Result<Resolved> {
            let args: Vec<Expr> = std::iter::once(self.settled(value.clone()))
                .chain(numbers.iter().map(int))
                .collect::<Result<_>>()?;
            let ty = args[0].ty;
            Ok((function, args, ty))
        };
        Ok(Some(match (name, args) {
            ("row_number", []) => (WindowFunction::RowNumber, Vec::new(), Type::Int8),
            ("rank", []) => (WindowFunction::Rank, Vec::new(), Type::Int8),
            ("dense_rank", []) => (WindowFunction::DenseRank, Vec::new(), Type::Int8),
            ("percent_rank", []) => (WindowFunction::PercentRank, Vec::new(), Type::Float8),
            ("cume_dist", []) => (WindowFunction::CumeDist, Vec::new(), Type::Float8),
            ("ntile", [buckets]) => (WindowFunction::Ntile, vec![int(buckets)?], Type::Int4),
            ("lag" | "lead", [value] | [value, _]) => {
                of_value(WindowFunction::Shift(name == "lead"), value, &args[1..])?
            }
            ("lag" | "lead", [value, offset, default]) => {
                let (mut args, ty) = self.unify(vec![value.clone(), default.clone()], name)?;
                args.insert(1, int(offset)?);
                (WindowFunction::Shift(name == "lead"), args, ty)
            }
            ("first_value", [value]) => of_value(WindowFunction::First, value, &[])?,
            ("last_value", [value]) => of_value(WindowFunction::Last, value, &[])?,
            ("nth_value", [value, _]) => of_value(WindowFunction::Nth, value, &args[1..])?,
            _ => return Ok(None),
        }))
    }

    /// Applies `OVER`.
    pub(super) fn window(
        &self,
        (function, args, ty): Resolved,
        over: &Over,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let spec = &match over {
            Over::Named(name) => named(&scope.windows, name)?.clone(),
            Over::Spec(spec) => extended(&scope.windows, spec)?,
        };
        let partition = spec
            .partition_by
            .iter()
            .map(|expr| self.collated_key(self.settled(self.expr(expr, scope)?)?, Purpose::Equality))
            .collect::<Result<_>>()?;
        let mut order = self.order_keys(&spec.order_by, scope)?;
        let frame =
            spec.frame.as_ref().map_or(Ok(Frame::DEFAULT), |frame| self.frame(frame, &mut order, scope))?;
        let call =
            Expr::new(Kind::Window(Box::new(WindowCall { function, args, partition, order, frame })), ty);
        if call.any(&mut |part| matches!(part.kind, Kind::Rows(_))) {
            return Err(SqlError::unsupported("a set-returning function in a window function"));
        }
        Ok(call)
    }

    /// A `RANGE` offset may replace the sort key by an equivalent one of the type of the frame's edges.
    fn frame(&self, frame: &ast::Frame, order: &mut [SortKey], scope: &Scope<'_>) -> Result<Frame> {
        if frame.start == ast::FrameBound::UnboundedFollowing
            || frame.end == ast::FrameBound::UnboundedPreceding
        {
            return Err(SqlError::new(
                state::WINDOWING_ERROR,
                "a frame cannot start at UNBOUNDED FOLLOWING or end at UNBOUNDED PRECEDING",
            ));
        }
        let unit = match frame.unit {
            ast::FrameUnit::Rows => FrameUnit::Rows,
            ast::FrameUnit::Groups => FrameUnit::Groups,
            ast::FrameUnit::Range => FrameUnit::Range,
        };
        if unit == FrameUnit::Groups && order.is_empty() {
            self.refuse_if_strict(state::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause")?;
        }
        let (written, mut distances) = (order.to_vec(), Vec::new());
        let mut bound = |bound: &ast::FrameBound| {
            let (offset, is_back) = match bound {
                ast::FrameBound::CurrentRow => return Ok(FrameBound::Current),
                ast::FrameBound::UnboundedPreceding | ast::FrameBound::UnboundedFollowing => {
                    return Ok(FrameBound::Unbounded);
                }
                ast::FrameBound::Preceding(offset) => (self.frame_offset(offset, scope)?, true),
                ast::FrameBound::Following(offset) => (self.frame_offset(offset, scope)?, false),
            };
            if unit != FrameUnit::Range {
                let by = Box::new(self.coerce(offset, Type::Int8, Modifier::NONE, CastKind::Assignment)?);
                return Ok(if is_back { FrameBound::Preceding(by) } else { FrameBound::Following(by) });
            }
            let [key] = &written[..] else {
                let message = "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
                return Err(SqlError::new(state::WINDOWING_ERROR, message));
            };
            let (value, distance) = self.range_operands(self.copy(&key.expr)?, offset)?;
            order[0].expr = value.clone();
            distances.push(self.copy(&distance)?);
            Ok(FrameBound::Edge(Box::new(self.binary(
                if is_back == key.descending { "+" } else { "-" },
                value,
                distance,
            )?)))
        };
        Ok(Frame {
            unit,
            start: bound(&frame.start)?,
            end: bound(&frame.end)?,
            exclusion: frame.exclusion,
            distances,
        })
    }

    fn frame_offset(&self, offset: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let (offset, mut has_columns) = (self.expr(offset, scope)?, false);
        super::select::refuse_aggregates(std::slice::from_ref(&offset), "a frame offset")?;
        offset.columns(0, &mut |_| has_columns = true);
        if has_columns {
            return Err(SqlError::new(
                state::INVALID_COLUMN_REFERENCE,
                "a frame offset must not contain variables",
            ));
        }
        Ok(offset)
    }

    /// Converts a sort key and an offset to types whose sum neither overflows nor wraps around.
    fn range_operands(&self, key: Expr, offset: Expr) -> Result<(Expr, Expr)> {
        let refused =
            SqlError::unsupported(format!("RANGE for column type {} and offset type {}", key.ty, offset.ty));
        let is_misfit = match key.ty {
            Type::Date => offset.ty.is_integer(),
            Type::Numeric => matches!(offset.ty, Type::Float4 | Type::Float8),
            ty => ty.is_integer() && offset.ty.is_number() && !offset.ty.is_integer(),
        };
        let (key_type, offset_type) = match key.ty {
            _ if is_misfit && self.is_strict() => return Err(refused),
            _ if offset.is_volatile() => return Err(SqlError::unsupported("RANGE with a volatile offset")),
            Type::Float4 | Type::Float8 => (Type::Float8, Type::Float8),
            ty if ty.is_number() && offset.ty == Type::Unknown => {
                return self.range_operands(key, self.implicit(offset, ty)?);
            }
            ty if ty.is_number() => (Type::Numeric, Type::Numeric),
            Type::Date if offset.ty.is_integer() => {
                return self.range_operands(
                    key,
                    self.binary("*", self.implicit(unknown("1 day"), Type::Interval)?, offset)?,
                );
            }
            Type::Date => (Type::Timestamp, Type::Interval),
            Type::Timestamp | Type::Timestamptz | Type::Interval | Type::Time | Type::Timetz => {
                (key.ty, Type::Interval)
            }
            _ => return Err(refused),
        };
        let offset = self
            .coerce(offset, offset_type, Modifier::NONE, CastKind::Assignment)
            .map_err(|error| if error.state() == state::DATATYPE_MISMATCH { refused } else { error })?;
        if matches!(key_type, Type::Time | Type::Timetz) {
            let seconds = |value| self.call_bound("extract", vec![unknown("epoch"), value]);
            return Ok((seconds(key)?, seconds(offset)?));
        }
        Ok((self.implicit(key, key_type)?, offset))
    }
}
