//! The syntax tree, and the rules that make an expression greedy or non-greedy.

use super::classes::Set;
use std::rc::Rc;
use trandb_sql_types::value::collation::Ctype;

/// The upper bound of `*` and `+`.
pub(super) const UNBOUNDED: usize = usize::MAX;

/// A parsed expression.
pub(super) struct Syntax {
    pub(super) root: Alternatives,
    pub(super) sets: Vec<Set>,
    pub(super) lookarounds: Vec<Lookaround>,
    pub(super) group_count: usize,
    pub(super) ignores_case: bool,
    pub(super) ctype: Ctype,
}

pub(super) struct Lookaround {
    pub(super) is_behind: bool,
    pub(super) is_negated: bool,
    pub(super) inner: Alternatives,
}

/// A constraint on the characters before and after a position.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Anchor {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordBoundary,
    NoWordBoundary,
}

pub(super) enum Atom {
    /// A character of one of [`Syntax::sets`].
    Set(usize),
    Anchor(Anchor),
    /// One of [`Syntax::lookarounds`].
    Lookaround(usize),
    /// Parentheses, with the index of their group if they capture.
    Group(Option<usize>, Rc<Alternatives>),
    /// The index of a group, and its expression.
    BackReference(usize, Rc<Alternatives>),
}

/// An atom with its quantifier.
pub(super) struct Piece {
    pub(super) atom: Atom,
    pub(super) min: usize,
    pub(super) max: usize,
    /// None without a quantifier, and for a fixed count.
    pub(super) is_greedy: Option<bool>,
}

pub(super) struct Alternatives {
    pub(super) branches: Vec<Vec<Piece>>,
    pub(super) traits: Traits,
    /// The levels of parentheses, counting those of a group again at each reference to it.
    pub(super) depth: usize,
}

/// The properties of a subexpression that decide how a match is divided.
#[derive(Default, Clone, Copy)]
pub(super) struct Traits {
    /// None if it has no choice.
    pub(super) is_greedy: Option<bool>,
    /// It has both greedy and non-greedy parts.
    is_mixed: bool,
    pub(super) captures: bool,
    pub(super) refers_back: bool,
}

impl Traits {
    fn preferring(is_greedy: Option<bool>) -> Self {
        Self { is_greedy, ..Self::default() }
    }

    /// Those of a concatenation. The first preference wins.
    fn then(self, next: Self) -> Self {
        let conflicts = self.is_greedy.zip(next.is_greedy).is_some_and(|(first, second)| first != second);
        Self {
            is_greedy: self.is_greedy.or(next.is_greedy),
            is_mixed: self.is_mixed || next.is_mixed || conflicts,
            captures: self.captures || next.captures,
            refers_back: self.refers_back || next.refers_back,
        }
    }

    /// Whether the way in which it matches a text matters.
    pub(super) fn is_divided(self) -> bool {
        self.captures || self.refers_back
    }
}

impl Atom {
    pub(super) fn traits(&self) -> Traits {
        match self {
            Self::Group(index, inner) => {
                Traits { captures: inner.traits.captures || index.is_some(), ..inner.traits }
            }
            Self::BackReference(..) => Traits { refers_back: true, ..Traits::default() },
            Self::Set(_) | Self::Anchor(_) | Self::Lookaround(_) => Traits::default(),
        }
    }
}

impl Piece {
    pub(super) fn traits(&self) -> Traits {
        if self.max == 0 {
            Traits::default()
        } else {
            Traits::preferring(self.is_greedy).then(self.atom.traits())
        }
    }
}

impl Alternatives {
    pub(super) fn new(mut branches: Vec<Vec<Piece>>) -> Self {
        // PostgreSQL ignores `{1,1}` and `{1,1}?` after a group that ends a branch and has no choice.
        for last in branches.iter_mut().filter_map(|branch| branch.last_mut()) {
            let traits = last.atom.traits();
            let is_fixed = matches!(last.atom, Atom::Group(..)) && traits.is_greedy.is_none();
            if (last.min, last.max) == (1, 1) && is_fixed && traits.is_divided() {
                last.is_greedy = None;
            }
        }

        let pieces = || branches.iter().flatten();
        let own = Traits::preferring((branches.len() > 1).then_some(true));
        let traits = pieces().map(Piece::traits).fold(own, Traits::then);
        let depths = pieces().map(|piece| match &piece.atom {
            Atom::Group(_, inner) | Atom::BackReference(_, inner) => inner.depth + 1,
            _ => 0,
        });
        Self { traits, depth: depths.max().unwrap_or(0), branches }
    }
}

/// Splits a branch into the parts that each take as much or as little as they can, from left to right. Adjacent pieces form one part unless
/// they capture, refer back, or disagree in their preferences.
pub(super) fn parts(branch: &[Piece]) -> Vec<(&[Piece], Traits)> {
    let (mut parts, mut start, mut run) = (Vec::new(), 0, Traits::default());
    for (at, piece) in branch.iter().enumerate() {
        let longer = run.then(piece.traits());
        if longer.is_mixed || longer.is_divided() {
            parts.extend([(&branch[start..at], run), (&branch[at..=at], piece.traits())]);
            (start, run) = (at + 1, Traits::default());
        } else {
            run = longer;
        }
    }
    parts.push((&branch[start..], run));
    parts.retain(|(pieces, _)| !pieces.is_empty());
    parts
}
