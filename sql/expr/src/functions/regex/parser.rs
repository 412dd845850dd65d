//! Parses advanced, extended and basic regular expressions.

use super::classes::Set;
use super::input::{Escape, Input, bad_escape};
use super::options::{Flavor, Options};
use super::syntax::{Alternatives, Anchor, Atom, Lookaround, Piece, Syntax};
use super::{brackets, invalid, too_complex};
use std::rc::Rc;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::collation::Ctype;

/// Levels of parentheses. More are too complex.
const DEPTH_MAX: usize = 100;

/// Ranges of characters in all sets of an expression. More are too complex.
const RANGES_MAX: usize = 1 << 17;

fn bad_operand() -> SqlError {
    invalid("quantifier operand invalid")
}

pub(super) fn parse(pattern: &str, flags: &str, ctype: Ctype) -> Result<Syntax> {
    let (options, rest) = Options::of(pattern, flags)?;
    let mut parser = Parser {
        input: Input { rest, options, ctype },
        sets: Vec::new(),
        range_count: 0,
        lookarounds: Vec::new(),
        groups: Vec::new(),
        depth: 0,
        is_in_lookaround: false,
    };
    let root = parser.alternatives()?;
    let Parser { sets, lookarounds, groups, .. } = parser;
    Ok(Syntax {
        root,
        sets,
        lookarounds,
        group_count: groups.len(),
        ignores_case: options.ignores_case,
        ctype,
    })
}

struct Parser<'a> {
    input: Input<'a>,
    sets: Vec<Set>,
    range_count: usize,
    lookarounds: Vec<Lookaround>,
    /// None until its closing parenthesis.
    groups: Vec<Option<Rc<Alternatives>>>,
    depth: usize,
    is_in_lookaround: bool,
}

