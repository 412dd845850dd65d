//! Compiles a syntax tree into one NFA, and a tree of the subexpressions among which a match is divided.
//!
//! The NFA cannot compare texts, so it matches a back reference by the expression of its group. The search verifies it afterwards.

use super::syntax::{Alternatives, Anchor, Atom, Piece, Syntax, Traits, UNBOUNDED, parts};
use super::too_complex;
use trandb_sql_types::budget::{STEP, reserve};
use trandb_sql_types::error::Result;

/// Steps of the compiler, each of which adds about one state. More are too complex.
const STEPS_MAX: usize = 1 << 18;

pub(super) type StateId = u32;

#[derive(Clone, Copy)]
pub(super) enum State {
    /// Consumes a character of one of [`Syntax::sets`].
    Set(u32, StateId),
    Split(StateId, StateId),
    Anchor(Anchor, StateId),
    /// Tests one of [`Syntax::lookarounds`].
    Lookaround(u32, StateId),
    End,
}

/// The part of the NFA between two states.
#[derive(Clone, Copy)]
pub(super) struct Automaton {
    pub(super) start: StateId,
    pub(super) stop: StateId,
    /// A match may begin at any position.
    pub(super) is_floating: bool,
}

/// An index into [`Program::automata`].
pub(super) type AutomatonId = usize;

/// A subexpression.
pub(super) struct Node {
    pub(super) automaton: AutomatonId,
    pub(super) traits: Traits,
    pub(super) kind: Kind,
}

pub(super) enum Kind {
    /// Its automaton alone decides.
    Plain,
    Capture(usize, Box<Node>),
    /// Each part has the automaton of those after it.
    Sequence(Vec<(Node, AutomatonId)>),
    Alternation(Vec<Node>),
    Iteration {
        inner: Box<Node>,
        min: usize,
        max: usize,
    },
    BackReference {
        group: usize,
        min: usize,
        max: usize,
    },
}

pub(super) struct Program {
    pub(super) syntax: Syntax,
    pub(super) states: Vec<State>,
    pub(super) automata: Vec<Automaton>,
    pub(super) root: Node,
    /// The floating automaton of the root.
    pub(super) finder: AutomatonId,
    /// The automaton of each lookaround. That of a lookbehind floats.
    pub(super) lookarounds: Vec<AutomatonId>,
}

impl Program {
    pub(super) fn new(syntax: Syntax) -> Result<Self> {
        let mut builder = Builder::default();
        let end = builder.add(State::End)?;
        let root = builder.alternatives_node(&syntax.root, end)?;
        let finder = builder.automaton(builder.start(&root), end, true);
        let mut lookarounds = Vec::new();
        for lookaround in &syntax.lookarounds {
            let start = builder.alternatives(&lookaround.inner, end)?;
            lookarounds.push(builder.automaton(start, end, lookaround.is_behind));
        }
        Ok(Self { syntax, states: builder.states, automata: builder.automata, root, finder, lookarounds })
    }

    /// Whether a match can begin only at the start of a text.
    pub(super) fn is_anchored(&self) -> bool {
        let start = self.automata[self.root.automaton].start;
        matches!(self.states[start as usize], State::Anchor(Anchor::TextStart, _))
    }
}

/// Builds from right to left: each method takes the state that follows, and returns the first one or a node.
#[derive(Default)]
struct Builder {
    states: Vec<State>,
    automata: Vec<Automaton>,
    steps: usize,
    /// The constraints of a group do not apply to a reference to it.
    is_in_reference: bool,
}

impl Builder {
    fn step(&mut self) -> Result<()> {
        self.steps += 1;
        if self.steps > STEPS_MAX { Err(too_complex()) } else { reserve(4 * STEP) }
    }

    fn add(&mut self, state: State) -> Result<StateId> {
        self.step()?;
        self.states.push(state);
        Ok(self.states.len() as StateId - 1)
    }

    fn either(&mut self, starts: &[StateId]) -> Result<StateId> {
        starts[1..].iter().try_fold(starts[0], |others, start| self.add(State::Split(*start, others)))
    }

    fn alternatives(&mut self, alternatives: &Alternatives, next: StateId) -> Result<StateId> {
        let starts = alternatives.branches.iter().map(|branch| self.pieces(branch, next));
        let starts = starts.collect::<Result<Vec<_>>>()?;
        self.either(&starts)
    }

    fn pieces(&mut self, pieces: &[Piece], mut next: StateId) -> Result<StateId> {
        for piece in pieces.iter().rev() {
            self.step()?;
            next = self.repeat(&piece.atom, piece.min, piece.max, next)?;
        }
        Ok(next)
    }

