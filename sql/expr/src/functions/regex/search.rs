//! Finds a match, and divides it among the subexpressions.
//!
//! The automata tell where a subexpression can end. Without back references, the first division that they allow is final.

use super::dfa::Dfa;
pub(super) use super::dfa::Subject;
use super::prefilter::Prefilter;
use super::program::{AutomatonId, Kind, Node, Program};
use super::syntax::{Syntax, UNBOUNDED};
use super::{Match, after, classes};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::Result;

/// The work of an expression's searches after which compiling its prefilter pays.
const PREFILTER_AFTER: usize = 1 << 16;

/// In a shorter text, the DFA finds the start of a match sooner than the prefilter.
const PREFILTERED_BYTES_MIN: usize = 64;

pub(super) struct Engine {
    program: Program,
    dfa: RefCell<Dfa>,
    prefilter: OnceCell<Option<Prefilter>>,
    work: Cell<usize>,
}

impl Engine {
    pub(super) fn new(syntax: Syntax) -> Result<Self> {
        let program = Program::new(syntax)?;
        Ok(Self {
            dfa: RefCell::new(Dfa::new(&program)),
            program,
            prefilter: OnceCell::new(),
            work: Cell::new(0),
        })
    }

    /// The prefilter for a search in so many bytes.
    fn prefilter(&self, bytes: usize) -> Result<Option<&Prefilter>> {
        if self.prefilter.get().is_none() {
            self.work.set(self.work.get() + bytes + STEP);
            if self.work.get() < PREFILTER_AFTER {
                return Ok(None);
            }
            let prefilter = Prefilter::new(&self.program)?;
            self.prefilter.get_or_init(|| prefilter);
        }
        let usable =
            self.prefilter.get().and_then(Option::as_ref).filter(|filter| bytes <= filter.text_bytes_max);
        spend(if usable.is_some() { STEP + bytes / STEP } else { 0 }).map(|()| usable)
    }

    pub(super) fn is_match(&self, subject: &mut Subject<'_>) -> Result<bool> {
        let from = match self.prefilter(subject.text.len())? {
            Some(prefilter) if prefilter.is_exact => return Ok(prefilter.is_match(subject.text)),
            Some(prefilter) => prefilter.first_start(subject.text, 0),
            None => Some(0),
        };
        let Some(from) = from else { return Ok(false) };
        let Program { root, finder, .. } = &self.program;
        if root.traits.refers_back {
            return Ok(self.find(subject, from)?.is_some());
        }
        let automaton = if self.program.is_anchored() { root.automaton } else { *finder };
        let mut search =
            Search { program: &self.program, dfa: &mut self.dfa.borrow_mut(), subject, groups: Vec::new() };
        Ok(search.first_end(automaton, from)?.is_some())
    }

    /// The first match that begins at a position or later.
    pub(super) fn find(&self, subject: &mut Subject<'_>, mut from: usize) -> Result<Option<Match>> {
        let (program, text) = (&self.program, subject.text);
        let groups = vec![None; program.syntax.group_count];
        let mut search = Search { program, dfa: &mut self.dfa.borrow_mut(), subject, groups };
        loop {
            let Some((first, last)) = self.next_starts(&mut search, from)? else { return Ok(None) };
            for start in (first..=last).filter(|start| text.is_char_boundary(*start)) {
                if let Some(end) = search.match_at(start)? {
                    return Ok(Some(Match { whole: start..end, groups: search.groups }));
                }
            }
            let Some(next) = after(text, last) else { return Ok(None) };
            from = next;
        }
    }

    /// The next positions at which a match may begin, both inclusive.
    fn next_starts(&self, search: &mut Search<'_, '_>, mut from: usize) -> Result<Option<(usize, usize)>> {
        let text = search.subject.text;
        if self.program.is_anchored() {
            return Ok((from == 0).then_some((0, 0)));
        }
        if text.len() - from >= PREFILTERED_BYTES_MIN
            && let Some(prefilter) = self.prefilter(text.len() - from)?
        {
            match prefilter.first_start(text, from) {
                Some(start) if !prefilter.is_exact => from = start,
                start => return Ok(start.map(|start| (start, start))),
            }
        }
        search.first_end(self.program.finder, from)
    }
}

