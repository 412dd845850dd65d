//! The interface by which one file adds a scalar type.
//!
//! To add a type: add its variant to [`Type`], implement [`Scalar`], and name the implementation in `scalars/mod.rs`. It can then be a
//! column, a key, an array element or a parameter, and it can be sorted, hashed, spilled, pushed down and cast from and to text.

use super::Value;
use crate::data_types::Type;
use crate::error::Result;
use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// A value of a type that has no variant of its own in [`Value`].
pub trait Scalar: Debug + Send + Sync + Sized + 'static {
    /// Its SQL type.
    const TYPE: Type;

    /// Parses the text format.
    ///
    /// # Errors
    /// Those of PostgreSQL's input function.
    fn parse(text: &str) -> Result<Self>;

    /// Returns the text format.
    fn text(&self) -> String;

    /// Parses PostgreSQL's binary format, which may come from a client.
    ///
    /// # Errors
    /// `22P03`.
    fn read_binary(bytes: &[u8]) -> Result<Self>;

    /// Appends the binary format. Rows store it, so it must be lossless and never change.
    fn write_binary(&self, out: &mut Vec<u8>);

    /// Appends bytes that sort as the values do, and are equal exactly if the values are. Indexes store them.
    fn write_key(&self, out: &mut Vec<u8>);

    /// Its approximate size in memory.
    fn weight(&self) -> usize {
        size_of::<Self>()
    }
}

/// A [`Scalar`] of any type.
pub trait AnyScalar: Any + Debug + Send + Sync {
    /// See [`Scalar::TYPE`].
    fn sql_type(&self) -> Type;
    /// See [`Scalar::text`].
    fn to_text(&self) -> String;
    /// See [`Scalar::write_binary`].
    fn to_binary(&self) -> Vec<u8>;
    /// See [`Scalar::write_key`].
    fn to_key(&self) -> Vec<u8>;
    /// See [`Scalar::weight`].
    fn memory_bytes(&self) -> usize;
}

impl<T: Scalar> AnyScalar for T {
    fn sql_type(&self) -> Type {
        T::TYPE
    }

    fn to_text(&self) -> String {
        self.text()
    }

    fn to_binary(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_binary(&mut out);
        out
    }

    fn to_key(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_key(&mut out);
        out
    }

    fn memory_bytes(&self) -> usize {
        self.weight()
    }
}

/// Identity of the representation, which is stricter than SQL's equality.
impl PartialEq for dyn AnyScalar {
    fn eq(&self, other: &Self) -> bool {
        self.sql_type() == other.sql_type() && self.to_binary() == other.to_binary()
    }
}

/// The input functions of a [`Scalar`].
pub(super) struct Input {
    pub(super) text: fn(&str) -> Result<Value>,
    pub(super) binary: fn(&[u8]) -> Result<Value>,
}

impl Input {
    pub(super) fn of<T: Scalar>() -> Self {
        Self {
            text: |text| T::parse(text).map(Value::scalar),
            binary: |bytes| T::read_binary(bytes).map(Value::scalar),
        }
    }
}

impl Value {
    /// Wraps a [`Scalar`].
    pub fn scalar(scalar: impl Scalar) -> Self {
        Self::Scalar(Arc::new(scalar))
    }

    /// The [`Scalar`] in it, if it has that type.
    pub fn as_scalar<T: Scalar>(&self) -> Option<&T> {
        let Self::Scalar(scalar) = self else { return None };
        let any: &dyn Any = &**scalar;
        any.downcast_ref()
    }
}
