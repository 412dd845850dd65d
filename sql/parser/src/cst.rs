//! The concrete syntax tree that squawk's grammar describes.
//!
//! It is one vector in preorder, so that building and dropping it never recurse. White space, comments, brackets, commas and semicolons
//! are left out.

use crate::ast::Span;
use crate::error::{ParseError, Result, shortened};
use crate::token::significant;
use squawk_parser::SyntaxKind::{self, *};
use squawk_parser::{EntryPoint, LexedStr, StrStep};
use std::ops::Range;

#[derive(Debug, Clone, Copy)]
struct Element {
    kind: SyntaxKind,
    is_token: bool,
    start: u32,
    end: u32,
    /// The number of elements in its subtree, itself included.
    size: u32,
}

/// The first error that the grammar reported.
pub(crate) struct Failure {
    /// The byte at or after which the offending token begins.
    pub(crate) offset: usize,
    /// The message of a lexical error.
    pub(crate) lexical: Option<String>,
}

pub(crate) struct Tree<'a> {
    text: &'a str,
    /// The length of a prefix that the client's text does not have.
    origin: usize,
    elements: Vec<Element>,
    /// The parts of the text that the grammar did not see as written.
    masked: Vec<Range<usize>>,
    /// The byte of the client's text at which this one begins.
    start: usize,
    /// For a translated text, pairs of a byte and the same place in the original, in ascending order.
    shifts: &'a [(usize, usize)],
}

#[derive(Default)]
struct Builder {
    elements: Vec<Element>,
    open: Vec<usize>,
    /// How many of the open nodes have no token yet.
    empty: usize,
    last_closed: usize,
    offset: u32,
    /// The end of the last token that is not white space.
    end: u32,
    /// The last token is not a semicolon.
    is_in_statement: bool,
    failure: Option<Failure>,
}

impl Builder {
    fn step(&mut self, step: StrStep<'_>) {
        match step {
            StrStep::Enter { kind } => {
                // The grammar needs no semicolon between statements.
                if self.open.len() == 1 && self.is_in_statement && kind != EMPTY_STMT {
                    self.failure.get_or_insert(Failure { offset: self.end as usize, lexical: None });
                }
                self.open.push(self.elements.len());
                self.empty += 1;
                self.elements.push(Element {
                    kind,
                    is_token: false,
                    start: self.end,
                    end: self.end,
                    size: 1,
                });
            }
            StrStep::Exit => {
                self.last_closed = self.open.pop().unwrap_or_default();
                self.empty = self.empty.saturating_sub(1);
                let size = (self.elements.len() - self.last_closed) as u32;
                let element = &mut self.elements[self.last_closed];
                (element.end, element.size) = (self.end, size);
            }
            StrStep::Token { kind, text } => {
                let start = self.offset;
                self.offset += text.len() as u32;
                if !kind.is_trivia() {
                    self.token(kind, start);
                }
            }
            StrStep::Error { msg, pos } if self.failure.is_none() && !self.tolerates(msg) => {
                // PostgreSQL reports the token after the comma.
                let offset = pos + usize::from(msg == "unexpected trailing comma");
                self.failure = Some(Failure { offset, lexical: None });
            }
            StrStep::Error { .. } => {}
        }
    }

    fn token(&mut self, kind: SyntaxKind, start: u32) {
        let empty = std::mem::take(&mut self.empty);
        let first = self.open.len() - empty;
        let is_detached =
            empty > 0 && matches!(kind, BETWEEN_KW | NOT_KW) && self.innermost() == BETWEEN_EXPR;
        let node_start = if is_detached { self.adopt_operand(first) } else { start };
        for &index in &self.open[first..] {
            self.elements[index].start = node_start;
        }
        (self.end, self.is_in_statement) = (self.offset, kind != SEMICOLON);
        if !matches!(kind, L_PAREN | R_PAREN | L_BRACK | R_BRACK | COMMA | SEMICOLON) {
            self.elements.push(Element { kind, is_token: true, start, end: self.end, size: 1 });
        }
    }

    /// The grammar makes the operand of `a::t BETWEEN …` a sibling of the expression. Moves it inside, and returns its start.
    fn adopt_operand(&mut self, first: usize) -> u32 {
        let (operand, opened) = (self.last_closed, self.open.len() - first);
        let start = self.elements[operand].start;
        self.elements[operand..].rotate_right(opened);
        self.open[first..].iter_mut().zip(operand..).for_each(|(index, moved)| *index = moved);
        start
    }