    fn repeat(&mut self, atom: &Atom, mut min: usize, max: usize, next: StateId) -> Result<StateId> {
        let mut start = next;
        if max == UNBOUNDED {
            let choice = self.add(State::End)?;
            let body = self.atom(atom, choice)?;
            self.states[choice as usize] = State::Split(body, next);
            (start, min) = if min == 0 { (choice, 0) } else { (body, min - 1) };
        } else {
            for _ in min..max {
                let body = self.atom(atom, start)?;
                start = self.add(State::Split(body, next))?;
            }
        }
        for _ in 0..min {
            start = self.atom(atom, start)?;
        }
        Ok(start)
    }

    fn atom(&mut self, atom: &Atom, next: StateId) -> Result<StateId> {
        match atom {
            Atom::Set(set) => self.add(State::Set(*set as u32, next)),
            Atom::Anchor(_) | Atom::Lookaround(_) if self.is_in_reference => Ok(next),
            Atom::Anchor(anchor) => self.add(State::Anchor(*anchor, next)),
            Atom::Lookaround(index) => self.add(State::Lookaround(*index as u32, next)),
            Atom::Group(_, inner) => self.step().and_then(|()| self.alternatives(inner, next)),
            Atom::BackReference(_, group) => {
                self.step()?;
                let was_in_reference = std::mem::replace(&mut self.is_in_reference, true);
                let start = self.alternatives(group, next);
                self.is_in_reference = was_in_reference;
                start
            }
        }
    }

    fn automaton(&mut self, start: StateId, stop: StateId, is_floating: bool) -> AutomatonId {
        self.automata.push(Automaton { start, stop, is_floating });
        self.automata.len() - 1
    }

    fn start(&self, node: &Node) -> StateId {
        self.automata[node.automaton].start
    }

    fn node(&mut self, (start, stop): (StateId, StateId), traits: Traits, kind: Kind) -> Node {
        Node { automaton: self.automaton(start, stop, false), traits, kind }
    }

    fn alternatives_node(&mut self, alternatives: &Alternatives, next: StateId) -> Result<Node> {
        let traits = alternatives.traits;
        if !traits.is_divided() {
            let start = self.alternatives(alternatives, next)?;
            return Ok(self.node((start, next), traits, Kind::Plain));
        }
        let branches = alternatives.branches.iter().map(|branch| self.branch_node(branch, traits, next));
        let mut branches = branches.collect::<Result<Vec<_>>>()?;
        if branches.len() == 1 {
            return Ok(branches.remove(0));
        }
        let start = self.either(&Vec::from_iter(branches.iter().map(|branch| self.start(branch))))?;
        Ok(self.node((start, next), traits, Kind::Alternation(branches)))
    }

    fn branch_node(&mut self, branch: &[Piece], traits: Traits, next: StateId) -> Result<Node> {
        let (mut nodes, mut start) = (Vec::new(), next);
        for (pieces, traits) in parts(branch).into_iter().rev() {
            let rest = self.automaton(start, next, false);
            let node = if traits.is_divided() {
                self.piece_node(&pieces[0], start)?
            } else {
                let first = self.pieces(pieces, start)?;
                self.node((first, start), traits, Kind::Plain)
            };
            start = self.start(&node);
            nodes.push((node, rest));
        }
        nodes.reverse();
        Ok(self.node((start, next), traits, Kind::Sequence(nodes)))
    }

    /// For a piece that captures or refers back.
    fn piece_node(&mut self, piece: &Piece, next: StateId) -> Result<Node> {
        let (Piece { atom, .. }, min, max, traits) = (piece, piece.min, piece.max, piece.traits());
        let (start, kind) = match atom {
            Atom::BackReference(group, _) => {
                (self.repeat(atom, min, max, next)?, Kind::BackReference { group: *group, min, max })
            }
            _ if (min, max) == (1, 1) => return Ok(Node { traits, ..self.group_node(atom, next)? }),
            // Only the last repetition captures, so the others form one part.
            _ if min > 0 && !traits.refers_back => {
                let last = self.group_node(atom, next)?;
                let middle = self.start(&last);
                let start =
                    self.repeat(atom, min - 1, if max == UNBOUNDED { max } else { max - 1 }, middle)?;
                let others = self.node((start, middle), traits, Kind::Plain);
                let (after_others, after_last) = (last.automaton, self.automaton(next, next, false));
                (start, Kind::Sequence(vec![(others, after_others), (last, after_last)]))
            }
            _ => {
                let end = self.add(State::End)?;
                let inner = Box::new(self.group_node(atom, end)?);
                (self.repeat(atom, min, max, next)?, Kind::Iteration { inner, min, max })
            }
        };
        Ok(self.node((start, next), traits, kind))
    }

    fn group_node(&mut self, atom: &Atom, next: StateId) -> Result<Node> {
        let Atom::Group(index, inner) = atom else { unreachable!("only parentheses contain groups") };
        let inner = self.alternatives_node(inner, next)?;
        Ok(match index {
            Some(index) => Node {
                automaton: inner.automaton,
                traits: atom.traits(),
                kind: Kind::Capture(*index, Box::new(inner)),
            },
            None => inner,
        })
    }
}
