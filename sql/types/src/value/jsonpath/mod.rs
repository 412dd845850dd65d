//! `jsonpath`: the syntax tree of the SQL/JSON path language. `functions::jsonpath` evaluates it.

mod lexer;
mod parser;
mod printer;

use super::{Comparison, Json, Scalar};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};

/// The first byte of the binary format, which the text follows.
const VERSION: u8 = 1;

/// The level `last` of `.**`.
pub const LAST_LEVEL: u32 = u32::MAX;

#[derive(Debug, Clone, PartialEq)]
pub struct JsonPath {
    /// A structural mismatch is an error, and arrays are not unwrapped.
    pub is_strict: bool,
    pub root: Node,
    /// The canonical text.
    text: String,
}

/// An expression, which yields a sequence of items, or a predicate.
#[derive(Debug, Clone, PartialEq)]
pub enum Node {
    /// `$`
    Root,
    /// `@`
    Current,
    /// The last subscript of the innermost array.
    Last,
    Variable(String),
    Literal(Json),
    Access(Box<Node>, Vec<Step>),
    Sign(char, Box<Node>),
    Arithmetic(char, Box<Node>, Box<Node>),
    Compare(Comparison, Box<Node>, Box<Node>),
    StartsWith(Box<Node>, Box<Node>),
    LikeRegex {
        tested: Box<Node>,
        pattern: String,
        flags: String,
    },
    Exists(Box<Node>),
    IsUnknown(Box<Node>),
    Not(Box<Node>),
    And(Box<Node>, Box<Node>),
    Or(Box<Node>, Box<Node>),
}

impl Node {
    fn is_predicate(&self) -> bool {
        use Node::{Access, Arithmetic, Current, Last, Literal, Root, Sign, Variable};
        !matches!(
            self,
            Root | Current | Last | Variable(_) | Literal(_) | Access(..) | Sign(..) | Arithmetic(..)
        )
    }
}

/// An accessor, a filter or a method.
#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Member(String),
    AnyMember,
    /// Subscripts, each perhaps with the end of a range.
    Elements(Vec<(Node, Option<Node>)>),
    AnyElement,
    /// `.**` with its first and last level.
    Descendants(u32, u32),
    Filter(Node),
    Method(Method),
    /// `.datetime()` with its template.
    Datetime(Option<String>),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Method {
    Type,
    Size,
    Double,
    Abs,
    Floor,
    Ceiling,
    KeyValue,
}

impl Method {
    const ALL: [Self; 7] =
        [Self::Type, Self::Size, Self::Double, Self::Abs, Self::Floor, Self::Ceiling, Self::KeyValue];

    pub fn name(self) -> &'static str {
        ["type", "size", "double", "abs", "floor", "ceiling", "keyvalue"][self as usize]
    }
}

fn syntax_error(problem: &str) -> SqlError {
    SqlError::new(state::SYNTAX_ERROR, format!("{problem} in jsonpath input"))
}

impl Scalar for JsonPath {
    const TYPE: Type = Type::Jsonpath;

    fn parse(text: &str) -> Result<Self> {
        let (is_strict, root) = parser::parse(text)?;
        Ok(Self { text: printer::print(is_strict, &root), is_strict, root })
    }

    fn text(&self) -> String {
        self.text.clone()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let text = bytes.strip_prefix(&[VERSION]).and_then(|text| str::from_utf8(text).ok());
        Self::parse(
            text.ok_or_else(|| {
                SqlError::new(state::INVALID_BINARY_REPRESENTATION, "invalid binary jsonpath")
            })?,
        )
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        self.write_key(out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(self.text.bytes());
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + 4 * self.text.len()
    }
}