impl Parser<'_> {
    fn closing(&self) -> &'static str {
        if self.input.options.flavor == Flavor::Basic { "\\)" } else { ")" }
    }

    /// Stops at the end of the expression, or before the parenthesis that closes a group.
    fn alternatives(&mut self) -> Result<Alternatives> {
        let (mut branches, mut branch) = (Vec::new(), Vec::new());
        loop {
            spend(STEP)?;
            self.input.skip_comments();
            if self.input.rest.is_empty() || self.depth > 0 && self.input.rest.starts_with(self.closing()) {
                branches.push(branch);
                return Some(Alternatives::new(branches))
                    .filter(|all| all.depth <= DEPTH_MAX)
                    .ok_or_else(too_complex);
            }
            if matches!(self.input.options.flavor, Flavor::Advanced | Flavor::Extended)
                && self.input.skip("|")
            {
                branches.push(std::mem::take(&mut branch));
                continue;
            }

            let atom = match self.input.options.flavor {
                Flavor::Literal => self.ordinary()?,
                Flavor::Basic => self.basic_atom(&branch)?,
                Flavor::Advanced | Flavor::Extended => self.atom()?,
            };
            let is_constraint = matches!(atom, Atom::Anchor(_) | Atom::Lookaround(_));
            let quantifier = if is_constraint { None } else { self.input.quantifier()? };
            let (min, max, is_greedy) = quantifier.unwrap_or((1, 1, None));
            branch.push(Piece { atom, min, max, is_greedy });
        }
    }

    fn atom(&mut self) -> Result<Atom> {
        let is_advanced = self.input.options.flavor == Flavor::Advanced;
        if self.input.quantifier()?.is_some() {
            return Err(bad_operand());
        }
        if is_advanced && self.input.skip("(?") {
            return self.special_group();
        }
        if self.input.skip("(") {
            return self.group();
        }
        if is_advanced && self.input.skip(")") {
            return Err(invalid("parentheses () not balanced"));
        }
        if !is_advanced || !self.input.skip("\\") {
            return self.common_atom();
        }
        match self.input.escape(self.groups.len())? {
            Escape::Code(code) => self.set(self.input.literal(code)),
            Escape::Class(set) => self.set(set),
            Escape::Anchor(anchor) => Ok(Atom::Anchor(anchor)),
            Escape::BackReference(number) => self.back_reference(number),
        }
    }

    /// In a basic expression, the meaning of `*`, `^` and `$` depends on their place.
    fn basic_atom(&mut self, before: &[Piece]) -> Result<Atom> {
        let is_start =
            |piece: &Piece| matches!(piece.atom, Atom::Anchor(Anchor::TextStart | Anchor::LineStart));
        let mut ahead = Input { rest: self.input.rest, ..self.input };
        let first = ahead.take();
        let escaped = ahead.rest.chars().next().filter(|_| first == Some('\\'));
        ahead.skip_space();
        match (first, escaped) {
            (Some('*'), _) if before.iter().all(is_start) => self.ordinary(),
            (Some('*'), _) | (_, Some('{')) => Err(bad_operand()),
            (Some('^'), _) if !before.is_empty() => self.ordinary(),
            (Some('$'), _) if !ahead.rest.is_empty() && !ahead.rest.starts_with("\\)") => self.ordinary(),
            (_, Some(')')) => Err(invalid("parentheses () not balanced")),
            (_, Some(sign @ ('(' | '<' | '>' | '1'..='9'))) => {
                self.input.rest = &self.input.rest[2..];
                match sign.to_digit(10) {
                    Some(number) => self.back_reference(number as usize),
                    None if sign == '(' => self.group(),
                    None => Ok(Atom::Anchor(if sign == '<' { Anchor::WordStart } else { Anchor::WordEnd })),
                }
            }
            _ => self.common_atom(),
        }
    }

    /// Reads an atom that all flavors have.
    fn common_atom(&mut self) -> Result<Atom> {
        let at_lines = self.input.options.anchors_at_lines;
        let anchors = [
            ("^", if at_lines { Anchor::LineStart } else { Anchor::TextStart }),
            ("$", if at_lines { Anchor::LineEnd } else { Anchor::TextEnd }),
            ("[[:<:]]", Anchor::WordStart),
            ("[[:>:]]", Anchor::WordEnd),
        ];
        if let Some((_, anchor)) = anchors.into_iter().find(|(sign, _)| self.input.skip(sign)) {
            return Ok(Atom::Anchor(anchor));
        }
        if self.input.skip(".") {
            return self.set(self.input.all_except(Set::empty()));
        }
        if self.input.skip("[") {
            let set = brackets::parse(&mut self.input, self.groups.len())?;
            return self.set(set);
        }
        self.input.skip("\\");
        self.ordinary()
    }

    fn ordinary(&mut self) -> Result<Atom> {
        let character = self.input.take().ok_or_else(bad_escape)?;
        self.set(self.input.literal(character.into()))
    }

    fn set(&mut self, set: Set) -> Result<Atom> {
        /// Repeated classes are large, and share one of so many sets.
        const SEARCHED: usize = 64;
        spend(set.ranges().len() * STEP)?;
        if let Some(known) = self.sets.iter().take(SEARCHED).position(|known| *known == set) {
            return Ok(Atom::Set(known));
        }
        self.range_count += set.ranges().len();
        self.sets.push(set);
        if self.range_count > RANGES_MAX { Err(too_complex()) } else { Ok(Atom::Set(self.sets.len() - 1)) }
    }

    fn back_reference(&self, number: usize) -> Result<Atom> {
        let group = self.groups.get(number - 1).and_then(Option::clone).filter(|_| !self.is_in_lookaround);
        let atom = group.map(|group| Atom::BackReference(number - 1, group));
        atom.ok_or_else(|| invalid("invalid backreference number"))
    }

    /// Reads what follows an opening parenthesis, through the closing one.
    fn enclosed(&mut self) -> Result<Alternatives> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let inner = self.alternatives()?;
        self.depth -= 1;
        if self.input.skip(self.closing()) { Ok(inner) } else { Err(invalid("parentheses () not balanced")) }
    }

    fn group(&mut self) -> Result<Atom> {
        if self.is_in_lookaround {
            return Ok(Atom::Group(None, Rc::new(self.enclosed()?)));
        }
        let index = self.groups.len();
        self.groups.push(None);
        let inner = Rc::new(self.enclosed()?);
        self.groups[index] = Some(inner.clone());
        Ok(Atom::Group(Some(index), inner))
    }

    /// Reads what follows `(?`.
    fn special_group(&mut self) -> Result<Atom> {
        if self.input.skip(":") {
            return Ok(Atom::Group(None, Rc::new(self.enclosed()?)));
        }
        let is_behind = self.input.skip("<");
        let is_negated =
            self.input.take().filter(|sign| matches!(sign, '=' | '!')).ok_or_else(bad_operand)? == '!';

        let was_in_lookaround = std::mem::replace(&mut self.is_in_lookaround, true);
        let inner = self.enclosed()?;
        self.is_in_lookaround = was_in_lookaround;
        self.lookarounds.push(Lookaround { is_behind, is_negated, inner });
        Ok(Atom::Lookaround(self.lookarounds.len() - 1))
    }
}