struct Search<'a, 't> {
    program: &'a Program,
    dfa: &'a mut Dfa,
    subject: &'a mut Subject<'t>,
    groups: Vec<Option<Range<usize>>>,
}

impl Search<'_, '_> {
    fn scan(
        &mut self,
        automaton: AutomatonId,
        bounds: (usize, usize),
        goes_on: impl FnMut(usize) -> bool,
    ) -> Result<usize> {
        self.dfa.scan((self.program, self.subject), automaton, bounds, goes_on)
    }

    /// Returns the result of [`Dfa::scan`] at the first end of a match, and that end.
    fn first_end(&mut self, automaton: AutomatonId, from: usize) -> Result<Option<(usize, usize)>> {
        let mut first = None;
        let idle_at = self.scan(automaton, (from, self.subject.text.len()), |end| {
            first = Some(end);
            false
        })?;
        Ok(first.map(|end| (idle_at, end)))
    }

    fn covers(&mut self, automaton: AutomatonId, span: &Range<usize>) -> Result<bool> {
        let mut last = None;
        self.scan(automaton, (span.start, span.end), |end| {
            last = Some(end);
            true
        })?;
        Ok(last == Some(span.end))
    }

    /// The preferred end of a node's match within a span that it begins with, among those that are less preferred than `tried`.
    fn next_end(&mut self, node: &Node, span: Range<usize>, tried: Option<usize>) -> Result<Option<usize>> {
        let (is_greedy, mut best) = (node.traits.is_greedy != Some(false), None);
        let limit = tried.filter(|_| is_greedy).unwrap_or(span.end);
        self.scan(node.automaton, (span.start, limit), |end| {
            if tried.is_none_or(|tried| if is_greedy { end < tried } else { end > tried }) {
                best = Some(end);
            }
            is_greedy || best.is_none()
        })?;
        Ok(best)
    }

    /// Appends all those ends, the preferred one last.
    fn push_ends(&mut self, node: &Node, span: Range<usize>, ends: &mut Vec<usize>) -> Result<()> {
        let (known, mut charged) = (ends.len(), Ok(()));
        self.scan(node.automaton, (span.start, span.end), |end| {
            if ends.len() == ends.capacity() {
                charged = reserve(size_of_val(&ends[..]));
            }
            ends.push(end);
            charged.is_ok()
        })?;
        if node.traits.is_greedy == Some(false) {
            ends[known..].reverse();
        }
        charged
    }

    /// The end of the match that begins at a position.
    fn match_at(&mut self, start: usize) -> Result<Option<usize>> {
        let (root, mut tried) = (&self.program.root, None);
        while let Some(end) = self.next_end(root, start..self.subject.text.len(), tried)? {
            if self.divide(root, start..end)? {
                return Ok(Some(end));
            }
            tried = Some(end);
        }
        Ok(None)
    }

