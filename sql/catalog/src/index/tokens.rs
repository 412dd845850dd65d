//! The tokens of an inverted index. They are part of the stored format.
//!
//! ```text
//! entry key:  position of the key column, token │ '/' │ row key          entry value: empty
//! ```
//!
//! Different values may share a token, so a search rechecks its rows unless it is [exact](super::SearchOperator::is_exact).

use super::cells::Extent;
use crate::definitions::OperatorClass;
use crate::encoding::{KeyBuilder, Part, SEPARATOR};
use bytes::Bytes;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::ltree::Ltree;
use trandb_sql_types::value::scalars::Hstore;
use trandb_sql_types::value::text_search::{TsVector, trigram};
use trandb_sql_types::value::{Json, Value};

/// A longer lexeme is indexed by its first bytes.
const LEXEME_BYTES_MAX: usize = 64;

pub(super) type Token = Vec<u8>;

/// The only token of an array without elements.
pub(super) const EMPTY_ARRAY: Token = Vec::new();

/// The only token of an empty range. No cell has this name.
pub(super) const EMPTY_RANGE: &[u8] = b"-";

/// A 64-bit FNV-1a hash of the object keys that lead to a value. Array levels do not count.
#[derive(Clone, Copy)]
pub(super) struct PathHash(u64);

impl PathHash {
    pub(super) const ROOT: Self = Self(0xcbf2_9ce4_8422_2325);

    fn add(self, tag: u8, bytes: &[u8]) -> Self {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        Self(bytes.iter().fold(step(self.0, &tag), step))
    }

    /// The token of the `ltree` with exactly these labels. [`Self::token`] is that of its descendants too.
    pub(super) fn whole_path(self) -> Token {
        self.add(0xfd, &[]).token()
    }

    pub(super) fn token(self) -> Token {
        self.0.to_be_bytes().into()
    }

    pub(super) fn member(self, key: &str) -> Self {
        self.add(0xff, key.as_bytes())
    }

    /// Appends the tokens of all scalars in a document at this path.
    pub(super) fn scalars(self, json: &Json, tokens: &mut Vec<Token>) {
        match json {
            Json::Array(elements) => elements.iter().for_each(|element| self.scalars(element, tokens)),
            Json::Object(members) => {
                members.iter().for_each(|(key, value)| self.member(key).scalars(value, tokens))
            }
            scalar => {
                let mut key = Vec::new();
                scalar.write_key(&mut key);
                tokens.push(self.add(0xfe, &key).token());
            }
        }
    }
}

/// The token of a key that `?` finds.
pub(super) fn of_key(key: &str) -> Token {
    PathHash::ROOT.member(key).token()
}

/// The tokens of the pairs of an `hstore`.
pub(super) fn of_pairs(hstore: &Hstore) -> impl Iterator<Item = Token> {
    hstore.pairs().iter().map(|(key, value)| {
        PathHash::ROOT.member(key).add(0xfe, value.as_deref().unwrap_or_default().as_bytes()).token()
    })
}

/// The token of a label in any position of an `ltree`.
pub(super) fn of_label(label: &str) -> Token {
    PathHash::ROOT.add(0xfe, label.as_bytes()).token()
}

fn of_ltree(path: &Ltree) -> Vec<Token> {
    let (mut tokens, mut prefix) = (Vec::new(), PathHash::ROOT);
    for label in path.labels() {
        prefix = prefix.member(label);
        tokens.extend([prefix.token(), of_label(label)]);
    }
    tokens.push(prefix.whole_path());
    tokens
}

pub(super) fn of_scalar(value: &Value, ty: Type) -> Token {
    let mut key = KeyBuilder::default();
    key.push(value, Part::bytewise(ty));
    PathHash::ROOT.add(0, &key.finish()).token()
}

pub(super) fn of_lexeme(lexeme: &[u8]) -> Token {
    lexeme[..lexeme.len().min(LEXEME_BYTES_MAX)].into()
}

/// Whether no other lexeme has the same entry keys.
pub(super) fn is_unambiguous(lexeme: &[u8]) -> bool {
    lexeme.len() < LEXEME_BYTES_MAX && !lexeme.contains(&SEPARATOR) && !lexeme.contains(&(SEPARATOR - 1))
}

/// Letters with several lower-case forms, such as sigma, get one token, because case-insensitive patterns equate them.
pub(super) fn of_trigram(trigram: trigram::Trigram) -> Token {
    let fold = |letter: char| trigram::lower(letter.to_uppercase().next().unwrap_or(letter));
    trigram.into_iter().map(fold).collect::<String>().into()
}

/// The tokens of a column's value, possibly with duplicates.
pub(super) fn of_value(value: &Value, ty: Type, class: OperatorClass) -> Vec<Token> {
    match (class, value) {
        (_, Value::Null) => Vec::new(),
        (OperatorClass::Array, Value::Array(array)) if array.elements.is_empty() => vec![EMPTY_ARRAY],
        (OperatorClass::Array, Value::Array(array)) => {
            array.elements.iter().map(|element| of_scalar(element, ty.element().unwrap_or(ty))).collect()
        }
        (OperatorClass::Jsonb | OperatorClass::JsonbPath, Value::Json(json)) => {
            let mut tokens = Vec::new();
            PathHash::ROOT.scalars(json, &mut tokens);
            if class == OperatorClass::Jsonb {
                tokens.extend(json.top_level_keys().into_iter().map(of_key));
            }
            tokens
        }
        (OperatorClass::Range, _) if value.ranges().is_empty() => vec![EMPTY_RANGE.into()],
        (OperatorClass::Range, _) => {
            Extent::of_ranges(value.ranges()).into_iter().flat_map(Extent::cells).collect()
        }
        (OperatorClass::Tsvector, _) => value
            .as_scalar::<TsVector>()
            .into_iter()
            .flat_map(TsVector::lexemes)
            .map(|lexeme| of_lexeme(lexeme.text))
            .collect(),
        (OperatorClass::Hstore, _) if let Some(hstore) = value.as_scalar::<Hstore>() => {
            hstore.pairs().iter().map(|(key, _)| of_key(key)).chain(of_pairs(hstore)).collect()
        }
        (OperatorClass::Ltree, _) => value.as_scalar().map(of_ltree).unwrap_or_default(),
        (OperatorClass::LtreeArray, Value::Array(array)) => {
            array.elements.iter().filter_map(Value::as_scalar).flat_map(of_ltree).collect()
        }
        (OperatorClass::Trigram, _) => {
            trigram::distinct(value.as_text().unwrap_or_default()).into_iter().map(of_trigram).collect()
        }
        _ => vec![of_scalar(value, ty)],
    }
}

/// The common start of the entry keys of all tokens that begin with `token`. It contains no separator.
pub(super) fn key_prefix(position: usize, token: &[u8]) -> Vec<u8> {
    let bytes = std::iter::once(position as u8).chain(token.iter().copied());
    bytes.map(|byte| if byte == SEPARATOR { SEPARATOR - 1 } else { byte }).collect()
}

/// The key of an entry. With an empty row key, it is the common start of a token's entries.
pub(super) fn entry_key(position: usize, token: &[u8], row_key: &[u8]) -> Bytes {
    [&key_prefix(position, token)[..], &[SEPARATOR], row_key].concat().into()
}

/// The row key in the key of an entry.
pub fn row_key_of(entry_key: &Bytes) -> Bytes {
    entry_key.slice(memchr::memchr(SEPARATOR, entry_key).map_or(entry_key.len(), |at| at + 1)..)
}
