//! Arrays: a flat list of elements, and their dimensions.

use super::{Value, size};
use crate::error::{Result, SqlError, state};

/// An array's value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Array {
    /// The length and the lower bound of each dimension. None for an empty array.
    pub dimensions: Vec<(usize, i32)>,
    /// All elements, the last dimension running fastest.
    pub elements: Vec<Value>,
}

impl Array {
    /// The most dimensions of an array, as in PostgreSQL.
    pub const DIMENSIONS_MAX: usize = 6;

    /// A one-dimensional array with the lower bound 1.
    pub fn of(elements: Vec<Value>) -> Self {
        let dimensions = if elements.is_empty() { Vec::new() } else { vec![(elements.len(), 1)] };
        Self { dimensions, elements }
    }

    /// The element at these subscripts, or NULL if there is none.
    pub fn at(&self, numbers: &[i64]) -> Value {
        self.position(numbers)
            .and_then(|position| self.elements.get(position))
            .cloned()
            .unwrap_or(Value::Null)
    }

    /// The position of that element among all.
    #[inline]
    pub fn position(&self, numbers: &[i64]) -> Option<usize> {
        if numbers.len() != self.dimensions.len() {
            return None;
        }
        let mut place = 0;
        for (&(length, first), &number) in self.dimensions.iter().zip(numbers) {
            let offset = usize::try_from(number - i64::from(first)).ok().filter(|at| *at < length)?;
            place = place * length + offset;
        }
        Some(place)
    }

    /// The part between a lower and an upper bound in each of the first dimensions. It is numbered from one.
    pub fn slice(&self, bounds: &[[i64; 2]]) -> Self {
        if bounds.len() > self.dimensions.len() || self.elements.is_empty() {
            return Self::default();
        }
        let (mut dimensions, mut places) = (Vec::new(), vec![0]);
        for (at, &(length, first)) in self.dimensions.iter().enumerate() {
            let [lower, upper] = bounds.get(at).copied().unwrap_or([i64::MIN, i64::MAX]);
            let offset = |number: i64| number.saturating_sub(first.into()).clamp(0, length as i64) as usize;
            let chosen = offset(lower)..offset(upper.saturating_add(1));
            if chosen.is_empty() {
                return Self::default();
            }
            dimensions.push((chosen.len(), 1));
            places = places
                .iter()
                .flat_map(|outer| chosen.clone().map(move |inner| outer * length + inner))
                .collect();
        }
        Self { dimensions, elements: places.into_iter().map(|place| self.elements[place].clone()).collect() }
    }

    /// Checks the dimensions of a new array, and returns the number of its elements.
    pub fn check_dimensions(dimensions: &[(usize, i32)]) -> Result<usize> {
        Self::check_growth(dimensions, 0)
    }

    /// The same for an array that has so many elements already.
    pub(super) fn check_growth(dimensions: &[(usize, i32)], present: usize) -> Result<usize> {
        let exceeded = |message| Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        if dimensions.len() > Self::DIMENSIONS_MAX {
            return exceeded(format!(
                "number of array dimensions ({}) exceeds the maximum allowed ({})",
                dimensions.len(),
                Self::DIMENSIONS_MAX
            ));
        }
        if let Some((_, first)) =
            dimensions.iter().find(|(length, first)| i64::from(*first) + *length as i64 > i32::MAX.into())
        {
            return exceeded(format!("array lower bound is too large: {first}"));
        }

        let count = dimensions.iter().map(|(length, _)| *length).reduce(usize::saturating_mul).unwrap_or(0);
        size::check(count.saturating_mul(size_of::<Value>()))?;
        size::announce(count.saturating_sub(present) * size_of::<Value>()).map(|()| count)
    }

    /// Joins arrays of equal dimensions into one with a dimension more. NULL counts as an empty array.
    pub fn stack(parts: &[Value]) -> Result<Self> {
        let empty = Self::default();
        let arrays =
            || parts.iter().map(|part| if let Value::Array(array) = part { &**array } else { &empty });
        let inner = &arrays().next().unwrap_or(&empty).dimensions;
        if arrays().any(|array| array.dimensions != *inner) {
            let message = "multidimensional arrays must have array expressions with matching dimensions";
            return Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, message));
        }
        if inner.is_empty() {
            return Ok(empty);
        }

        let dimensions = [&[(parts.len(), 1)], &inner[..]].concat();
        Self::check_dimensions(&dimensions)?;
        Ok(Self { dimensions, elements: arrays().flat_map(|array| &array.elements).cloned().collect() })
    }

    /// Replaces each element.
    pub fn map(&self, map: impl FnMut(&Value) -> Result<Value>) -> Result<Self> {
        Ok(Self {
            dimensions: self.dimensions.clone(),
            elements: size::collect(self.elements.iter().map(map))?,
        })
    }
}

impl From<Array> for Value {
    fn from(array: Array) -> Self {
        Self::Array(array.into())
    }
}