    /// Sets the groups of a node whose automaton matches a span. If a back reference fails, returns false and leaves them unset.
    fn divide(&mut self, node: &Node, span: Range<usize>) -> Result<bool> {
        match &node.kind {
            Kind::Plain => Ok(true),
            Kind::Capture(index, inner) => {
                let matches = self.divide(inner, span.clone())?;
                self.groups[*index] = matches.then_some(span);
                Ok(matches)
            }
            Kind::Sequence(parts) => self.divide_sequence(parts, span),
            Kind::Alternation(branches) => {
                for branch in branches {
                    if self.covers(branch.automaton, &span)? && self.divide(branch, span.clone())? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Kind::Iteration { inner, min, max } => {
                // A greedy atom matches an empty span once if it can, so that its groups are set.
                let may_skip = *min == 0 && span.is_empty();
                if may_skip && inner.traits.is_greedy == Some(false) {
                    return Ok(true);
                }
                Ok(self.divide_iteration(inner, ((*min).max(1), *max), span)? || may_skip)
            }
            Kind::BackReference { group, min, max } => self.repeats(*group, (*min, *max), span),
        }
    }

    fn unset(&mut self, node: &Node) {
        match &node.kind {
            Kind::Plain | Kind::BackReference { .. } => {}
            Kind::Capture(index, inner) => {
                self.groups[*index] = None;
                self.unset(inner);
            }
            Kind::Sequence(parts) => parts.iter().for_each(|(part, _)| self.unset(part)),
            Kind::Alternation(branches) => branches.iter().for_each(|branch| self.unset(branch)),
            Kind::Iteration { inner, .. } => self.unset(inner),
        }
    }

    fn divide_sequence(&mut self, parts: &[(Node, AutomatonId)], span: Range<usize>) -> Result<bool> {
        let Some(((last, _), leading)) = parts.split_last() else { return Ok(true) };
        if leading.is_empty() {
            return self.divide(last, span);
        }
        // The start of each part so far, and where its untried ends begin in `ends`.
        let (mut chosen, mut ends) = (Vec::with_capacity(leading.len()), Vec::with_capacity(STEP));
        let refers_back = parts.iter().any(|(part, _)| part.traits.refers_back);
        chosen.push((span.start, 0));
        self.push_ends(&leading[0].0, span.clone(), &mut ends)?;

        while let Some(&(start, floor)) = chosen.last() {
            let (part, rest) = &leading[chosen.len() - 1];
            self.unset(part);
            let Some(end) = (ends.len() > floor).then(|| ends.pop()).flatten() else {
                chosen.pop();
                continue;
            };
            // Without back references, the automaton of the whole proves that the last choice is right.
            let is_certain = ends.len() == floor && !refers_back;
            if !(is_certain || self.covers(*rest, &(end..span.end))?) || !self.divide(part, start..end)? {
                continue;
            }
            match leading.get(chosen.len()) {
                Some((next, _)) => {
                    chosen.push((end, ends.len()));
                    self.push_ends(next, end..span.end, &mut ends)?;
                }
                None if self.divide(last, end..span.end)? => return Ok(true),
                None => {}
            }
        }
        Ok(false)
    }

    /// Splits a span into at least `min` repetitions. One is empty only if the characters would not suffice otherwise.
    fn divide_iteration(
        &mut self,
        inner: &Node,
        (min, max): (usize, usize),
        span: Range<usize>,
    ) -> Result<bool> {
        let text = self.subject.text;
        let counted = |count: usize| if max == UNBOUNDED { count.min(min) } else { count };
        // The start of each repetition so far, and the end that it has tried last.
        let mut chosen = vec![(span.start, None)];
        let mut dead_ends = BTreeSet::new();

        while let Some(&(start, tried)) = chosen.last() {
            reserve(4 * STEP)?;
            let count = chosen.len();
            let Some(end) = self.next_end(inner, start..span.end, tried)? else {
                chosen.pop();
                dead_ends.insert((start, counted(count - 1)));
                continue;
            };
            chosen[count - 1].1 = Some(end);

            let is_last = end == span.end && count >= min;
            let is_needed = || count < min && text[end..span.end].chars().nth(min - count).is_none();
            let goes_on = end < span.end
                && count < max
                && (end > start || is_needed())
                && !dead_ends.contains(&(end, counted(count)));
            if !is_last && !goes_on {
                continue;
            }
            if is_last || inner.traits.refers_back {
                self.unset(inner);
                if !self.divide(inner, start..end)? {
                    continue;
                }
            }
            if is_last {
                return Ok(true);
            }
            chosen.push((end, None));
        }
        self.unset(inner);
        Ok(false)
    }

    /// Whether a span consists of repetitions of a group's text.
    fn repeats(&self, group: usize, (min, max): (usize, usize), span: Range<usize>) -> Result<bool> {
        let Some(captured) = self.groups[group].clone() else { return Ok(false) };
        let (captured, repeated) = (&self.subject.text[captured], &self.subject.text[span]);
        if captured.is_empty() {
            return Ok(repeated.is_empty());
        }
        spend(captured.len() + repeated.len())?;
        let Syntax { ignores_case, ctype, .. } = self.program.syntax;
        let folded = |character| if ignores_case { classes::lower(character, ctype) } else { character };
        let (unit, length) = (captured.chars().count(), repeated.chars().count());
        Ok(length.is_multiple_of(unit)
            && (min..=max).contains(&(length / unit))
            && repeated
                .chars()
                .zip(captured.chars().cycle())
                .all(|(one, other)| folded(one) == folded(other)))
    }
}
