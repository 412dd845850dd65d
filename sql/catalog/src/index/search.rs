//! Translates a predicate into a condition on the tokens of an inverted index. Every row that passes the predicate meets the condition.

mod ltree;

use super::cells::Extent;
use super::tokens::{self, PathHash, Token};
use crate::definitions::OperatorClass;
use crate::encoding::after;
use bytes::Bytes;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::jsonpath::{JsonPath, Node, Step};
use trandb_sql_types::value::text_search::{Operator, Query, TsQuery, trigram};
use trandb_sql_types::value::{Comparison, Json, Value};

/// The most conjuncts that are looked up. The recheck tests the others.
const CONJUNCTS_MAX: usize = 16;

/// The most nodes of an exact query. The executor never replaces so small a search by a scan of the table.
const EXACT_NODES_MAX: usize = 64;

/// An operator that an inverted index serves, with the indexed column on its left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SearchOperator {
    Equal,
    Contains,
    ContainedBy,
    Overlaps,
    /// Ranges that overlap or are adjacent.
    Touches,
    HasKey,
    HasAnyKey,
    HasAllKeys,
    PathExists,
    PathMatches,
    TextMatches,
    /// A pattern of the extension `ltree`, or any of an array of them.
    LabelsMatch,
    Like,
    Regex,
    Similar(trigram::Measure),
}

impl SearchOperator {
    /// Whether every candidate is a match. That holds for alternatives of plain lexemes, whose lists are read completely.
    pub fn is_exact(self, operand: &Value) -> bool {
        let is_exact = |node: &Query| match node {
            Query::Term(term) => {
                term.weights == 0 && !term.is_prefix && tokens::is_unambiguous(term.text.as_bytes())
            }
            _ => matches!(node, Query::Binary(Operator::Or, ..)),
        };
        let query = operand
            .as_scalar::<TsQuery>()
            .filter(|query| self == Self::TextMatches && query.node_count() <= EXACT_NODES_MAX);
        query.is_some_and(|query| query.0.iter().flat_map(Query::nodes).all(is_exact))
    }

    /// The operator with this sign, if the class supports it.
    pub fn of(class: OperatorClass, sign: &str) -> Option<Self> {
        use OperatorClass::{Array, Hstore, Jsonb, JsonbPath, Ltree, LtreeArray, Scalar, Trigram, Tsvector};
        Some(match (class, sign) {
            (Scalar | Array | Trigram | Ltree, "=") => Self::Equal,
            (Array | Jsonb | JsonbPath | Hstore | Ltree | LtreeArray, "@>") => Self::Contains,
            (Array | Ltree | LtreeArray, "<@") => Self::ContainedBy,
            (Array, "&&") => Self::Overlaps,
            (OperatorClass::Range, "=") => Self::Equal,
            (OperatorClass::Range, "@>") => Self::Contains,
            (OperatorClass::Range, "<@") => Self::ContainedBy,
            (OperatorClass::Range, "&&" | "-|-") => Self::Touches,
            (Ltree | LtreeArray, "~" | "?" | "@") => Self::LabelsMatch,
            (Jsonb | Hstore, "?") => Self::HasKey,
            (Jsonb | Hstore, "?|") => Self::HasAnyKey,
            (Jsonb | Hstore, "?&") => Self::HasAllKeys,
            (Jsonb | JsonbPath, "@?") => Self::PathExists,
            (Jsonb | JsonbPath, "@@") => Self::PathMatches,
            (Tsvector, "@@" | "@@@") => Self::TextMatches,
            (Trigram, "~~" | "~~*") => Self::Like,
            (Trigram, "~" | "~*") => Self::Regex,
            (Trigram, "%") => Self::Similar(trigram::Measure::Whole),
            (Trigram, "%>") => Self::Similar(trigram::Measure::Word),
            (Trigram, "%>>") => Self::Similar(trigram::Measure::StrictWord),
            _ => return None,
        })
    }
}

/// A condition on the entries of a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenQuery {
    /// Every row is a candidate, even one without entries.
    All,
    /// The row has an entry whose key is these bytes and the row key.
    Token(Bytes),
    /// The row has an entry whose key is at least the first and below the second.
    Between(Bytes, Option<Bytes>),
    /// At least this many parts hold. The number is positive, and no part is [`Self::All`].
    AtLeast(usize, Vec<TokenQuery>),
}