    fn innermost(&self) -> SyntaxKind {
        self.open.last().map_or(SOURCE_FILE, |&index| self.elements[index].kind)
    }

    /// Whether a word is missing that may be left out: in `SET NAMES 'x'`, `SET TIMEZONE 'x'` and `INSERT t`.
    fn tolerates(&self, message: &str) -> bool {
        matches!((message, self.innermost()), ("expected EQ", TO_CONFIG_VALUE) | ("expected INTO_KW", INSERT))
    }
}

impl<'a> Tree<'a> {
    /// Parses `seen`, which equals `text` outside of the `masked` ranges.
    pub(crate) fn parse(
        text: &'a str,
        origin: usize,
        seen: &str,
        masked: &[Range<usize>],
    ) -> std::result::Result<Self, Failure> {
        let lexed = LexedStr::new(seen);
        let mut builder = Builder { elements: Vec::with_capacity(seen.len().min(256)), ..Builder::default() };
        lexed.intersperse_trivia(&EntryPoint::SourceFile.parse(&lexed.to_input()), &mut |step| {
            builder.step(step)
        });

        if !masked.is_empty() {
            let is_or = |element: &Element| {
                text[element.start as usize..element.end as usize].eq_ignore_ascii_case("or")
            };
            for element in
                builder.elements.iter_mut().filter(|element| element.kind == IN_KW && is_or(element))
            {
                element.kind = OR_KW;
            }
        }

        let lexical = lexed.errors().next().map(|(range, message)| Failure {
            offset: range.start as usize,
            lexical: Some(message.to_owned()),
        });
        match [lexical, builder.failure].into_iter().flatten().min_by_key(|failure| failure.offset) {
            Some(failure) => Err(failure),
            None => Ok(Self {
                text,
                origin,
                elements: builder.elements,
                masked: masked.to_vec(),
                start: 0,
                shifts: &[],
            }),
        }
    }

    /// Makes spans refer to the client's text, of which this one is a part or a translation.
    pub(crate) fn moved(self, start: usize, shifts: &'a [(usize, usize)]) -> Self {
        Self { start, shifts, ..self }
    }

    fn client_offset(&self, offset: u32) -> u32 {
        let offset = offset as usize;
        let (before, after) = self.shifts.split_at(self.shifts.partition_point(|(new, _)| *new <= offset));
        let shifted = before.last().map_or(offset, |(new, old)| old + offset - new);
        let original = after.first().map_or(shifted, |(_, old)| shifted.min(*old));
        (self.start + original.saturating_sub(self.origin)) as u32
    }

    pub(crate) fn root(&self) -> Node<'_> {
        Node { tree: self, index: 0 }
    }
}

/// A node or a token.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    tree: &'a Tree<'a>,
    index: usize,
}

impl<'a> Node<'a> {
    fn element(self) -> Element {
        self.tree.elements[self.index]
    }

    fn end_index(self) -> usize {
        self.index + self.element().size as usize
    }

    pub(crate) fn kind(self) -> SyntaxKind {
        self.element().kind
    }

    pub(crate) fn is_token(self) -> bool {
        self.element().is_token
    }

