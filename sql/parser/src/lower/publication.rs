//! Publications.

use super::name::{string, words};
use super::{Lowering, operands, unsupported_in};
use crate::ast::{AlterPublication, PublicationObjects, PublicationStatement, PublicationTable};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn publication(&mut self, node: Node<'_>) -> Result<PublicationStatement> {
        Ok(match node.kind() {
            CREATE_PUBLICATION => {
                let all = node.child(FOR_ALL_PUBLICATION_OBJECTS);
                if let Some(all) = all.filter(|all| words(*all) != "for all tables") {
                    return Err(ParseError::unsupported(
                        "a publication with ALL SEQUENCES or EXCEPT",
                        all.offset(),
                    ));
                }
                PublicationStatement::Create {
                    name: self.ident(node.first()?)?,
                    all_tables: all.is_some(),
                    objects: self
                        .optional(node, FOR_PUBLICATION_OBJECTS, Self::publication_objects)?
                        .unwrap_or_default(),
                    options: self
                        .optional(node, WITH_PARAMS, |this, with| this.options(with.single()?))?
                        .unwrap_or_default(),
                }
            }
            ALTER_PUBLICATION => {
                let [name, action] = node.exactly()?;
                PublicationStatement::Alter {
                    name: self.ident(name)?,
                    action: self.publication_action(action)?,
                }
            }
            COMMENT_ON => PublicationStatement::Alter {
                name: self.inner_ident(node.first()?)?,
                action: AlterPublication::Comment(node.child(LITERAL).map(string).transpose()?),
            },
            // Nothing depends on a publication, so `CASCADE` changes nothing.
            _ => PublicationStatement::Drop {
                names: operands(node).map(|name| self.ident(name)).collect::<Result<_>>()?,
                if_exists: node.has(IF_EXISTS),
            },
        })
    }

    fn publication_action(&mut self, node: Node<'_>) -> Result<AlterPublication> {
        Ok(match node.kind() {
            ADD_PUBLICATION_OBJECTS => AlterPublication::Add(self.publication_objects(node)?),
            SET_PUBLICATION_OBJECTS => AlterPublication::Set(self.publication_objects(node)?),
            DROP_PUBLICATION_OBJECTS => AlterPublication::Drop(self.publication_objects(node)?),
            SET_OPTIONS => AlterPublication::Options(self.options(node.single()?)?),
            OWNER_TO => AlterPublication::Owner(self.role(node.single()?)?),
            PUBLICATION_RENAME_TO => AlterPublication::Rename(self.inner_ident(node)?),
            _ => return Err(unsupported_in("ALTER PUBLICATION", node)),
        })
    }

    /// A name without keywords is of the same kind as the object before it.
    fn publication_objects(&mut self, list: Node<'_>) -> Result<PublicationObjects> {
        let (mut objects, mut keyword) = (PublicationObjects::default(), None);
        for node in list.nodes() {
            keyword = [TABLE_KW, TABLES_KW].into_iter().find(|keyword| node.has(*keyword)).or(keyword);
            let name = node.nodes().next();
            let filter = node.nodes().find(|part| part.starts_with(WHERE_KW));
            match keyword {
                Some(TABLE_KW) => objects.tables.push(PublicationTable {
                    name: self.name(node.required(name)?)?,
                    only: node.has(ONLY_KW),
                    columns: self.optional(node, COLUMN_REF_LIST, Self::idents)?.unwrap_or_default(),
                    filter: filter.map(|clause| self.inner_expr(clause)).transpose()?,
                }),
                Some(_)
                    if filter.is_none()
                        && ![COLUMN_REF_LIST, ONLY_KW, STAR].into_iter().any(|part| node.has(part)) =>
                {
                    let name = name.map(|name| self.name(name)).transpose()?;
                    if name.as_ref().is_some_and(|name| name.qualifier().is_some()) {
                        return Err(ParseError::syntax("invalid schema name", node.offset()));
                    }
                    objects.schemas.push(name.map(|name| name.last));
                }
                _ => return Err(ParseError::syntax("invalid publication object list", node.offset())),
            }
        }
        Ok(objects)
    }
}
