//! Roles and privileges.

use super::function::routine_kind;
use super::name::{integer, string, words};
use super::{Lowering, redundant, set_option, unsupported_in};
use crate::ast::{Access, Grant, GrantKind, GrantObjects, Ident, LargeObjectChange, Privilege, RoleOptions};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn access(&mut self, node: Node<'_>) -> Result<Access> {
        Ok(match node.kind() {
            GRANT | REVOKE => match node.child(ON_PRIVILEGE_OBJECTS_CLAUSE) {
                Some(on) if let Some(objects) = on.child(PRIVILEGE_LARGE_OBJECT) => {
                    large_objects(objects, LargeObjectChange::Privileges(self.grant(node)?))?
                }
                Some(on) => Access::Privileges {
                    grant: self.grant(node)?,
                    objects: self.grant_objects(on.single()?)?,
                },
                None => self.role_membership(node)?,
            },
            ALTER_LARGE_OBJECT => {
                large_objects(node, LargeObjectChange::Owner(self.role(node.expect(ROLE_REF)?)?))?
            }
            COMMENT_ON => {
                let text = node.child(LITERAL).map(string).transpose()?;
                large_objects(node.first()?, LargeObjectChange::Comment(text))?
            }
            ALTER_DEFAULT_PRIVILEGES => self.default_privileges(node)?,
            DROP_ROLE | DROP_USER | DROP_GROUP => {
                Access::DropRoles { names: self.roles(node)?, if_exists: node.has(IF_EXISTS) }
            }
            DROP_OWNED => Access::DropOwned { roles: self.roles(node)?, cascade: node.has(CASCADE) },
            REASSIGN => {
                let [roles, to] = node.exactly()?;
                Access::ReassignOwned { roles: self.roles(roles)?, to: self.role(to.single()?)? }
            }
            ALTER_ROLE | ALTER_USER | ALTER_GROUP => self.alter_role(node)?,
            _ => {
                let mut options = self.role_options(node)?;
                options.login = options.login.or((node.kind() == CREATE_USER).then_some(true));
                Access::CreateRole { name: self.role(node.first()?)?, options }
            }
        })
    }

    fn alter_role(&mut self, node: Node<'_>) -> Result<Access> {
        let (role, action) =
            (self.optional(node, ROLE_REF, Self::role)?, node.required(node.nodes().last())?);
        if matches!(action.kind(), SET_CONFIG_PARAM | RESET_CONFIG_PARAM) {
            let database = self.optional(node, IN_DATABASE, Self::inner_ident)?;
            return Ok(Access::AlterRoleSetting { role, database, change: self.setting_change(action)? });
        }

        let name = node.required(role.filter(|_| !node.has(IN_DATABASE)))?;
        if action.has(RENAME_KW) {
            return Ok(Access::RenameRole { name, to: self.role(action.single()?)? });
        }
        if node.kind() == ALTER_GROUP {
            let (is_grant, members) = (action.has(ADD_KW), self.roles(action)?);
            return Ok(Access::Membership {
                is_grant,
                roles: vec![name],
                members,
                admin_option: false,
                granted_by: None,
            });
        }
        let options = self.role_options(node)?;
        match options.member_of.first().or(options.admins.first()) {
            Some(role) => {
                Err(ParseError::syntax("ALTER ROLE does not take IN ROLE or ADMIN", role.span.range().start))
            }
            None => Ok(Access::AlterRole { name, options }),
        }
    }

    fn role_options(&mut self, statement: Node<'_>) -> Result<RoleOptions> {
        let (mut options, mut seen) = (RoleOptions::default(), Vec::new());
        for node in statement.items(ROLE_OPTION_LIST) {
            let kind = match node.kind() {
                ROLE_OPTION_ENCRYPTED_PASSWORD => ROLE_OPTION_PASSWORD,
                ROLE_OPTION_IN_GROUP => ROLE_OPTION_IN_ROLE,
                ROLE_OPTION_USER => ROLE_OPTION_ROLE,
                kind => kind,
            };
            if kind != ROLE_OPTION_GENERIC && seen.contains(&kind) {
                return Err(redundant(node));
            }
            seen.push(kind);
            match node.kind() {
                ROLE_OPTION_PASSWORD if node.has(NULL_KW) => options.clears_password = true,
                ROLE_OPTION_PASSWORD | ROLE_OPTION_ENCRYPTED_PASSWORD => {
                    options.password = Some(string(node.single()?)?)
                }
                ROLE_OPTION_VALID_UNTIL => options.valid_until = Some(string(node.single()?)?),
                ROLE_OPTION_CONNECTION_LIMIT => options.connection_limit = Some(integer(node.single()?)?),
                ROLE_OPTION_IN_ROLE | ROLE_OPTION_IN_GROUP => options.member_of.extend(self.roles(node)?),
                ROLE_OPTION_ROLE | ROLE_OPTION_USER => options.members.extend(self.roles(node)?),
                ROLE_OPTION_ADMIN => options.admins.extend(self.roles(node)?),
                ROLE_OPTION_INHERIT | ROLE_OPTION_GENERIC => role_attribute(node, &mut options)?,
                _ => {
                    return Err(ParseError::unsupported(
                        format_args!("a role with {}", node.feature()),
                        node.offset(),
                    ));
                }
            }
        }
        Ok(options)
    }

    /// Lowers all roles below a node.
    pub(super) fn roles(&mut self, node: Node<'_>) -> Result<Vec<Ident>> {
        node.descendants().filter(|part| part.kind() == ROLE_REF).map(|role| self.role(role)).collect()
    }

    fn grantor(&mut self, node: Node<'_>) -> Result<Option<Ident>> {
        self.optional(node, GRANTED_BY_CLAUSE, |this, clause| this.role(clause.single()?))
    }

    /// No membership depends on another, so `CASCADE` changes nothing.
    fn role_membership(&mut self, node: Node<'_>) -> Result<Access> {
        let Some(roles) =
            node.child(REVOKE_COMMAND_LIST).filter(|list| list.nodes().all(|role| role.has(ROLE_REF)))
        else {
            return Err(ParseError::syntax("a privilege needs ON and an object", node.first()?.offset()));
        };
        Ok(Access::Membership {
            is_grant: node.kind() == GRANT,
            roles: self.idents(roles)?,
            members: self.roles(node.expect(ROLE_REF_LIST)?)?,
            admin_option: has_option(node, "admin")?,
            granted_by: self.grantor(node)?,
        })
    }

    fn grant(&mut self, node: Node<'_>) -> Result<Grant> {
        let mut privileges = Vec::new();
        for privilege in node.items(REVOKE_COMMAND_LIST).chain(node.child(ALL_PRIVILEGES)) {
            privileges.push(Privilege {
                keyword: self.ident(privilege.required(privilege.tokens().next())?)?.name.to_uppercase(),
                columns: self.optional(privilege, COLUMN_REF_LIST, Self::idents)?.unwrap_or_default(),
            });
        }
        node.required(privileges.first())?;
        Ok(Grant {
            is_grant: node.starts_with(GRANT_KW),
            privileges,
            grantees: self.roles(node.expect(ROLE_REF_LIST)?)?,
            grant_option: has_option(node, "grant")?,
            granted_by: self.grantor(node)?,
            cascade: node.has(CASCADE),
        })
    }

    fn grant_objects(&mut self, node: Node<'_>) -> Result<GrantObjects> {
        Ok(match grant_kind(node)? {
            kind @ GrantKind::Routines(_) => {
                GrantObjects { kind, names: Vec::new(), routines: self.signatures(node)? }
            }
            kind => GrantObjects { kind, names: self.names(node)?, routines: Vec::new() },
        })
    }

    fn default_privileges(&mut self, node: Node<'_>) -> Result<Access> {
        let action = node.required(node.nodes().last())?;
        let objects = action.children().skip_while(|part| part.kind() != ON_KW).nth(1);
        let mut roles = self.optional(node, FOR_ROLES, Self::roles)?.unwrap_or_default();
        let mut schemas = self.optional(node, IN_SCHEMAS, Self::idents)?.unwrap_or_default();
        // A repair masks `FOR ROLE` after the schemas as a comma.
        let precedes_roles = |schema: Node<'_>| schema.masked_after().is_some();
        if let Some(last) = node.items(IN_SCHEMAS).position(precedes_roles) {
            roles = schemas.split_off(last + 1);
        }
        Ok(Access::DefaultPrivileges {
            roles,
            schemas,
            kind: grant_kind(action.required(objects)?)?,
            grant: self.grant(action)?,
        })
    }
}