impl TokenQuery {
    pub(crate) fn at_least(count: usize, mut parts: Vec<Self>) -> Self {
        let certain = parts.extract_if(.., |part| *part == Self::All).count();
        match count.saturating_sub(certain) {
            0 => Self::All,
            1 if parts.len() == 1 => parts.remove(0),
            count => Self::AtLeast(count, parts),
        }
    }

    pub fn and(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut parts: Vec<Self> = parts.into_iter().filter(|part| *part != Self::All).collect();
        parts.sort_unstable();
        parts.dedup();
        parts.truncate(CONJUNCTS_MAX);
        Self::at_least(parts.len(), parts)
    }

    pub fn or(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::at_least(1, parts.into_iter().collect())
    }

    /// Whether it excludes rows even if its key ranges exclude none.
    pub fn requires_token(&self) -> bool {
        match self {
            Self::All | Self::Between(..) => false,
            Self::Token(_) => true,
            Self::AtLeast(count, parts) => {
                parts.iter().filter(|part| !part.requires_token()).count() < *count
            }
        }
    }
}

/// A key column of an inverted index.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SearchColumn {
    pub position: usize,
    pub class: OperatorClass,
    pub ty: Type,
}

impl SearchColumn {
    /// The condition for `column operator operand`. `threshold` returns the session's limit for a similarity.
    pub fn query(
        self,
        operator: SearchOperator,
        operand: &Value,
        threshold: impl Fn(trigram::Measure) -> f64,
    ) -> TokenQuery {
        use SearchOperator as Op;
        let text = operand.as_text().unwrap_or_default();
        let own = || tokens::of_value(operand, self.ty, self.class);
        let path = operand.as_scalar::<JsonPath>();
        match (operator, operand) {
            (_, Value::Null) => TokenQuery::or([]),
            (Op::Touches, _) => self.ranges(operator, operand),
            (Op::Contains | Op::ContainedBy, _) if self.class == OperatorClass::Range => {
                self.ranges(operator, operand)
            }
            (Op::LabelsMatch, _) => self.ltree(operator, operand),
            _ if matches!(self.class, OperatorClass::Ltree | OperatorClass::LtreeArray) => {
                self.ltree(operator, operand)
            }
            (Op::Contains, _) if let Some(hstore) = operand.as_scalar() => {
                TokenQuery::and(self.each(tokens::of_pairs(hstore)))
            }
            (Op::Contains, Value::Json(json)) => self.containment(json),
            (Op::Contains, Value::Array(array)) if array.elements.is_empty() => TokenQuery::All,
            (Op::Equal | Op::Contains, _) => TokenQuery::and(self.each(own())),
            (Op::Overlaps, _) => TokenQuery::or(self.each(own())),
            (Op::ContainedBy, _) => TokenQuery::or(self.each(own().into_iter().chain([tokens::EMPTY_ARRAY]))),
            (Op::HasKey, _) => self.token(&tokens::of_key(text)),
            (Op::HasAnyKey, _) => TokenQuery::or(self.keys(operand)),
            (Op::HasAllKeys, _) => TokenQuery::and(self.keys(operand)),
            (Op::PathExists, _) => path.map_or(TokenQuery::All, |path| self.path(&path.root, None).1),
            (Op::PathMatches, _) => path.map_or(TokenQuery::All, |path| self.predicate(&path.root, None)),
            (Op::TextMatches, _) => operand.as_scalar::<TsQuery>().map_or(TokenQuery::All, |query| {
                TokenQuery::or(query.0.iter().map(|query| self.text(query)))
            }),
            (Op::Like, _) => TokenQuery::and(self.trigrams(trigram::of_like(text))),
            (Op::Regex, _) => TokenQuery::and(self.trigrams(trigram::of_regex(text))),
            (Op::Similar(measure), _) => {
                // No similarity exceeds the share of the operand's trigrams that the text has. The margin covers rounding.
                let parts = self.trigrams(trigram::distinct(text));
                TokenQuery::at_least(
                    ((threshold(measure) - 1e-6) * parts.len() as f64).ceil() as usize,
                    parts,
                )
            }
        }
    }

    fn token(self, token: &[u8]) -> TokenQuery {
        TokenQuery::Token(tokens::entry_key(self.position, token, &[]))
    }

    fn each(self, tokens: impl IntoIterator<Item = Token>) -> Vec<TokenQuery> {
        tokens.into_iter().map(|token| self.token(&token)).collect()
    }

