//! Roles and privileges.

use super::name::{integer, string, words};
use super::{Lowering, unsupported_in};
use crate::ast::{Access, GrantKind, GrantObjects, Ident, RoleOptions};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn access(&mut self, node: Node<'_>) -> Result<Access> {
        match node.kind() {
            GRANT | REVOKE => return self.grant(node),
            DROP_ROLE | DROP_USER => {
                let names = node.nodes().filter(|part| part.kind() != IF_EXISTS).map(|name| self.role(name));
                return Ok(Access::DropRoles {
                    names: names.collect::<Result<_>>()?,
                    if_exists: node.has(IF_EXISTS),
                });
            }
            _ => {}
        }
        let (mut name, mut options) = (None, RoleOptions::default());
        for part in node.children().skip(2) {
            match part.kind() {
                ROLE | ROLE_REF => name = Some(self.role(part)?),
                ROLE_OPTION_LIST => {
                    part.nodes().try_for_each(|option| self.role_option(option, &mut options))?
                }
                _ => return Err(unsupported_in("ALTER ROLE", part)),
            }
        }
        let name = node.required(name)?;
        if matches!(node.kind(), ALTER_ROLE | ALTER_USER) {
            return match options.member_of.first() {
                Some(role) => {
                    Err(ParseError::syntax("ALTER ROLE does not take IN ROLE", role.span.range().start))
                }
                None => Ok(Access::AlterRole { name, options }),
            };
        }
        options.login = options.login.or((node.kind() == CREATE_USER).then_some(true));
        Ok(Access::CreateRole { name, options })
    }

    fn role_option(&mut self, node: Node<'_>, options: &mut RoleOptions) -> Result<()> {
        let refused =
            |what: &str| Err(ParseError::unsupported(format_args!("a role with {what}"), node.offset()));
        match node.kind() {
            ROLE_OPTION_INHERIT => {}
            ROLE_OPTION_PASSWORD if node.has(NULL_KW) => return refused("PASSWORD NULL"),
            ROLE_OPTION_PASSWORD | ROLE_OPTION_ENCRYPTED_PASSWORD => {
                options.password = Some(string(node.single()?)?)
            }
            ROLE_OPTION_CONNECTION_LIMIT => options.connection_limit = Some(integer(node.single()?)?),
            ROLE_OPTION_IN_ROLE | ROLE_OPTION_IN_GROUP => {
                options.member_of.extend(self.roles(node.single()?)?)
            }
            ROLE_OPTION_ROLE | ROLE_OPTION_USER | ROLE_OPTION_ADMIN => {
                return refused("members: GRANT it to them");
            }
            ROLE_OPTION_GENERIC => match words(node).as_str() {
                word @ ("login" | "nologin") => options.login = Some(word == "login"),
                word @ ("superuser" | "nosuperuser") => options.superuser = Some(word == "superuser"),
                "nocreatedb" | "nocreaterole" | "noreplication" | "nobypassrls" => {}
                word @ ("createdb" | "createrole" | "replication" | "bypassrls" | "noinherit") => {
                    return refused(&word.to_uppercase());
                }
                word => {
                    return Err(ParseError::syntax(
                        format!("unrecognized role option \"{word}\""),
                        node.offset(),
                    ));
                }
            },
            _ => return refused(&node.feature()),
        }
        Ok(())
    }

    fn roles(&mut self, list: Node<'_>) -> Result<Vec<Ident>> {
        list.nodes().map(|role| self.role(role)).collect()
    }

    /// No privilege depends on another, so `CASCADE` and `RESTRICT` change nothing.
    fn grant(&mut self, node: Node<'_>) -> Result<Access> {
        let (is_grant, mut objects, mut grantees) = (node.kind() == GRANT, None, Vec::new());
        let granted = node.required(node.child(REVOKE_COMMAND_LIST).or(node.child(ALL_PRIVILEGES)))?;
        if let Some(columns) = granted.descendants().find(|part| part.kind() == COLUMN_REF_LIST) {
            return Err(ParseError::unsupported("a privilege on columns", columns.offset()));
        }
        for part in node.nodes() {
            match part.kind() {
                REVOKE_COMMAND_LIST | ALL_PRIVILEGES | CASCADE | RESTRICT => {}
                ON_PRIVILEGE_OBJECTS_CLAUSE => objects = Some(self.grant_objects(part.single()?)?),
                ROLE_REF_LIST => grantees = self.roles(part)?,
                _ => return Err(unsupported_in(if is_grant { "GRANT" } else { "REVOKE" }, part)),
            }
        }
        let is_list = granted.kind() == REVOKE_COMMAND_LIST;
        match objects {
            Some(objects) => {
                let privileges = is_list
                    .then(|| granted.nodes().map(|privilege| words(privilege).to_uppercase()).collect());
                Ok(Access::Privileges { is_grant, privileges, objects, grantees })
            }
            None if is_list && granted.nodes().all(|role| role.has(ROLE_REF)) => {
                Ok(Access::Membership { is_grant, roles: self.idents(granted)?, members: grantees })
            }
            None => Err(ParseError::syntax("a privilege needs ON and an object", granted.offset())),
        }
    }

    fn grant_objects(&mut self, node: Node<'_>) -> Result<GrantObjects> {
        let kind = match node.kind() {
            PRIVILEGE_DEFAULT | PRIVILEGE_TABLE => GrantKind::Tables,
            PRIVILEGE_SEQUENCE => GrantKind::Sequences,
            PRIVILEGE_ALL_TABLES_IN_SCHEMA => GrantKind::AllTablesInSchemas,
            PRIVILEGE_ALL_SEQUENCES_IN_SCHEMA => GrantKind::AllSequencesInSchemas,
            PRIVILEGE_SCHEMA => GrantKind::Schemas,
            PRIVILEGE_DATABASE => GrantKind::Databases,
            _ => {
                return Err(ParseError::unsupported(
                    format_args!("changing privileges on {}", node.feature()),
                    node.offset(),
                ));
            }
        };
        Ok(GrantObjects { kind, names: self.names(node)? })
    }
}
