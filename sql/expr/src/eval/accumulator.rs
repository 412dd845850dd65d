//! The running state of an aggregate.

use super::moments::Moments;
use crate::functions::money;
use crate::functions::to_json::{iso_timestamp, to_json};
use crate::plan::{Aggregate, AggregateKind};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Decimal, Interval, Json, Value, compare, to_text, write_json_string};

use std::cmp::Ordering;
use std::sync::Arc;

/// The state of an aggregate over the rows so far.
#[derive(Debug, Clone)]
pub struct Accumulator {
    kind: AggregateKind,
    /// The type of its result, and of its argument.
    ty: Type,
    arg: Type,
    count: i64,
    value: Value,
    /// The sum of squares. For floating-point numbers it is that of their distances from the mean, which loses no digits.
    squares: Value,
    /// The inputs, or for `first` and `last` the time of the value.
    list: Vec<Value>,
    moments: Option<Box<Moments>>,
}

impl Accumulator {
    /// Creates an empty state.
    pub fn new(kind: AggregateKind, ty: Type, arg: Type) -> Self {
        Self {
            kind,
            ty,
            arg,
            count: 0,
            value: Value::Null,
            squares: Value::Null,
            list: Vec::new(),
            moments: None,
        }
    }

    /// Creates an empty state for this aggregate.
    pub fn of(aggregate: &Aggregate) -> Self {
        let arg = aggregate.args.first().map_or(Type::Unknown, |arg| arg.ty);
        Self::new(aggregate.kind, aggregate.ty, arg)
    }

    /// Returns the partial state of an aggregate that [supports that](Aggregate::has_parts).
    pub(crate) fn into_part(self) -> Value {
        if let [time] = &self.list[..] {
            return Value::Record(Arc::new([Value::Int(self.count), self.value, time.clone()]));
        }
        // For floating-point numbers, the wire form of a partial variance has the plain sum of squares.
        let squares = match (&self.value, self.squares) {
            (Value::Float(sum), Value::Float(squares)) => {
                Value::Float(squares + sum * sum / self.count as f64)
            }
            (_, squares) => squares,
        };
        Value::Record(Arc::new([Value::Int(self.count), self.value, squares]))
    }

    /// Merges the partial state of other rows.
    ///
    /// # Errors
    /// `XX000` if it is not a valid partial state.
    pub fn add_part(&mut self, part: &Value) -> Result<()> {
        let Value::Record(fields) = part else {
            return Err(SqlError::internal("a partial aggregate is invalid"));
        };
        let [Value::Int(count), value, squares] = &fields[..] else {
            return Err(SqlError::internal("a partial aggregate is incomplete"));
        };
        self.merge(*count, value, squares)
    }

    /// Adds the state of `count` other rows.
    pub fn merge(&mut self, count: i64, value: &Value, squares: &Value) -> Result<()> {
        if count == 0 {
            return Ok(());
        }
        let before = self.count;
        match self.kind {
            AggregateKind::CountRows | AggregateKind::Count => {}
            AggregateKind::Sum | AggregateKind::Average | AggregateKind::Spread { .. } => {
                self.value = sum(&self.value, value)?;
                self.squares = sum(&self.squares, squares)?;
            }
            AggregateKind::ByTime { latest } => self.add_timed(value, squares, latest),
            // The other aggregates treat a partial result like one input row.
            _ => self.add(std::slice::from_ref(value))?,
        }
        self.count = before + count;
        Ok(())
    }

    /// Its approximate size in bytes.
    pub fn weight(&self) -> usize {
        self.list.iter().map(Value::weight).sum::<usize>() + self.value.weight()
    }

    /// Creates the state for a group of this grouping set.
    #[must_use]
    pub fn of_set(mut self, set: &[usize]) -> Self {
        if let AggregateKind::Absent(at) = self.kind {
            (self.count, self.value) = (1, Value::Int((!set.contains(&at.into())).into()));
        }
        self
    }