/// The children of `list` are OIDs, apart from a role.
fn large_objects(list: Node<'_>, change: LargeObjectChange) -> Result<Access> {
    let id = |node: Node<'_>| {
        u32::try_from(integer(node)?).map_err(|_| ParseError::new("22003", "OID out of range", node.offset()))
    };
    let ids = list.nodes().filter(|node| node.kind() != ROLE_REF).map(id).collect::<Result<_>>()?;
    Ok(Access::LargeObjects { ids, change })
}

fn role_attribute(node: Node<'_>, options: &mut RoleOptions) -> Result<()> {
    let word = words(node);
    let slot = match word.strip_prefix("no").unwrap_or(&word) {
        "login" => &mut options.login,
        "superuser" => &mut options.superuser,
        "createdb" => &mut options.create_db,
        "createrole" => &mut options.create_role,
        "inherit" => &mut options.inherit,
        "replication" => &mut options.replication,
        "bypassrls" => &mut options.bypass_rls,
        _ => return Err(ParseError::syntax(format!("unrecognized role option \"{word}\""), node.offset())),
    };
    set_option(slot, !word.starts_with("no"), node)
}

/// Whether a statement has `WITH … OPTION` or `… OPTION FOR`. Any option but `name` is refused.
fn has_option(node: Node<'_>, name: &str) -> Result<bool> {
    let is_option =
        |part: &Node<'_>| part.kind() == GRANT_WITH_CLAUSE || part.has(OPTION_KW) && part.has(FOR_KW);
    match node.nodes().find(is_option) {
        None => Ok(false),
        Some(clause)
            if [format!("with {name} option"), format!("{name} option for")].contains(&words(clause)) =>
        {
            Ok(true)
        }
        Some(clause) => {
            Err(unsupported_in(if node.starts_with(GRANT_KW) { "GRANT" } else { "REVOKE" }, clause))
        }
    }
}

