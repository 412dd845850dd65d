//! The text format of arrays.

use super::{Array, Value, from_text, size, to_text};
use crate::budget::reserve;
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};

impl Array {
    /// Formats it as PostgreSQL does.
    pub fn to_text(&self, element: Type) -> String {
        if self.elements.is_empty() {
            return "{}".to_owned();
        }
        let mut out = String::new();
        if self.dimensions.iter().any(|(_, first)| *first != 1) {
            for (length, first) in &self.dimensions {
                out += &format!("[{first}:{}]", i64::from(*first) + *length as i64 - 1);
            }
            out.push('=');
        }
        self.write(element, 0, &mut 0, &mut out);
        out
    }

    fn write(&self, element: Type, depth: usize, next: &mut usize, out: &mut String) {
        out.push('{');
        for number in 0..self.dimensions[depth].0 {
            if number > 0 {
                out.push(element.delimiter());
            }
            if depth + 1 < self.dimensions.len() {
                self.write(element, depth + 1, next, out);
                continue;
            }
            match &self.elements[*next] {
                Value::Null => out.push_str("NULL"),
                value => write_quoted(&to_text(value, element), out),
            }
            *next += 1;
        }
        out.push('}');
    }

    /// The inverse of [`Self::to_text`].
    ///
    /// # Errors
    /// `22P02`.
    pub fn from_text(text: &str, element: Type) -> Result<Self> {
        let malformed = || {
            SqlError::new(state::INVALID_TEXT_REPRESENTATION, format!("malformed array literal: \"{text}\""))
        };
        let (given, trimmed) = bounds(text.trim()).ok_or_else(malformed)?;
        if !trimmed.starts_with('{') {
            return Err(malformed().detail("Array value must start with \"{\" or dimension information."));
        }
        Self::check_dimensions(&given)?;
        let opening =
            trimmed.bytes().filter(|byte| !byte.is_ascii_whitespace()).take_while(|byte| *byte == b'{');
        Self::check_dimensions(&vec![(1, 1); opening.take(Self::DIMENSIONS_MAX + 1).count()])?;
        reserve(text.matches(element.delimiter()).count() * 2 * size_of::<String>())?;
        let mut reader =
            Reader { rest: trimmed, element, elements: Vec::new(), lengths: Vec::new(), item_depth: None };
        reader.braces(0).and_then(|()| reader.rest.trim().is_empty().then_some(())).ok_or_else(malformed)?;
        let Reader { elements, lengths, .. } = reader;
        if elements.is_empty() {
            return Ok(Self::default());
        }
        if lengths.iter().flatten().product::<usize>() != elements.len() {
            return Err(
                malformed().detail("Multidimensional arrays must have sub-arrays with matching dimensions.")
            );
        }
        let read = |item: Option<String>| item.map_or(Ok(Value::Null), |item| from_text(&item, element));
        let elements = size::collect(elements.into_iter().map(read));
        let dimensions: Vec<(usize, i32)> = lengths.into_iter().flatten().map(|length| (length, 1)).collect();
        let lengths =
            |dimensions: &[(usize, i32)]| dimensions.iter().map(|(length, _)| *length).collect::<Vec<_>>();
        if !given.is_empty() && lengths(&given) != lengths(&dimensions) {
            return Err(malformed().detail("Specified array dimensions do not match array contents."));
        }
        Ok(Self { dimensions: if given.is_empty() { dimensions } else { given }, elements: elements? })
    }
}

/// Splits off the optional dimensions at the start of a text, as in `[0:1]={a,b}`. None if they are malformed.
fn bounds(text: &str) -> Option<(Vec<(usize, i32)>, &str)> {
    let (mut dimensions, mut rest) = (Vec::new(), text);
    while let Some(inner) = rest.strip_prefix('[') {
        let (bounds, after) = inner.split_once(']')?;
        let (first, last) = bounds.split_once(':').unwrap_or(("1", bounds));
        let (first, last): (i32, i32) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        let length = i64::from(last) - i64::from(first) + 1;
        dimensions.push((usize::try_from(length).ok()?, first));
        rest = after.trim_ascii_start();
    }
    if dimensions.is_empty() {
        Some((dimensions, rest))
    } else {
        Some((dimensions, rest.strip_prefix('=')?.trim_ascii_start()))
    }
}