    /// Adds a row's arguments.
    ///
    /// # Errors
    /// `22003` if a sum overflows.
    #[inline]
    pub fn add(&mut self, args: &[Value]) -> Result<()> {
        if let (Value::Int(own), [Value::Int(number)]) = (&mut self.value, args) {
            let result = match self.kind {
                AggregateKind::Sum | AggregateKind::Average => own.checked_add(*number),
                AggregateKind::Min => Some(*number.min(own)),
                AggregateKind::Max => Some(*number.max(own)),
                _ => None,
            };
            if let Some(result) = result {
                (*own, self.count) = (result, self.count + 1);
                return Ok(());
            }
        }
        self.add_any(args)
    }

    fn add_any(&mut self, args: &[Value]) -> Result<()> {
        let first = args.first().cloned().unwrap_or(Value::Null);
        let takes_nulls = matches!(
            self.kind,
            AggregateKind::CountRows
                | AggregateKind::Collect
                | AggregateKind::JsonArray
                | AggregateKind::JsonObject
                | AggregateKind::First
                | AggregateKind::ByTime { .. }
        );
        if first.is_null() && !takes_nulls {
            return Ok(());
        }
        self.count += 1;
        match self.kind {
            AggregateKind::CountRows | AggregateKind::Count => {}
            AggregateKind::Sum | AggregateKind::Average => self.value = sum(&self.value, &first)?,
            AggregateKind::Spread { .. } if let Value::Float(number) = first => self.add_float(number)?,
            AggregateKind::Spread { .. } => {
                let number = as_decimal(&first);
                self.squares = sum(&self.squares, &Value::numeric(number.multiply(&number)))?;
                self.value = sum(&self.value, &Value::numeric(number))?;
            }
            AggregateKind::Min | AggregateKind::Max => {
                let is_better = self.value.is_null()
                    || match compare(&first, &self.value) {
                        Ordering::Less => self.kind == AggregateKind::Min,
                        Ordering::Greater => self.kind == AggregateKind::Max,
                        // Of equal values the last one wins, except for `character`, where the first one does.
                        Ordering::Equal => !matches!(first, Value::Character(_)),
                    };
                if is_better {
                    self.value = first;
                }
            }
            AggregateKind::All => {
                self.value = Value::Bool(!matches!(self.value, Value::Bool(false)) && first.is_true())
            }
            AggregateKind::Any => self.value = Value::Bool(self.value.is_true() || first.is_true()),
            AggregateKind::ByTime { latest } => self.add_timed(&first, &args[1], latest),
            AggregateKind::First if self.count == 1 => self.value = first,
            AggregateKind::First | AggregateKind::Absent(_) => {}
            AggregateKind::Percentile { .. } | AggregateKind::Mode | AggregateKind::Hypothetical(_) => {
                return Err(SqlError::internal("an ordered-set aggregate has no running state"));
            }
            AggregateKind::Statistic(_) => {
                if let [Value::Float(y), Value::Float(x)] = *args {
                    self.moments.get_or_insert_default().add(x, y)?;
                }
            }
            AggregateKind::BitXor => {
                self.value = Value::Int(self.value.as_int().unwrap_or(0) ^ first.as_int().unwrap_or(0))
            }
            AggregateKind::Join => {
                if !self.list.is_empty() {
                    self.list.push(args.get(1).cloned().unwrap_or(Value::Null));
                }
                self.list.push(first);
            }
            AggregateKind::Collect => self.list.push(first),
            AggregateKind::JsonArray => self.list.extend(args.last().cloned()),
            AggregateKind::JsonObject => {
                if first.is_null() {
                    return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "field name must not be null"));
                }
                self.list.extend(args.iter().cloned());
            }
            AggregateKind::BitAnd | AggregateKind::BitOr => {
                self.value = match (&self.value, &first) {
                    (Value::Int(left), Value::Int(right)) if self.kind == AggregateKind::BitAnd => {
                        Value::Int(left & right)
                    }
                    (Value::Int(left), Value::Int(right)) => Value::Int(left | right),
                    _ => first,
                };
            }
        }
        Ok(())
    }

    /// Rows without a time do not count.
    fn add_timed(&mut self, value: &Value, time: &Value, latest: bool) {
        let better = if latest { Ordering::Greater } else { Ordering::Less };
        if !time.is_null() && self.list.first().is_none_or(|known| compare(time, known) == better) {
            self.list.clear();
            self.list.push(time.clone());
            self.value = value.clone();
        }
    }

    /// One step of the Youngs-Cramer algorithm. The count includes the new number.
    fn add_float(&mut self, number: f64) -> Result<()> {
        let (Value::Float(before), Value::Float(squares)) = (&self.value, &self.squares) else {
            let squares = if number.is_finite() { 0.0 } else { f64::NAN };
            (self.value, self.squares) = (Value::Float(number), Value::Float(squares));
            return Ok(());
        };
        let (count, total) = (self.count as f64, before + number);
        let distance = number * count - total;
        let squares = squares + distance * distance / (count * (count - 1.0));
        if before.is_finite() && number.is_finite() && (total.is_infinite() || squares.is_infinite()) {
            return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"));
        }
        let squares = if total.is_finite() { squares } else { f64::NAN };
        (self.value, self.squares) = (Value::Float(total), Value::Float(squares));
        Ok(())
    }

    /// Returns the final result.
    ///
    /// # Errors
    /// `22003` if it is out of range for its type.
    pub fn finish(&self) -> Result<Value> {
        if matches!(self.kind, AggregateKind::CountRows | AggregateKind::Count) {
            return Ok(Value::Int(self.count));
        }
        if let AggregateKind::Statistic(statistic) = self.kind {
            return Ok(self.moments.as_deref().copied().unwrap_or_default().finish(statistic));
        }
        if self.count == 0 {
            return Ok(Value::Null);
        }
        reserve(2 * self.weight())?;
        Ok(match self.kind {
            AggregateKind::Sum => match (&self.value, self.ty) {
                (Value::Int(number), Type::Numeric) => Value::numeric((*number).into()),
                (Value::Numeric(number), Type::Int8) => Value::Int(number.to_i64().ok_or_else(|| {
                    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range")
                })?),
                (Value::Float(number), Type::Float4) => Value::Float((*number as f32).into()),
                (value, _) => value.clone(),
            },
            AggregateKind::Average => match &self.value {
                Value::Float(total) => Value::Float(total / self.count as f64),
                Value::Interval(total) => {
                    total.divide(self.count as f64).map_or(Value::Null, Value::Interval)
                }
                total => Value::numeric(as_decimal(total).divide(&self.count.into())?),
            },
            AggregateKind::Spread { deviation, sample } => self.spread(deviation, sample)?,
            AggregateKind::Join if self.ty == Type::Bytea => {
                let parts = self
                    .list
                    .iter()
                    .filter_map(|part| if let Value::Bytes(bytes) = part { Some(&bytes[..]) } else { None });
                Value::Bytes(parts.collect::<Vec<_>>().concat().into())
            }
            AggregateKind::Join => {
                Value::text(self.list.iter().filter_map(Value::as_text).collect::<String>())
            }
            AggregateKind::Collect => collect(&self.list, self.arg)?,

            AggregateKind::JsonArray | AggregateKind::JsonObject if self.ty == Type::Json => self.json_text(),
            AggregateKind::JsonArray => {
                jsonb(Json::Array(self.list.iter().map(|value| to_json(value, Type::Jsonb)).collect()))?
            }
            AggregateKind::JsonObject => {
                let member = |pair: &[Value]| (self.key(&pair[0]), to_json(&pair[1], Type::Jsonb));
                jsonb(Json::object(self.list.chunks(2).map(member).collect()))?
            }
            _ => self.value.clone(),
        })
    }

    fn key(&self, key: &Value) -> String {
        match key {
            Value::Bool(key) => key.to_string(),
            Value::Timestamp(_) => iso_timestamp(key, self.arg),
            _ => to_text(key, self.arg),
        }
    }

    /// The result of `json_agg` or `json_object_agg`, with PostgreSQL's white space.
    fn json_text(&self) -> Value {
        let is_array = self.kind == AggregateKind::JsonArray;
        let breaks_lines = is_array && (self.arg.is_record() || self.arg.element().is_some());
        let mut out = String::from(if is_array { "[" } else { "{ " });
        for (at, item) in self.list.chunks(if is_array { 1 } else { 2 }).enumerate() {
            let value = item.last().and_then(Value::as_text);
            if at > 0 {
                out += if breaks_lines && value.is_some() { ", \n " } else { ", " };
            }
            if !is_array {
                write_json_string(&self.key(&item[0]), &mut out);
                out += " : ";
            }
            out += value.unwrap_or("null");
        }
        Value::text(out + if is_array { "]" } else { " }" })
    }

    fn spread(&self, deviation: bool, sample: bool) -> Result<Value> {
        let divisor = if sample { self.count - 1 } else { self.count };
        if divisor == 0 {
            return Ok(Value::Null);
        }
        if let Value::Float(squares) = self.squares {
            let spread = squares / divisor as f64;
            return Ok(Value::Float(if deviation { spread.sqrt() } else { spread }));
        }
        let (sum, squares) = (as_decimal(&self.value), as_decimal(&self.squares));
        let count = Decimal::from(self.count);
        let above = count.multiply(&squares).subtract(&sum.multiply(&sum));
        let spread = above.divide(&count.multiply(&divisor.into()))?;
        let result = if deviation && !spread.is_zero() {
            spread.square_root_to(spread.scale()).unwrap_or(spread)
        } else {
            spread
        };
        Ok(Value::numeric(if result.is_zero() { 0.into() } else { result }))
    }
}