fn grant_kind(node: Node<'_>) -> Result<GrantKind> {
    Ok(match node.kind() {
        PRIVILEGE_DEFAULT | PRIVILEGE_TABLE | PRIVILEGE_PROPERTY_GRAPH | PRIVILEGE_TARGET_TABLES => {
            GrantKind::Tables
        }
        PRIVILEGE_SEQUENCE | PRIVILEGE_TARGET_SEQUENCES => GrantKind::Sequences,
        PRIVILEGE_FUNCTION
        | PRIVILEGE_PROCEDURE
        | PRIVILEGE_ROUTINE
        | PRIVILEGE_TARGET_FUNCTIONS
        | PRIVILEGE_TARGET_ROUTINES => GrantKind::Routines(routine_kind(node)),
        PRIVILEGE_ALL_TABLES_IN_SCHEMA => GrantKind::AllTablesInSchemas,
        PRIVILEGE_ALL_SEQUENCES_IN_SCHEMA => GrantKind::AllSequencesInSchemas,
        PRIVILEGE_ALL_FUNCTIONS_IN_SCHEMA
        | PRIVILEGE_ALL_PROCEDURES_IN_SCHEMA
        | PRIVILEGE_ALL_ROUTINES_IN_SCHEMA => GrantKind::AllRoutinesInSchemas(routine_kind(node)),
        PRIVILEGE_SCHEMA | PRIVILEGE_TARGET_SCHEMAS => GrantKind::Schemas,
        PRIVILEGE_DATABASE => GrantKind::Databases,
        PRIVILEGE_TYPE | PRIVILEGE_TARGET_TYPES => GrantKind::Types,
        PRIVILEGE_DOMAIN => GrantKind::Domains,
        PRIVILEGE_LANGUAGE => GrantKind::Languages,
        _ => {
            return Err(ParseError::unsupported(
                format_args!("changing privileges on {}", node.feature()),
                node.offset(),
            ));
        }
    })
}