    pub(crate) fn text(self) -> &'a str {
        let Element { start, end, .. } = self.element();
        &self.tree.text[start as usize..end as usize]
    }

    pub(crate) fn span(self) -> Span {
        let Element { start, end, .. } = self.element();
        Span { start: self.tree.client_offset(start), end: self.tree.client_offset(end) }
    }

    pub(crate) fn offset(self) -> usize {
        self.span().start as usize
    }

    /// Returns the child nodes and tokens.
    pub(crate) fn children(self) -> impl Iterator<Item = Self> + Clone + use<'a> {
        let (tree, end) = (self.tree, self.end_index());
        let at = move |index: usize| (index < end).then_some(Self { tree, index });
        std::iter::successors(at(self.index + 1), move |child| at(child.end_index()))
    }

    /// Returns the child nodes, for a production whose tokens are always the same.
    pub(crate) fn nodes(self) -> impl Iterator<Item = Self> + Clone + use<'a> {
        self.children().filter(|child| !child.is_token())
    }

    /// Returns itself and everything below it, in the order of the text.
    pub(crate) fn descendants(self) -> impl Iterator<Item = Self> + use<'a> {
        (self.index..self.end_index()).map(move |index| Self { tree: self.tree, index })
    }

    pub(crate) fn tokens(self) -> impl Iterator<Item = Self> + use<'a> {
        self.descendants().filter(|node| node.is_token())
    }

    pub(crate) fn child(self, kind: SyntaxKind) -> Option<Self> {
        self.children().find(|child| child.kind() == kind)
    }

    pub(crate) fn has(self, kind: SyntaxKind) -> bool {
        self.child(kind).is_some()
    }

    /// Returns a child that the production must have.
    pub(crate) fn expect(self, kind: SyntaxKind) -> Result<Self> {
        self.required(self.child(kind))
    }

    /// Returns the first child node, which the production must have.
    pub(crate) fn first(self) -> Result<Self> {
        self.required(self.nodes().next())
    }

    /// Returns the nodes of an optional list.
    pub(crate) fn items(self, list: SyntaxKind) -> impl Iterator<Item = Self> + use<'a> {
        self.child(list).into_iter().flat_map(Self::nodes)
    }

    pub(crate) fn starts_with(self, keyword: SyntaxKind) -> bool {
        self.tokens().next().is_some_and(|token| token.kind() == keyword)
    }

    /// Returns the child nodes, which must be exactly `N`.
    pub(crate) fn exactly<const N: usize>(self) -> Result<[Self; N]> {
        let (mut nodes, mut all) = (self.nodes(), [self; N]);
        for node in &mut all {
            *node = self.required(nodes.next())?;
        }
        nodes.next().map_or(Ok(all), |extra| Err(extra.unsupported()))
    }

    pub(crate) fn single(self) -> Result<Self> {
        self.exactly().map(|[node]| node)
    }

    /// Returns a part that the production must have.
    pub(crate) fn required<T>(self, part: Option<T>) -> Result<T> {
        part.ok_or_else(|| self.syntax_error_after())
    }

    /// Returns the masked text that directly follows it, if any.
    pub(crate) fn masked_after(self) -> Option<&'a str> {
        let end = self.element().end as usize;
        let next =
            self.tree.masked.iter().filter(|range| range.start >= end).min_by_key(|range| range.start)?;
        significant(&self.tree.text[end..next.start]).next().is_none().then(|| &self.tree.text[next.clone()])
    }

    pub(crate) fn is_masked(self) -> bool {
        self.tree.masked.iter().any(|range| range.start == self.element().start as usize)
    }

    pub(crate) fn syntax_error(self) -> ParseError {
        self.syntax_error_from(self.element().start)
    }

    pub(crate) fn syntax_error_after(self) -> ParseError {
        let text = self.text();
        self.syntax_error_from(self.element().end - u32::from(text.ends_with(';')))
    }

    fn syntax_error_from(self, offset: u32) -> ParseError {
        syntax_error(self.tree.text, self.tree.origin, offset as usize)
    }

    /// Refuses a valid clause, named by its first keywords.
    pub(crate) fn unsupported(self) -> ParseError {
        ParseError::unsupported(self.feature(), self.offset())
    }

    pub(crate) fn feature(self) -> String {
        let is_name = |node: &Self| node.is_token() && !node.kind().is_keyword() || is_name_node(node.kind());
        let keywords = self.descendants().take_while(|node| !is_name(node)).filter(|node| node.is_token());
        let words: Vec<String> = keywords.take(5).map(|word| word.text().to_uppercase()).collect();
        if words.is_empty() { format!("\"{}\"", shortened(self.text())) } else { words.join(" ") }
    }
}

/// Whether a node ends the keywords that name a clause. Many names are keywords too.
fn is_name_node(kind: SyntaxKind) -> bool {
    let name = format!("{kind:?}");
    matches!(kind, PATH | LITERAL | SELECT | ARG_LIST)
        || name.ends_with("_REF")
        || name.ends_with("_NAME") && kind != USING_INDEX_NAME
}

/// The syntax error at the first token from `offset` on.
pub(crate) fn syntax_error(text: &str, origin: usize, offset: usize) -> ParseError {
    let token = significant(text).find(|token| token.range().end > offset);
    let (token, start) = token.map_or(("", text.len()), |token| (token.text, token.start));
    ParseError::near(token, start.saturating_sub(origin))
}
