//! Reserved words as names. A word near a syntax error is masked as an identifier, and stays so if the grammar then gets further.

use super::editor::{Clause, Editor};
use crate::cst::Tree;
use crate::limits;
use crate::precedence::Dialect;
use crate::repair::Masked;
use crate::token::Kind;

/// Keywords after which a reserved word may be a name.
const BEFORE_NAMES: &str = "add|alter|and|as|between|by|case|column|constraint|distinct|drop|else|exists|from|having|index|into|join|like|not|\
    on|or|references|rename|returning|select|set|table|then|to|truncate|update|view|when|where";

/// Reserved words that begin a clause. Taking them for names would turn common typing errors into other errors.
const CLAUSE_WORDS: &str = "from|where|select|having|on|union|and|or|not|as|null";

/// Words that are never an alias without `AS`: `DELETE FROM t WHERE` must stay an error.
const NO_ALIASES: &str = "analyze|as|end|except|fetch|from|group|having|intersect|into|lateral|limit|offset|order|returning|select|union|values|\
    where|with";

/// The same for tables only.
const NO_TABLE_ALIASES: &str =
    "array|cross|for|full|inner|join|left|natural|on|outer|right|set|tablesample|using|window";

/// Parses one statement, and reduces `budget` by the bytes that it parses in the search.
pub(super) fn parse<'a>(
    text: &'a str,
    origin: usize,
    dialect: Dialect,
    budget: &mut usize,
) -> Option<Tree<'a>> {
    // A translation can turn words into operators.
    limits::check(text).ok()?;
    let mut masked = Masked::new(text, origin);
    let mut failure = match masked.parse() {
        Ok(tree) => return Some(tree),
        Err(failure) => failure,
    };

    let words = Editor::new(text, dialect);
    masked.mask_gaps().ok()?;
    for at in (0..words.len()).filter(|&at| words.text(at) == "\"\"" && words.follows(at, "as")) {
        masked.mask(words.tokens[at].range(), "", "_");
    }
    if masked.has_masks() {
        failure = match masked.parse() {
            Ok(tree) => return Some(tree),
            Err(failure) => failure,
        };
    }

    'search: loop {
        let at = words.tokens.partition_point(|word| word.range().end <= failure.offset);
        let nearest = [at, at.wrapping_sub(1), at.wrapping_sub(2), at + 1];
        for word in nearest.into_iter().filter(|&at| words.may_be_name(at)).map(|at| words.tokens[at]) {
            *budget = budget.checked_sub(text.len())?;
            let mut next = masked.clone();
            next.mask(word.range(), "", "_");
            match next.parse() {
                Ok(tree) => return Some(tree),
                Err(later) if later.offset > failure.offset.max(word.range().end) => {
                    (masked, failure) = (next, later);
                    continue 'search;
                }
                Err(_) => {}
            }
        }
        return None;
    }
}

impl Editor<'_> {
    fn may_be_name(&self, at: usize) -> bool {
        if !self.is(at, Kind::Word) {
            return false;
        }
        let is_alias = match self.clause(at) {
            Clause::Outputs => true,
            Clause::Tables => !self.matches(at, NO_TABLE_ALIASES),
            _ => false,
        };
        if is_alias && self.follows_operand(at) && !self.matches(at, NO_ALIASES) {
            return true;
        }

        let before = at.wrapping_sub(1);
        let follows_operator = self.is(before, Kind::Symbol)
            && !self.matches(before, ")|]|;")
            && !self.text(before).starts_with('$');
        let is_operand = self.is(at + 1, Kind::Symbol) && !self.matches(at + 1, "(|;");
        let is_declared = self.follows(at, "(|,") && self.matches(0, "create|alter")
            || self.follows(at, "as") && self.clause(at) == Clause::Tables;
        (follows_operator || self.follows(at, BEFORE_NAMES))
            && (self.is_stored || !self.matches(at, CLAUSE_WORDS) || is_operand || is_declared)
    }
}
