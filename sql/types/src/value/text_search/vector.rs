//! `tsvector`: sorted lexemes, each with its positions in a document.

use super::literal::{
    LEXEME_BYTES_MAX, check_lexeme, eat, take_bytes, take_lexeme, take_number, take_terminated, write_lexeme,
};
use crate::budget::{STEP, reserve};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::Scalar;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// PostgreSQL's limits. Later words get the last position, further positions are dropped, and a larger vector fails with `54000`.
pub(super) const POSITION_MAX: u16 = (1 << 14) - 1;
const POSITIONS_MAX: usize = 256;
const VECTOR_BYTES_MAX: usize = (1 << 20) - 1;

/// An occurrence of a lexeme.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub number: u16,
    /// From 0 for D to 3 for A.
    pub weight: u8,
}

impl Position {
    pub(super) fn new(number: usize, weight: u8) -> Self {
        Self { number: number.min(POSITION_MAX.into()) as u16, weight }
    }

    pub fn label(self) -> char {
        char::from(b'D' - self.weight)
    }
}

/// The weight with this label.
pub fn weight_of(label: char) -> Option<u8> {
    "DCBA".find(label.to_ascii_uppercase()).map(|weight| weight as u8)
}

/// An entry of a vector.
#[derive(Clone, Copy)]
pub struct Lexeme<'a> {
    pub text: &'a [u8],
    positions: &'a [u8],
}

impl<'a> Lexeme<'a> {
    fn take(rest: &mut &'a [u8]) -> Option<Self> {
        let text = take_terminated(rest)?;
        let count = usize::from(u16::from_be_bytes(take_bytes(rest)?));
        Some(Self { text, positions: rest.split_off(..2 * count)? })
    }

    pub fn word(self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.text)
    }

    /// Whether it has no positions.
    pub fn is_stripped(self) -> bool {
        self.positions.is_empty()
    }

    pub fn positions(self) -> impl ExactSizeIterator<Item = Position> + use<'a> {
        let position = |pair: &[u8; 2]| Position {
            number: u16::from_be_bytes([pair[0], pair[1]]) & POSITION_MAX,
            weight: pair[0] >> 6,
        };
        self.positions.as_chunks().0.iter().map(position)
    }
}

/// A `tsvector`. It stays in the binary format, so that a stored one is searched without decoding.
#[derive(Debug, Clone, PartialEq)]
pub struct TsVector(Vec<u8>);

/// Collects lexemes in any order.
#[derive(Default)]
pub struct VectorBuilder(BTreeMap<Vec<u8>, Vec<Position>>);

impl VectorBuilder {
    pub fn add(&mut self, lexeme: &[u8], positions: impl IntoIterator<Item = Position>) -> Result<()> {
        reserve(lexeme.len() + 4 * STEP)?;
        check_lexeme(lexeme)?;
        self.0.entry(lexeme.into()).or_default().extend(positions);
        Ok(())
    }

    pub fn finish(self) -> Result<TsVector> {
        let count = self.0.len();
        let mut bytes = Vec::from((count as u32).to_be_bytes());
        for (lexeme, mut positions) in self.0 {
            positions.sort_unstable_by_key(|position| (position.number, Reverse(position.weight)));
            positions.dedup_by_key(|position| position.number);
            positions.truncate(POSITIONS_MAX);
            bytes.extend(lexeme);
            bytes.push(0);
            bytes.extend((positions.len() as u16).to_be_bytes());
            bytes.extend(
                positions.iter().flat_map(|at| (u16::from(at.weight) << 14 | at.number).to_be_bytes()),
            );
        }
        if bytes.len() - count > VECTOR_BYTES_MAX {
            let message = format!(
                "string is too long for tsvector ({} bytes, max {VECTOR_BYTES_MAX} bytes)",
                bytes.len() - count
            );
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(TsVector(bytes))
    }
}

impl TsVector {
    pub fn lexemes(&self) -> impl Iterator<Item = Lexeme<'_>> {
        let mut rest = &self.0[4..];
        std::iter::from_fn(move || Lexeme::take(&mut rest))
    }

