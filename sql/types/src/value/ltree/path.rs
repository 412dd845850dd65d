//! `ltree`.

use super::label::{LABELS_MAX, check_count, check_label, read_versioned, write_versioned};
use crate::data_types::Type;
use crate::error::Result;
use crate::value::Scalar;

/// Labels that are separated by dots. There may be none.
#[derive(Debug)]
pub struct Ltree(String);

impl Ltree {
    pub fn labels(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator('.')
    }

    /// Whether the other path begins with all of its labels.
    pub fn is_ancestor_of(&self, other: &Self) -> bool {
        let mut others = other.labels();
        self.labels().all(|label| others.next() == Some(label))
    }
}

impl Scalar for Ltree {
    const TYPE: Type = Type::Ltree;

    fn parse(text: &str) -> Result<Self> {
        if !text.is_empty() {
            check_count(text.split('.').count(), LABELS_MAX, Self::TYPE)?;
            text.split('.').try_for_each(|label| check_label(label, Self::TYPE))?;
        }
        Ok(Self(text.to_owned()))
    }

    fn text(&self) -> String {
        self.0.clone()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        read_versioned(bytes)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        write_versioned(self, out);
    }

    /// The separator sorts before every character of a label.
    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(self.0.bytes().map(|byte| if byte == b'.' { b' ' } else { byte }));
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.0.len()
    }
}
