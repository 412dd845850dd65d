//! Labels, patterns for one label, and the limits and the binary format that the three types share.

use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::scalars::Citext;
use crate::value::{Scalar, binary};
use std::fmt;

/// A longer label fails with `42622`, as in PostgreSQL.
const LABEL_CHARS_MAX: usize = 255;

/// A path or pattern with more labels fails with `54000`, as in PostgreSQL.
pub(super) const LABELS_MAX: usize = 65_535;

/// The binary format is this byte, followed by the text.
const FORMAT_VERSION: u8 = 1;

pub(super) fn read_versioned<T: Scalar>(bytes: &[u8]) -> Result<T> {
    T::parse(binary::utf8(bytes.strip_prefix(&[FORMAT_VERSION]).ok_or_else(|| binary::invalid(T::TYPE))?)?)
}

pub(super) fn write_versioned(value: &impl Scalar, out: &mut Vec<u8>) {
    out.push(FORMAT_VERSION);
    out.extend(value.text().as_bytes());
}

pub(super) fn syntax_error(ty: Type, near: &str) -> SqlError {
    let near = &near[..near.floor_char_boundary(LABEL_CHARS_MAX)];
    SqlError::new(state::SYNTAX_ERROR, format!("{ty} syntax error at \"{near}\""))
}

pub(super) fn check_count(count: usize, limit: usize, ty: Type) -> Result<usize> {
    if count > limit {
        let message = format!("number of {ty} items exceeds the maximum allowed ({limit})");
        return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(count)
}

pub(super) fn check_label(label: &str, ty: Type) -> Result<()> {
    if label.is_empty() || !label.chars().all(|character| character.is_alphanumeric() || character == '_') {
        return Err(
            syntax_error(ty, label).hint("A label consists of one or more letters, digits and underscores.")
        );
    }
    if label.len() > LABEL_CHARS_MAX && label.chars().count() > LABEL_CHARS_MAX {
        return Err(SqlError::new("42622", "label string is too long"));
    }
    Ok(())
}

/// A label with the modifiers `%`, `@` and `*`.
#[derive(Debug)]
pub struct LabelPattern {
    label: String,
    matches_words: bool,
    ignores_case: bool,
    is_prefix: bool,
}

fn words(label: &str) -> impl Iterator<Item = &str> {
    label.split('_').filter(|word| !word.is_empty())
}

impl LabelPattern {
    pub(super) fn parse(text: &str, ty: Type) -> Result<Self> {
        let label = text.trim_end_matches(['%', '@', '*']);
        check_label(label, ty)?;
        let [matches_words, ignores_case, is_prefix] =
            ['%', '@', '*'].map(|modifier| text.contains(modifier));
        Ok(Self { label: label.to_owned(), matches_words, ignores_case, is_prefix })
    }

    /// The label, if no other one matches.
    pub fn exact(&self) -> Option<&str> {
        (!self.matches_words && !self.ignores_case && !self.is_prefix).then_some(self.label.as_str())
    }

    pub(super) fn weight(&self) -> usize {
        size_of::<Self>() + self.label.len()
    }

    pub(super) fn matches(&self, label: &str) -> bool {
        let fits =
            |own: &str, other: &str| if self.is_prefix { other.starts_with(own) } else { other == own };
        let matches = |own: &str, other: &str| match self.matches_words {
            true => words(own).all(|own| words(other).any(|other| fits(own, other))),
            false => fits(own, other),
        };
        if self.ignores_case {
            matches(&Citext::fold(&self.label), &Citext::fold(label))
        } else {
            matches(&self.label, label)
        }
    }
}

impl fmt::Display for LabelPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (true, &*self.label),
            (self.matches_words, "%"),
            (self.ignores_case, "@"),
            (self.is_prefix, "*"),
        ];
        parts.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, text)| f.write_str(text))
    }
}
