//! Operator precedence. A greater number binds more tightly.

/// The rules by which a text is read.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// A client's statement, or the body of a function with `has_standard_syntax`.
    #[default]
    Postgres,
    /// A function body without `has_standard_syntax`. Its queries and DML may have syntax PostgreSQL rejects.
    OldBody,
    /// A definition in the catalog, in the stored format. It differs in the precedence of signs, prefix operators and pattern
    /// operators. The printer puts parentheses wherever that matters, so its output means the same in both dialects.
    Stored,
}

pub(crate) type Level = u8;

pub(crate) const OR: Level = 2;
pub(crate) const AND: Level = 4;
pub(crate) const NOT: Level = 6;
pub(crate) const IS: Level = 8;
pub(crate) const COMPARISON: Level = 10;
/// Also `BETWEEN` and `IN`.
pub(crate) const LIKE: Level = 12;
/// Operators without a level of their own.
pub(crate) const OTHER: Level = 14;
const SUM: Level = 16;
const PRODUCT: Level = 18;
const POWER: Level = 20;
pub(crate) const AT_TIME_ZONE: Level = 22;
pub(crate) const COLLATE: Level = 24;
const SIGN: Level = 26;
pub(crate) const CAST: Level = 28;
pub(crate) const ATOM: Level = 30;

pub(crate) fn infix(operator: &str, dialect: Dialect) -> Level {
    match operator {
        "=" | "<>" | "<" | "<=" | ">" | ">=" => COMPARISON,
        "+" | "-" => SUM,
        "*" | "/" | "%" => PRODUCT,
        "^" => POWER,
        "~" | "~*" | "!~" | "!~*" | "~~" | "~~*" | "!~~" | "!~~*" if dialect == Dialect::Stored => COMPARISON,
        _ => OTHER,
    }
}

pub(crate) fn prefix(operator: &str, dialect: Dialect) -> Level {
    match (operator, dialect) {
        ("+" | "-", Dialect::Stored) => PRODUCT + 1,
        ("+" | "-", _) => SIGN,
        (_, Dialect::Stored) => SUM + 1,
        _ => OTHER,
    }
}

/// The level of `OPERATOR(…)`, whichever operator it names.
pub(crate) fn qualified(dialect: Dialect) -> Level {
    match dialect {
        Dialect::Postgres | Dialect::OldBody => OTHER,
        Dialect::Stored => LIKE,
    }
}

/// Whether the stored format reads a binary and a prefix operator, as in `2^-1`. PostgreSQL reads one operator, which does not exist.
pub(crate) fn are_two_operators(first: &str, rest: &str) -> bool {
    matches!((first, rest), ("^", "-" | "+" | "~") | ("=" | "+" | "*" | "/", "~" | "@"))
}

/// Whether the stored format reads an infix operator as [two](are_two_operators).
pub(crate) fn is_split_when_stored(operator: &str) -> bool {
    operator.split_at_checked(1).is_some_and(|(first, rest)| are_two_operators(first, rest))
}