fn write_quoted(text: &str, out: &mut String) {
    let special = |character: char| {
        matches!(character, '{' | '}' | ',' | '"' | '\\') || character.is_ascii_whitespace()
    };
    if !text.is_empty() && !text.contains(special) && !text.eq_ignore_ascii_case("null") {
        out.push_str(text);
        return;
    }
    out.push('"');
    for character in text.chars() {
        if matches!(character, '"' | '\\') {
            out.push('\\');
        }
        out.push(character);
    }
    out.push('"');
}

struct Reader<'a> {
    rest: &'a str,
    element: Type,
    elements: Vec<Option<String>>,
    lengths: Vec<Option<usize>>,
    /// The depth at which all elements are.
    item_depth: Option<usize>,
}

impl Reader<'_> {
    /// Parses one pair of braces with its contents. None if it is malformed.
    fn braces(&mut self, depth: usize) -> Option<()> {
        if depth == Array::DIMENSIONS_MAX {
            return None;
        }
        self.rest = self.rest.trim_ascii_start().strip_prefix('{')?;
        if let Some(rest) = self.rest.trim_ascii_start().strip_prefix('}') {
            self.rest = rest;
            return (depth == 0).then_some(());
        }
        let mut count = 0;
        loop {
            self.rest = self.rest.trim_ascii_start();
            if self.rest.starts_with('{') {
                self.braces(depth + 1)?;
            } else if *self.item_depth.get_or_insert(depth) == depth {
                self.item()?;
            } else {
                return None;
            }
            count += 1;
            self.rest = self.rest.trim_ascii_start();
            let mut characters = self.rest.chars();
            let separator = characters.next()?;
            self.rest = characters.as_str();
            match separator {
                '}' => break,
                _ if separator == self.element.delimiter() => {}
                _ => return None,
            }
        }
        self.record_length(depth, count)
    }

    /// None if another sub-array at this depth has a different length.
    fn record_length(&mut self, depth: usize, count: usize) -> Option<()> {
        self.lengths.resize(self.lengths.len().max(depth + 1), None);
        (*self.lengths[depth].get_or_insert(count) == count).then_some(())
    }

    fn item(&mut self) -> Option<()> {
        let mut item = String::new();
        let mut characters = self.rest.char_indices();
        if self.rest.starts_with('"') {
            characters.next();
            loop {
                match characters.next()?.1 {
                    '"' => break,
                    '\\' => item.push(characters.next()?.1),
                    other => item.push(other),
                }
            }
            self.rest = characters.as_str();
            self.elements.push(Some(item));
            return Some(());
        }
        self.unquoted_item()
    }

    fn unquoted_item(&mut self) -> Option<()> {
        let (mut item, mut escaped_end, mut characters) = (String::new(), 0, self.rest.chars());
        while !characters.as_str().starts_with([self.element.delimiter(), '}', '{', '"']) {
            match characters.next()? {
                '\\' => {
                    item.push(characters.next()?);
                    escaped_end = item.len();
                }
                other => item.push(other),
            }
        }
        self.rest = characters.as_str();

        item.truncate(item.trim_ascii_end().len().max(escaped_end));
        if item.is_empty() {
            return None;
        }
        let is_null = escaped_end == 0 && item.eq_ignore_ascii_case("null") && self.element != Type::Unknown;
        self.elements.push((!is_null).then_some(item));
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_format_round_trips() {
        for text in ["{}", "{1,2,NULL}", "{{1,2},{3,4}}"] {
            assert_eq!(Array::from_text(text, Type::Int4).expect("is one").to_text(Type::Int4), text);
        }
        let text = r#"{a,"b c","d\"e","","null",NULL}"#;
        let array = Array::from_text(text, Type::Text).expect("is one");
        assert_eq!(array.elements.len(), 6);
        assert_eq!(array.to_text(Type::Text), text);
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in ["", "1,2", "{1,2", "{1,,2}", "{{1,2},{3}}", "{1}}", "{a}"] {
            assert!(Array::from_text(text, Type::Int4).is_err(), "{text}");
        }
    }

    #[test]
    fn subscripts_select_elements() {
        let array = Array::from_text("{{1,2},{3,4}}", Type::Int4).expect("is one");
        assert_eq!(array.at(&[2, 1]), Value::Int(3));
        assert_eq!(array.at(&[2]), Value::Null);
        assert_eq!(array.at(&[0, 1]), Value::Null);
    }
}
