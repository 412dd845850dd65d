//! Finds where a match may begin, with the literal searches of the `regex-automata` crate.
//!
//! The start of the first match does not depend on the preferences of an expression. Constraints that the crate lacks are left out, and a back
//! reference matches any text, so the filter may find more matches than the expression.

use super::COMPILED_BYTES_MAX;
use super::program::Program;
use super::syntax::{Alternatives, Anchor, Atom, Syntax, UNBOUNDED};
use regex_automata::Input;
use regex_automata::meta::{Config, Regex};
use regex_syntax::hir::{Class, Dot, Hir, Look, Repetition};
use trandb_sql_types::budget::{TURN, reserve};
use trandb_sql_types::error::Result;

/// The most NFA states of a program with a filter.
const STATES_MAX: usize = 1024;

/// The most levels of parentheses in it. The crate compiles recursively.
const DEPTH_MAX: usize = 16;

pub(super) struct Prefilter {
    regex: Regex,
    /// It finds only matches.
    pub(super) is_exact: bool,
    /// A search cannot be interrupted, so a longer text is left to the DFA.
    pub(super) text_bytes_max: usize,
}

impl Prefilter {
    /// None if the expression is too large.
    pub(super) fn new(program: &Program) -> Result<Option<Self>> {
        let syntax = &program.syntax;
        if program.states.len() > STATES_MAX || syntax.root.depth > DEPTH_MAX {
            return Ok(None);
        }
        reserve(COMPILED_BYTES_MAX / 4)?;
        let mut is_exact = true;
        let hir = translate(&syntax.root, syntax, &mut is_exact);
        let config = Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let regex = Regex::builder().configure(config).build_from_hir(&hir).ok();
        Ok(regex.map(|regex| Self { regex, is_exact, text_bytes_max: TURN / program.states.len() }))
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }

    pub(super) fn first_start(&self, text: &str, from: usize) -> Option<usize> {
        self.regex.find(Input::new(text).range(from..)).map(|found| found.start())
    }
}

fn repeated(inner: Hir, min: usize, max: usize) -> Hir {
    // Stopping early saves reading the rest of the match.
    let max = (max != UNBOUNDED).then_some(max as u32);
    Hir::repetition(Repetition { min: min as u32, max, greedy: false, sub: Box::new(inner) })
}

fn translate(alternatives: &Alternatives, syntax: &Syntax, is_exact: &mut bool) -> Hir {
    let mut branches = Vec::new();
    for branch in &alternatives.branches {
        let mut pieces = Vec::new();
        for piece in branch.iter().filter(|piece| piece.max > 0) {
            let atom = match &piece.atom {
                Atom::Set(set) => Hir::class(Class::Unicode(syntax.sets[*set].clone())),
                Atom::Group(_, inner) => translate(inner, syntax, is_exact),
                Atom::Anchor(Anchor::TextStart) => Hir::look(Look::Start),
                Atom::Anchor(Anchor::TextEnd) => Hir::look(Look::End),
                Atom::Anchor(Anchor::LineStart) => Hir::look(Look::StartLF),
                Atom::Anchor(Anchor::LineEnd) => Hir::look(Look::EndLF),
                Atom::Anchor(_) | Atom::Lookaround(_) => {
                    *is_exact = false;
                    Hir::empty()
                }
                Atom::BackReference(..) => {
                    *is_exact = false;
                    repeated(Hir::dot(Dot::AnyChar), 0, UNBOUNDED)
                }
            };
            pieces.push(repeated(atom, piece.min, piece.max));
        }
        branches.push(Hir::concat(pieces));
    }
    Hir::alternation(branches)
}
