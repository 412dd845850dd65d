//! Runs the automata of a program as one DFA, whose states are built when a text first needs them.
//!
//! An anchor depends on the next character. So a state holds the NFA states from before their closure, and a transition tells whether a match
//! ends before its character. A transition that tests a lookaround depends on the position, and is not kept.

use super::COMPILED_BYTES_MAX;
use super::classes;
use super::program::{AutomatonId, Program, State, StateId};
use super::syntax::Anchor;
use foldhash::fast::FixedState;
use std::collections::HashMap;
use std::rc::Rc;
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::Result;

/// Bytes of text between two charges to the work budget.
const CHARGED_AFTER: usize = 1 << 16;

/// About the bytes of an entry in a hash table.
const ENTRY_BYTES: usize = 64;

/// The offset of the next state's row in [`Dfa::table`], above these flags.
type Transition = u32;
/// A match ends before the character.
const ACCEPTS: Transition = 1;
/// No partial match survives the character.
const IS_IDLE: Transition = 2;
const FLAG_BITS: u32 = 2;
/// It has all flags.
const UNKNOWN: Transition = Transition::MAX;

/// A character, as far as anchors distinguish them.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Neighbor {
    None,
    Newline,
    Word,
    Other,
}

impl Anchor {
    fn holds(self, before: Neighbor, next: Neighbor) -> bool {
        let words = (before == Neighbor::Word, next == Neighbor::Word);
        match self {
            Self::TextStart => before == Neighbor::None,
            Self::TextEnd => next == Neighbor::None,
            Self::LineStart => matches!(before, Neighbor::None | Neighbor::Newline),
            Self::LineEnd => matches!(next, Neighbor::None | Neighbor::Newline),
            Self::WordStart => words == (false, true),
            Self::WordEnd => words == (true, false),
            Self::WordBoundary => words.0 != words.1,
            Self::NoWordBoundary => words.0 == words.1,
        }
    }
}

#[derive(PartialEq, Eq, Hash)]
struct Key {
    automaton: AutomatonId,
    before: Neighbor,
    states: Vec<StateId>,
}

/// A text that is searched.
pub(super) struct Subject<'a> {
    pub(super) text: &'a str,
    /// For each lookbehind that was tested, whether a match of it ends at each position.
    behind: Vec<Option<Vec<bool>>>,
}

impl<'a> Subject<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, behind: Vec::new() }
    }
}

pub(super) struct Dfa {
    /// The column of each ASCII character. Column 0 is that of the end of the text.
    columns: [u8; 128],
    width: usize,
    /// The characters of words, if an anchor looks for them.
    word: Option<&'static classes::Set>,
    table: Vec<Transition>,
    /// The transitions of other characters, by row.
    wide: HashMap<(usize, char), Transition, FixedState>,
    keys: Vec<Rc<Key>>,
    rows: HashMap<Rc<Key>, usize, FixedState>,
    /// The first row of each automaton, by the character before it.
    starts: Vec<[Option<u32>; 4]>,
    /// All of the above is discarded once it exceeds [`COMPILED_BYTES_MAX`].
    bytes: usize,
    /// The number of the last closure that has reached each NFA state.
    visits: Vec<u64>,
    closures: u64,
}

impl Dfa {
    pub(super) fn new(program: &Program) -> Self {
        let tests_words = program.states.iter().any(|state| {
            use Anchor::{NoWordBoundary, WordBoundary, WordEnd, WordStart};
            matches!(state, State::Anchor(WordStart | WordEnd | WordBoundary | NoWordBoundary, _))
        });
        let word = tests_words.then(|| classes::word(program.syntax.ctype));

        // Characters share a column if no set separates them.
        let mut masks = vec![1_u128 << b'\n', !(1 << b'\n')];
        for set in program.syntax.sets.iter().chain(word) {
            let ranges = set.iter().take_while(|range| range.start().is_ascii());
            let members = ranges.fold(0, |members, range| {
                members
                    | (u128::MAX << range.start() as u32)
                        & (u128::MAX >> (127 - (range.end() as u32).min(127)))
            });
            for at in 0..masks.len() {
                let (inside, outside) = (masks[at] & members, masks[at] & !members);
                if inside != 0 && outside != 0 {
                    masks[at] = inside;
                    masks.push(outside);
                }
            }
        }
        let column = |code: usize| masks.iter().take_while(|mask| *mask >> code & 1 == 0).count() as u8 + 1;

        Self {
            columns: std::array::from_fn(column),
            width: masks.len() + 1,
            word,
            table: Vec::new(),
            wide: HashMap::default(),
            keys: Vec::new(),
            rows: HashMap::default(),
            starts: vec![[None; 4]; program.automata.len()],
            bytes: 0,
            visits: vec![0; program.states.len()],
            closures: 0,
        }
    }