    /// The candidates have a cell that intersects the operand.
    fn ranges(self, operator: SearchOperator, operand: &Value) -> TokenQuery {
        let extents = match operand {
            // The operand could be an element or a range.
            _ if self.ty.subtype().and_then(Type::subtype).is_some() => return TokenQuery::All,
            Value::Range(_) | Value::Multirange(_) => Extent::of_ranges(operand.ranges()),
            element => vec![Extent::of_element(element)],
        };
        let mut parts = match operator {
            SearchOperator::Contains if extents.is_empty() => return TokenQuery::All,
            SearchOperator::ContainedBy => vec![self.token(tokens::EMPTY_RANGE)],
            _ => Vec::new(),
        };
        for extent in extents {
            let [start, end] =
                extent.other_cells().map(|name| Bytes::from(tokens::key_prefix(self.position, &name)));
            parts.push(TokenQuery::Between(start, Some(end)));
            parts.extend(self.each(extent.cells_around_start()));
        }
        TokenQuery::or(parts)
    }

    fn trigrams(self, trigrams: Vec<trigram::Trigram>) -> Vec<TokenQuery> {
        self.each(trigrams.into_iter().map(tokens::of_trigram))
    }

    fn keys(self, keys: &Value) -> Vec<TokenQuery> {
        let Value::Array(keys) = keys else { return vec![TokenQuery::All] };
        self.each(keys.elements.iter().filter_map(Value::as_text).map(tokens::of_key))
    }

    fn scalars(self, path: PathHash, json: &Json) -> TokenQuery {
        let mut tokens = Vec::new();
        path.scalars(json, &mut tokens);
        TokenQuery::and(self.each(tokens))
    }

    fn containment(self, json: &Json) -> TokenQuery {
        match self.scalars(PathHash::ROOT, json) {
            TokenQuery::All if self.class == OperatorClass::Jsonb => {
                TokenQuery::and(self.each(json.top_level_keys().into_iter().map(tokens::of_key)))
            }
            scalars => scalars,
        }
    }

    fn text(self, query: &Query) -> TokenQuery {
        match query {
            Query::Term(term) if term.is_prefix => {
                let prefix = tokens::key_prefix(self.position, &tokens::of_lexeme(term.text.as_bytes()));
                let end = after(&prefix);
                TokenQuery::Between(prefix.into(), end)
            }
            Query::Term(term) => self.token(&tokens::of_lexeme(term.text.as_bytes())),
            Query::Not(_) => TokenQuery::All,
            Query::Binary(Operator::Or, left, right) => TokenQuery::or([self.text(left), self.text(right)]),
            Query::Binary(_, left, right) => TokenQuery::and([self.text(left), self.text(right)]),
        }
    }

    /// Returns the location of a JSON path's items, if it is fixed, and the condition for there being any. `current` is the location of `@`.
    fn path(self, node: &Node, current: Option<PathHash>) -> (Option<PathHash>, TokenQuery) {
        match node {
            Node::Root => (Some(PathHash::ROOT), TokenQuery::All),
            Node::Current => (current, TokenQuery::All),
            Node::Access(start, steps) => {
                let (mut location, condition) = self.path(start, current);
                let mut conditions = vec![condition];
                for step in steps {
                    match step {
                        Step::Member(key) => location = location.map(|path| path.member(key)),
                        Step::AnyElement | Step::Elements(_) => {}
                        Step::Filter(filter) => conditions.push(self.predicate(filter, location)),
                        _ => location = None,
                    }
                }
                (location, TokenQuery::and(conditions))
            }
            _ => (None, TokenQuery::All),
        }
    }

    /// The condition for a predicate of a JSON path being true.
    fn predicate(self, node: &Node, current: Option<PathHash>) -> TokenQuery {
        match node {
            Node::And(left, right) => {
                TokenQuery::and([left, right].map(|part| self.predicate(part, current)))
            }
            Node::Or(left, right) => TokenQuery::or([left, right].map(|part| self.predicate(part, current))),
            Node::Exists(path) => self.path(path, current).1,
            Node::Compare(Comparison::Equal, left, right) => match (&**left, &**right) {
                (Node::Literal(value), path) | (path, Node::Literal(value)) => {
                    let (location, condition) = self.path(path, current);
                    TokenQuery::and(
                        location.map(|path| self.scalars(path, value)).into_iter().chain([condition]),
                    )
                }
                _ => TokenQuery::All,
            },
            _ => TokenQuery::All,
        }
    }
}
