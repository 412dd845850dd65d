//! `ltxtquery`: a boolean condition on the labels of a path, in any position.

use super::label::{LabelPattern, check_count, read_versioned, syntax_error, write_versioned};
use super::path::Ltree;
use crate::budget::spend;
use crate::data_types::Type;
use crate::error::Result;
use crate::value::Scalar;

/// A query with more words and operators fails with `54000`. Printing it takes quadratic time.
const NODES_MAX: usize = 2048;

/// A query in postfix order, so that no operation on it recurses.
#[derive(Debug)]
pub struct Ltxtquery(Vec<Node>);

#[derive(Debug)]
enum Node {
    Word(LabelPattern),
    Operator(u8),
}

/// A node of a query, with the results for its operands.
pub enum Operation<'a, T> {
    Word(&'a LabelPattern),
    Not(T),
    And(T, T),
    Or(T, T),
}

/// Parentheses have the lowest precedence.
fn precedence(sign: u8) -> Option<usize> {
    b"|&!".iter().position(|known| *known == sign)
}

impl Ltxtquery {
    pub fn node_count(&self) -> usize {
        self.0.len()
    }

    /// Computes a result for each node, from the words up.
    pub fn fold<T>(&self, mut compute: impl FnMut(Operation<'_, T>) -> T) -> T {
        let pop = |stack: &mut Vec<T>| stack.pop().expect("the parser has checked the operands");
        let mut stack = Vec::new();
        for node in &self.0 {
            let operation = match node {
                Node::Word(word) => Operation::Word(word),
                Node::Operator(b'!') => Operation::Not(pop(&mut stack)),
                Node::Operator(sign) => {
                    let (right, left) = (pop(&mut stack), pop(&mut stack));
                    if *sign == b'&' { Operation::And(left, right) } else { Operation::Or(left, right) }
                }
            };
            stack.push(compute(operation));
        }
        pop(&mut stack)
    }

    pub fn matches(&self, path: &Ltree) -> Result<bool> {
        self.fold(|operation: Operation<'_, Result<bool>>| match operation {
            Operation::Word(word) => {
                spend(path.weight()).map(|()| path.labels().any(|label| word.matches(label)))
            }
            Operation::Not(operand) => Ok(!operand?),
            Operation::And(left, right) => Ok(left? & right?),
            Operation::Or(left, right) => Ok(left? | right?),
        })
    }
}

impl Scalar for Ltxtquery {
    const TYPE: Type = Type::Ltxtquery;

    fn parse(text: &str) -> Result<Self> {
        let (mut nodes, mut pending, mut wants_operand) = (Vec::new(), Vec::new(), true);
        let mut rest = text.trim_ascii_start();
        while let Some(sign) = rest.bytes().next() {
            let mut length = 1;
            match (wants_operand, sign) {
                (true, b'!' | b'(') => pending.push(sign),
                (true, _) => {
                    let ends_word = |next: char| next.is_ascii_whitespace() || "&|)".contains(next);
                    length = rest.find(ends_word).unwrap_or(rest.len());
                    nodes.push(Node::Word(LabelPattern::parse(&rest[..length], Self::TYPE)?));
                    wants_operand = false;
                }
                (false, b'&' | b'|' | b')') => {
                    while let Some(last) =
                        pending.pop_if(|last| *last != b'(' && precedence(*last) >= precedence(sign))
                    {
                        nodes.push(Node::Operator(last));
                    }
                    wants_operand = sign != b')';
                    if wants_operand {
                        pending.push(sign);
                    } else if pending.pop().is_none() {
                        return Err(syntax_error(Self::TYPE, rest));
                    }
                }
                (false, _) => return Err(syntax_error(Self::TYPE, rest)),
            }
            // The text of a query has at most one pair of parentheses for each node.
            check_count((nodes.len() + pending.len()) / 2, NODES_MAX, Self::TYPE)?;
            rest = rest[length..].trim_ascii_start();
        }

        if wants_operand || pending.contains(&b'(') {
            return Err(syntax_error(Self::TYPE, text));
        }
        nodes.extend(pending.into_iter().rev().map(Node::Operator));
        check_count(nodes.len(), NODES_MAX, Self::TYPE).map(|_| Self(nodes))
    }

    fn text(&self) -> String {
        // Each text comes with its outermost operator.
        let operand = |(text, sign): (String, Option<char>)| {
            if sign == Some('|') { format!("( {text} )") } else { text }
        };
        let (text, _) = self.fold(|operation: Operation<'_, (String, Option<char>)>| match operation {
            Operation::Word(word) => (word.to_string(), None),
            Operation::Not((word, None)) => (format!("!{word}"), Some('!')),
            Operation::Not((text, _)) => (format!("!( {text} )"), Some('!')),
            Operation::And(left, right) => (operand(left) + " & " + &operand(right), Some('&')),
            Operation::Or(left, right) => (operand(left) + " | " + &operand(right), Some('|')),
        });
        text
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        read_versioned(bytes)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        write_versioned(self, out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }

    fn weight(&self) -> usize {
        self.0
            .iter()
            .map(|node| if let Node::Word(word) = node { word.weight() } else { size_of::<Node>() })
            .sum()
    }
}