    /// Runs an automaton from one position up to another, and reports the end of each match until `goes_on` returns false. For a floating
    /// automaton, returns a position before which no match begins that ends at the last reported position or later.
    pub(super) fn scan(
        &mut self,
        (program, subject): (&Program, &mut Subject<'_>),
        automaton: AutomatonId,
        (from, limit): (usize, usize),
        mut goes_on: impl FnMut(usize) -> bool,
    ) -> Result<usize> {
        let (text, is_floating) = (subject.text, program.automata[automaton].is_floating);
        let (mut at, mut idle_at, mut charged) = (from, from, from);
        let mut row = self.first_row(program, automaton, text[..from].chars().next_back());
        // Most transitions are known, and only lead to the next row.
        let notable = if is_floating { ACCEPTS } else { ACCEPTS | IS_IDLE };
        loop {
            for &byte in &text.as_bytes()[at..limit.clamp(at, at + CHARGED_AFTER)] {
                let Some(&column) = self.columns.get(usize::from(byte)) else { break };
                let transition = self.table[row + usize::from(column)];
                if transition & notable != 0 {
                    break;
                }
                (row, at) = ((transition >> FLAG_BITS) as usize, at + 1);
                idle_at = if transition & IS_IDLE != 0 { at } else { idle_at };
            }

            let (mut transition, next) = match text.as_bytes().get(at) {
                Some(&byte) if byte < 128 => {
                    (self.table[row + usize::from(self.columns[usize::from(byte)])], at + 1)
                }
                Some(_) => {
                    let character = text[at..].chars().next().unwrap_or_default();
                    (self.wide.get(&(row, character)).copied().unwrap_or(UNKNOWN), at + character.len_utf8())
                }
                None => (self.table[row], at),
            };
            if transition == UNKNOWN {
                transition = self.transition(program, subject, row, at)?;
            }
            if transition & ACCEPTS != 0 && !goes_on(at) || at >= limit {
                break;
            }
            if transition & IS_IDLE != 0 {
                if !is_floating {
                    break;
                }
                idle_at = next;
            }
            (row, at) = ((transition >> FLAG_BITS) as usize, next);
            if at - charged > CHARGED_AFTER {
                spend(at - std::mem::replace(&mut charged, at))?;
            }
        }
        spend(at - charged + STEP).map(|()| idle_at)
    }

    fn neighbor(&self, character: Option<char>) -> Neighbor {
        match character {
            None => Neighbor::None,
            Some('\n') => Neighbor::Newline,
            Some(other) if self.word.is_some_and(|word| classes::contains(word, other)) => Neighbor::Word,
            Some(_) => Neighbor::Other,
        }
    }

    fn first_row(&mut self, program: &Program, automaton: AutomatonId, before: Option<char>) -> usize {
        let before = self.neighbor(before);
        if let Some(row) = self.starts[automaton][before as usize] {
            return row as usize;
        }
        let own = program.automata[automaton];
        self.clear_if_full();
        let row = self.row(Key {
            automaton,
            before,
            states: Vec::from_iter((!own.is_floating).then_some(own.start)),
        });
        self.starts[automaton][before as usize] = Some(row as u32);
        row
    }

    fn clear_if_full(&mut self) {
        if self.bytes > COMPILED_BYTES_MAX {
            self.table.clear();
            self.wide.clear();
            self.keys.clear();
            self.rows.clear();
            self.starts.fill([None; 4]);
            self.bytes = 0;
        }
    }

    fn row(&mut self, key: Key) -> usize {
        if let Some(row) = self.rows.get(&key) {
            return *row;
        }
        let (row, key) = (self.table.len(), Rc::new(key));
        self.bytes += ENTRY_BYTES + (self.width + key.states.capacity()) * size_of::<Transition>();
        self.table.resize(row + self.width, UNKNOWN);
        self.keys.push(key.clone());
        self.rows.insert(key, row);
        row
    }

    /// Computes a transition. Rows from before the call may be invalid afterwards.
    #[cold]
    fn transition(
        &mut self,
        program: &Program,
        subject: &mut Subject<'_>,
        row: usize,
        at: usize,
    ) -> Result<Transition> {
        let (key, character) = (self.keys[row / self.width].clone(), subject.text[at..].chars().next());
        // The test of a lookaround computes closures too, so it cannot run within one.
        let mut tested = Vec::new();
        let (accepts, mut states) = loop {
            match self.successors(program, &key, character, &tested)? {
                Ok(successors) => break successors,
                Err(index) => tested.push((index, self.looks_around(program, subject, index as usize, at)?)),
            }
        };
        states.sort_unstable();
        states.dedup();

        let flags = if accepts { ACCEPTS } else { 0 } | if states.is_empty() { IS_IDLE } else { 0 };
        let is_kept = tested.is_empty() && self.bytes <= COMPILED_BYTES_MAX;
        self.clear_if_full();
        let next = self.row(Key { automaton: key.automaton, before: self.neighbor(character), states });
        let transition = (next as Transition) << FLAG_BITS | flags;
        match character {
            _ if !is_kept => {}
            None => self.table[row] = transition,
            Some(ascii @ '\0'..='\x7f') => {
                self.table[row + usize::from(self.columns[ascii as usize])] = transition
            }
            Some(other) => {
                self.bytes += ENTRY_BYTES / 2;
                self.wide.insert((row, other), transition);
            }
        }
        Ok(transition)
    }

    /// Returns whether a match ends before a character, and the NFA states after it; or else a lookaround that has to be tested first.
    fn successors(
        &mut self,
        program: &Program,
        key: &Key,
        character: Option<char>,
        tested: &[(u32, bool)],
    ) -> Result<Result<(bool, Vec<StateId>), u32>> {
        let (automaton, neighbor) = (program.automata[key.automaton], self.neighbor(character));
        let mut pending = key.states.clone();
        pending.extend(automaton.is_floating.then_some(automaton.start));
        let (mut accepts, mut successors) = (false, Vec::new());
        self.closures += 1;

        while let Some(id) = pending.pop() {
            if std::mem::replace(&mut self.visits[id as usize], self.closures) == self.closures {
                continue;
            }
            spend(STEP + tested.len())?;
            match program.states[id as usize] {
                _ if id == automaton.stop => accepts = true,
                State::Set(set, next) => {
                    let set = &program.syntax.sets[set as usize];
                    successors.extend(
                        character.filter(|character| classes::contains(set, *character)).map(|_| next),
                    );
                }
                State::Split(first, second) => pending.extend([first, second]),
                State::Anchor(anchor, next) => {
                    pending.extend(anchor.holds(key.before, neighbor).then_some(next))
                }
                State::Lookaround(index, next) => match tested.iter().find(|(known, _)| *known == index) {
                    Some((_, holds)) => pending.extend(holds.then_some(next)),
                    None => return Ok(Err(index)),
                },
                State::End => {}
            }
        }
        Ok(Ok((accepts, successors)))
    }

    fn looks_around(
        &mut self,
        program: &Program,
        subject: &mut Subject<'_>,
        index: usize,
        at: usize,
    ) -> Result<bool> {
        let (lookaround, automaton) = (&program.syntax.lookarounds[index], program.lookarounds[index]);
        let length = subject.text.len();
        if !lookaround.is_behind {
            let mut matches = false;
            self.scan((program, subject), automaton, (at, length), |_| {
                matches = true;
                false
            })?;
            return Ok(matches != lookaround.is_negated);
        }

        subject.behind.resize(program.lookarounds.len(), None);
        if subject.behind[index].is_none() {
            reserve(length)?;
            let mut ends = vec![false; length + 1];
            self.scan((program, subject), automaton, (0, length), |end| {
                ends[end] = true;
                true
            })?;
            subject.behind[index] = Some(ends);
        }
        Ok(subject.behind[index].as_ref().is_some_and(|ends| ends[at]) != lookaround.is_negated)
    }
}