    /// Replaces the positions of each lexeme. None removes the lexeme.
    pub fn map(&self, positions: impl Fn(Lexeme<'_>) -> Option<Vec<Position>>) -> Result<Self> {
        let mut builder = VectorBuilder::default();
        for lexeme in self.lexemes() {
            if let Some(positions) = positions(lexeme) {
                builder.add(lexeme.text, positions)?;
            }
        }
        builder.finish()
    }

    /// The vector of this document followed by another.
    pub fn concat(&self, other: &Self) -> Result<Self> {
        let last =
            self.lexemes().flat_map(Lexeme::positions).map(|position| position.number).max().unwrap_or(0);
        let mut builder = VectorBuilder::default();
        for (vector, offset) in [(self, 0), (other, last)] {
            for lexeme in vector.lexemes() {
                builder.add(
                    lexeme.text,
                    lexeme.positions().map(|at| Position::new((at.number + offset).into(), at.weight)),
                )?;
            }
        }
        builder.finish()
    }
}

/// Consumes a list such as `1,4A`.
fn take_positions(rest: &mut &str) -> Option<Vec<Position>> {
    let mut positions = Vec::new();
    while positions.is_empty() || eat(rest, ',') {
        let number = take_number(rest).filter(|number| *number > 0)?;
        let weight = rest.chars().next().and_then(|label| weight_of(if label == '*' { 'A' } else { label }));
        *rest = &rest[usize::from(weight.is_some())..];
        positions.push(Position::new(number, weight.unwrap_or(0)));
    }
    rest.chars().next().is_none_or(char::is_whitespace).then_some(positions)
}

/// Whether a vector in the binary format is sorted and within the limits. None if it is malformed.
fn is_canonical(mut rest: &[u8]) -> Option<bool> {
    let (mut is_canonical, mut previous) = (rest.len() <= VECTOR_BYTES_MAX, &[][..]);
    for _ in 0..u32::from_be_bytes(take_bytes(&mut rest)?) {
        let lexeme = Lexeme::take(&mut rest)?;
        if lexeme.text.is_empty() || !lexeme.text.is_ascii() && str::from_utf8(lexeme.text).is_err() {
            return None;
        }
        lexeme
            .positions()
            .try_fold(0, |last, position| Some(position.number).filter(|number| *number > last))?;
        is_canonical &= previous < lexeme.text
            && lexeme.positions().len() <= POSITIONS_MAX
            && lexeme.text.len() <= LEXEME_BYTES_MAX;
        previous = lexeme.text;
    }
    rest.is_empty().then_some(is_canonical)
}

impl Scalar for TsVector {
    const TYPE: Type = Type::Tsvector;

    fn parse(text: &str) -> Result<Self> {
        let invalid = || SqlError::new(state::SYNTAX_ERROR, format!("syntax error in tsvector: \"{text}\""));
        let (mut builder, mut rest) = (VectorBuilder::default(), text.trim_start());
        while !rest.is_empty() {
            let lexeme = take_lexeme(&mut rest, "").ok_or_else(invalid)?;
            let positions =
                if eat(&mut rest, ':') { take_positions(&mut rest).ok_or_else(invalid)? } else { Vec::new() };
            builder.add(lexeme.as_bytes(), positions)?;
            rest = rest.trim_start();
        }
        builder.finish()
    }

    fn text(&self) -> String {
        let mut out = String::new();
        for lexeme in self.lexemes() {
            out.extend((!out.is_empty()).then_some(' '));
            write_lexeme(&lexeme.word(), &mut out);
            for (at, position) in lexeme.positions().enumerate() {
                out.push(if at == 0 { ':' } else { ',' });
                out += &position.number.to_string();
                out.extend((position.weight > 0).then(|| position.label()));
            }
        }
        out
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        match is_canonical(bytes) {
            Some(true) => Ok(Self(bytes.into())),
            Some(false) => Self(bytes.into()).map(|lexeme| Some(lexeme.positions().collect())),
            None => Err(SqlError::new(state::INVALID_BINARY_REPRESENTATION, "invalid binary tsvector")),
        }
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(&self.0);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend((self.0.len() as u32).to_be_bytes());
        out.extend(&self.0);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.0.len()
    }
}
