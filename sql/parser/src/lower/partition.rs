//! Partition keys and bounds.

use super::Lowering;
use super::name::integer;
use crate::ast::{PartitionBound, PartitionBy, PartitionStrategy};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

pub(super) fn is_bound(node: Node<'_>) -> bool {
    matches!(
        node.kind(),
        PARTITION_DEFAULT | PARTITION_FOR_VALUES_IN | PARTITION_FOR_VALUES_FROM | PARTITION_FOR_VALUES_WITH
    )
}

impl Lowering<'_> {
    pub(super) fn partition_by(&mut self, node: Node<'_>) -> Result<PartitionBy> {
        let [word, keys] = node.exactly()?;
        let strategy = match &*self.ident(word)?.name.to_lowercase() {
            "range" => PartitionStrategy::Range,
            "list" => PartitionStrategy::List,
            "hash" => PartitionStrategy::Hash,
            other => {
                return Err(ParseError::new(
                    "22023",
                    format!("unrecognized partitioning strategy \"{other}\""),
                    word.offset(),
                ));
            }
        };
        Ok(PartitionBy { strategy, keys: self.index_keys(keys)? })
    }

    /// Lowers the bound that is a child of `parent`.
    pub(super) fn partition_bound(&mut self, parent: Node<'_>) -> Result<PartitionBound> {
        let node = parent.required(parent.nodes().find(|&part| is_bound(part)))?;
        let mut values = |list: Node<'_>| list.first().and_then(|_| self.exprs(list));
        Ok(match node.kind() {
            PARTITION_FOR_VALUES_IN => PartitionBound::List(values(node)?),
            PARTITION_FOR_VALUES_FROM => {
                let [from, to] = node.exactly()?;
                PartitionBound::Range { from: values(from)?, to: values(to)? }
            }
            PARTITION_FOR_VALUES_WITH => self.hash_bound(node)?,
            _ => node.expect(DEFAULT_KW).map(|_| PartitionBound::Default)?,
        })
    }

    fn hash_bound(&mut self, node: Node<'_>) -> Result<PartitionBound> {
        let (mut modulus, mut remainder) = (None, None);
        for item in node.nodes() {
            let slot = match &*self.ident(item.required(item.tokens().next())?)?.name {
                "modulus" => &mut modulus,
                "remainder" => &mut remainder,
                _ => return Err(item.syntax_error()),
            };
            super::set_option(slot, integer(item.single()?)?, item)?;
        }
        Ok(PartitionBound::Hash { modulus: node.required(modulus)?, remainder: node.required(remainder)? })
    }
}
