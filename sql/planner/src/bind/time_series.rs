//! Calls of `time_bucket`, `time_bucket_gapfill`, `locf` and `interpolate`.

use super::Binder;
use super::aggregates::undefined;
use super::named_arguments::{arrange, required};
use trandb_sql_expr::functions::Function;
use trandb_sql_expr::functions::time::bucket::TIME_BUCKET;
use trandb_sql_expr::functions::time::gapfill::{GAPFILL, INTERPOLATE, LOCF};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::Value;

fn arranged<const N: usize>(
    names: [&str; N],
    call: &ast::Call,
    args: Vec<Expr>,
) -> Result<[Option<Expr>; N]> {
    let mut args = arrange(&names, call, args)?;
    Ok(std::array::from_fn(|at| args[at].take()))
}

fn or_null(arg: Option<Expr>) -> Expr {
    arg.unwrap_or_else(|| Expr::value(Value::Null, Type::Unknown))
}

fn is_named(call: &ast::Call, name: &str) -> bool {
    call.arg_names.iter().any(|given| given.name == name)
}

impl Binder<'_> {
    /// None for other functions, and for `time_bucket` in positional notation.
    pub(super) fn time_series_call(&self, call: &ast::Call, args: &[Expr]) -> Option<Result<Expr>> {
        let bind = match (call.name.name(), args) {
            (TIME_BUCKET, _) if !call.arg_names.is_empty() => Self::named_bucket,
            ("time_bucket_gapfill", _) => Self::gapfill,
            (name @ ("locf" | "interpolate"), [record]) if self.named_field(record, name).is_some() => {
                return None;
            }
            ("locf", _) => Self::locf,
            ("interpolate", _) => Self::interpolate,
            _ => return None,
        };
        Some(bind(self, call, args.to_vec()))
    }

    fn named_bucket(&self, call: &ast::Call, args: Vec<Expr>) -> Result<Expr> {
        let missing = undefined(TIME_BUCKET, &args);
        let [width, time, zone, origin, offset] =
            arranged(["bucket_width", "ts", "timezone", "origin", "offset"], call, args)?;
        let mut args = vec![required(width, "bucket_width", call)?, required(time, "ts", call)?];
        let ty = self.call_bound(TIME_BUCKET, args.clone())?.ty;
        let typed = |arg: Expr, ty: Type| match arg.ty {
            Type::Unknown => self.implicit(arg, ty),
            own if own.category() == ty.category() => Ok(arg),
            _ => Err(missing.clone()),
        };
        match (zone, origin, offset) {
            (Some(zone), origin, offset) => args.extend([zone, or_null(origin), or_null(offset)]),
            (None, Some(origin), None) if !ty.is_integer() => args.push(typed(origin, ty)?),
            (None, None, Some(offset)) => {
                args.push(typed(offset, if ty.is_integer() { ty } else { Type::Interval })?)
            }
            (None, None, None) => {}
            _ => return Err(missing),
        }
        self.call_bound(TIME_BUCKET, args)
    }

    fn marker(&self, function: &'static Function, args: [Expr; 3]) -> Expr {
        self.has_gapfill.set(true);
        let ty = args[0].ty;
        Expr::new(Kind::Call { function, args: args.into() }, ty)
    }

    fn gapfill(&self, call: &ast::Call, args: Vec<Expr>) -> Result<Expr> {
        // An untyped third argument is the start if it reads as a time. An untyped parameter is the zone, unless one more argument follows.
        let is_zone = |third: &Expr| match (third.ty, third.as_const()) {
            (Type::Unknown, Some(_)) => {
                args[1].ty.category() == 'D' && self.implicit(third.clone(), Type::Timestamptz).is_err()
            }
            (Type::Unknown, None) => {
                args[1].ty == Type::Timestamptz && (args.len() == 3 || is_named(call, "start"))
            }
            (ty, _) => ty.category() == 'S',
        };
        let has_zone =
            args.len() == 5 || args[..args.len() - call.arg_names.len()].get(2).is_some_and(is_zone);
        let [width, time, zone, start, finish] = if has_zone {
            arranged(["bucket_width", "ts", "timezone", "start", "finish"], call, args)?
        } else {
            let mut all = arranged(["bucket_width", "ts", "start", "finish", "timezone"], call, args)?;
            all[2..].rotate_right(1);
            all
        };

        let mut args = vec![required(width, "bucket_width", call)?, required(time, "ts", call)?];
        args.extend(zone.map(|zone| self.implicit(zone, Type::Text)).transpose()?);
        let bucket = self.call_bound(TIME_BUCKET, args)?;
        let [start, finish] = [start, finish].map(|bound| self.gapfill_bound(or_null(bound), bucket.ty));
        Ok(self.marker(&GAPFILL, [bucket, start?, finish?]))
    }

    /// Casts a bound to the time axis of a type, without rounding it.
    pub(super) fn gapfill_bound(&self, bound: Expr, ty: Type) -> Result<Expr> {
        match (bound.ty, ty) {
            (Type::Int4 | Type::Int8, _) if ty.is_integer() => Ok(bound),
            (Type::Timestamp | Type::Timestamptz, Type::Date | Type::Timestamp) => {
                self.explicit(bound, Type::Timestamp)
            }
            _ => self.implicit(bound, ty),
        }
    }

    pub(super) fn explicit(&self, expr: Expr, ty: Type) -> Result<Expr> {
        self.coerce(
            expr,
            ty,
            trandb_sql_types::data_types::Modifier::NONE,
            trandb_sql_expr::functions::CastKind::Explicit,
        )
    }

    fn locf(&self, call: &ast::Call, args: Vec<Expr>) -> Result<Expr> {
        let [value, previous, skips_nulls] =
            arranged(["value", "prev", "treat_null_as_missing"], call, args)?;
        let value = self.settled(required(value, "value", call)?)?;
        let previous = self.implicit(or_null(previous), value.ty)?;
        Ok(self.marker(&LOCF, [value, previous, self.boolean(or_null(skips_nulls), "locf")?]))
    }

    fn interpolate(&self, call: &ast::Call, args: Vec<Expr>) -> Result<Expr> {
        let [value, previous, next] = arranged(["value", "prev", "next"], call, args)?;
        let value = match required(value, "value", call)? {
            value if value.ty.is_number() => value,
            other => return Err(undefined("interpolate", [&other])),
        };
        let [previous, next] = [previous, next].map(|point| match or_null(point) {
            point if point.ty.is_record() || point.as_const().is_some_and(Value::is_null) => Ok(point),
            _ => Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                "prev and next of interpolate must be records of a time and a value",
            )),
        });
        Ok(self.marker(&INTERPOLATE, [value, previous?, next?]))
    }
}