fn jsonb(json: Json) -> Result<Value> {
    json.check_depth()?;
    reserve(json.weight())?;
    Ok(Value::Json(Arc::new(json)))
}

fn as_decimal(value: &Value) -> Decimal {
    match value {
        Value::Int(number) => (*number).into(),
        Value::Numeric(number) => number.clone(),
        _ => 0.into(),
    }
}

/// A sum of integers is promoted to `numeric` before it overflows.
fn sum(total: &Value, next: &Value) -> Result<Value> {
    Ok(match (total, next) {
        (Value::Null, next) => next.clone(),
        (Value::Int(left), Value::Int(right)) => match left.checked_add(*right) {
            Some(sum) => Value::Int(sum),
            None => Value::numeric(Decimal::from(*left).add(&(*right).into())),
        },
        (Value::Float(left), Value::Float(right)) => Value::Float(left + right),
        (Value::Interval(left), Value::Interval(right)) => Value::Interval(
            Interval::plus(*left, *right)
                .ok_or_else(|| SqlError::new(state::DATETIME_FIELD_OVERFLOW, "interval out of range"))?,
        ),
        (Value::Scalar(_), Value::Scalar(_)) => money::add(total, next)?,
        (left, right) => Value::numeric(as_decimal(left).add(&as_decimal(right)).checked()?),
    })
}

fn collect(list: &[Value], arg: Type) -> Result<Value> {
    if !matches!(arg, Type::Array(_)) {
        return Ok(Value::Array(Arc::new(Array::of(list.to_vec()))));
    }
    let mut whole = Array::default();
    for value in list {
        let Value::Array(inner) = value else {
            return Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "cannot accumulate null arrays"));
        };
        if inner.elements.is_empty() {
            return Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "cannot accumulate empty arrays"));
        }
        if !whole.elements.is_empty() && whole.dimensions[1..] != inner.dimensions {
            let message = "cannot accumulate arrays of different dimensionality";
            return Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, message));
        }
        whole.dimensions = std::iter::once((list.len(), 1)).chain(inner.dimensions.iter().copied()).collect();
        whole.elements.extend(inner.elements.iter().cloned());
    }
    Ok(Value::Array(Arc::new(whole)))
}
