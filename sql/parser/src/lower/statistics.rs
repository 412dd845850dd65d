//! Statements about extended statistics.

use super::name::{integer, string};
use super::{Lowering, operands};
use crate::ast::{AlterStatistics, CreateStatistics, StatisticsDdl};
use crate::cst::Node;
use crate::error::Result;
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn statistics(&mut self, node: Node<'_>) -> Result<StatisticsDdl> {
        Ok(match node.kind() {
            CREATE_STATISTICS => StatisticsDdl::Create(CreateStatistics {
                name: self.name(node.expect(STATISTICS)?)?,
                if_not_exists: node.has(IF_NOT_EXISTS),
                kinds: self.optional(node, STAT_TYPES, Self::idents)?.unwrap_or_default(),
                keys: node
                    .expect(STATISTICS_ON_CLAUSE)?
                    .nodes()
                    .map(|key| self.expr(key))
                    .collect::<Result<_>>()?,
                table: self.name(node.expect(FROM_TABLE)?.single()?)?,
            }),
            DROP_STATISTICS => StatisticsDdl::Drop {
                names: operands(node).map(|name| self.name(name)).collect::<Result<_>>()?,
                if_exists: node.has(IF_EXISTS),
            },
            COMMENT_ON => StatisticsDdl::Alter {
                name: self.name(node.expect(OBJECT_STATISTICS)?.single()?)?,
                action: AlterStatistics::Comment(node.child(LITERAL).map(string).transpose()?),
            },
            _ => {
                let [name, action] = node.exactly()?;
                let action = match action.kind() {
                    STATISTICS_RENAME_TO => AlterStatistics::Rename(self.inner_ident(action)?),
                    SET_SCHEMA => AlterStatistics::SetSchema(self.inner_ident(action)?),
                    OWNER_TO => AlterStatistics::SetOwner(self.role(action.single()?)?),
                    SET_STATISTICS => {
                        AlterStatistics::SetTarget(action.nodes().next().map_or(Ok(-1), integer)?)
                    }
                    _ => return Err(action.unsupported()),
                };
                StatisticsDdl::Alter { name: self.name(name)?, action }
            }
        })
    }
}
