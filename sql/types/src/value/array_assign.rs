//! Assignment to the elements and slices of arrays.

use super::{Array, Value};
use crate::error::{Result, SqlError, state};

fn subscript_error(message: &str) -> SqlError {
    SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, message)
}

fn bounds_of((length, first): (usize, i32)) -> [i64; 2] {
    [first.into(), i64::from(first) + length as i64 - 1]
}

fn dimension_of([lower, upper]: [i64; 2]) -> (usize, i32) {
    ((upper - lower + 1) as usize, lower as i32)
}

impl Array {
    /// Replaces one element. Subscripts are within the range of `integer`.
    pub fn set_element(&mut self, subscripts: &[i64], value: &Value) -> Result<()> {
        if subscripts.len() < self.dimensions.len() {
            return Err(subscript_error("wrong number of array subscripts"));
        }
        if let (&[subscript], &[own]) = (subscripts, &self.dimensions[..])
            && subscript == bounds_of(own)[1] + 1
        {
            return self.add_elements(std::slice::from_ref(value), true);
        }
        let bounds: Vec<_> = subscripts.iter().map(|at| [Some(*at); 2]).collect();
        self.set_slice(&bounds, std::slice::from_ref(value))
    }

    /// Adds elements at the start or at the end of an array with one dimension. It keeps its lower bound.
    pub fn add_elements(&mut self, added: &[Value], is_at_end: bool) -> Result<()> {
        let &[(length, first)] = &self.dimensions[..] else {
            return Err(subscript_error("wrong number of array subscripts"));
        };
        self.dimensions[0].0 = Self::check_growth(&[(length + added.len(), first)], length)?;
        let at = if is_at_end { length } else { 0 };
        self.elements.splice(at..at, added.iter().cloned());
        Ok(())
    }

    /// Replaces a slice. Omitted bounds are those of the array.
    pub fn set_slice(&mut self, bounds: &[[Option<i64>; 2]], source: &[Value]) -> Result<()> {
        let bounds = self.completed(bounds)?;
        self.grow_to(&bounds)?;

        let mut places = vec![0];
        for (&(length, first), bounds) in self.dimensions.iter().zip(bounds) {
            let [lower, upper] = bounds.map(|bound| bound - i64::from(first));
            if lower < 0 || upper >= length as i64 {
                return Err(subscript_error("array subscript out of range"));
            }
            places = places
                .iter()
                .flat_map(|outer| (lower..=upper).map(move |inner| outer * length + inner as usize))
                .collect();
        }

        if source.len() < places.len() {
            return Err(subscript_error("source array too small"));
        }
        places.into_iter().zip(source).for_each(|(place, value)| self.elements[place] = value.clone());
        Ok(())
    }

    fn completed(&self, bounds: &[[Option<i64>; 2]]) -> Result<Vec<[i64; 2]>> {
        if !self.elements.is_empty() && bounds.len() > self.dimensions.len() {
            return Err(subscript_error("wrong number of array subscripts"));
        }
        let complete = |at: usize| {
            let own = self.dimensions.get(at).copied().map(bounds_of);
            match [0, 1].map(|side| bounds.get(at).and_then(|given| given[side]).or(own.map(|own| own[side])))
            {
                [Some(lower), Some(upper)] if lower <= upper => Ok([lower, upper]),
                [Some(_), Some(_)] => Err(subscript_error("upper bound cannot be less than lower bound")),
                _ => Err(subscript_error("array slice subscript must provide both boundaries")),
            }
        };
        (0..bounds.len().max(self.dimensions.len())).map(complete).collect()
    }

    /// Pads an empty or one-dimensional array with NULL.
    fn grow_to(&mut self, bounds: &[[i64; 2]]) -> Result<()> {
        let (dimensions, shift): (Vec<_>, _) = match (&self.dimensions[..], bounds) {
            ([], _) => (bounds.iter().copied().map(dimension_of).collect(), 0),
            (&[own], &[[lower, upper]]) => {
                let [first, last] = bounds_of(own);
                (vec![dimension_of([lower.min(first), upper.max(last)])], (first - lower).max(0) as usize)
            }
            _ => return Ok(()),
        };
        self.elements.resize(Self::check_growth(&dimensions, self.elements.len())?, Value::Null);
        self.elements.rotate_right(shift);
        self.dimensions = dimensions;
        Ok(())
    }
}
