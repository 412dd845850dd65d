//! Statements about roles, privileges and row security.
//!
//! A role is an [`Ident`]. `PUBLIC`, `CURRENT_USER`, `CURRENT_ROLE` and `SESSION_USER` are unquoted identifiers in lower case.

use super::{Expr, Ident, QualifiedName, RoutineKind, SettingChange, Signature};

#[derive(Debug, Clone, PartialEq)]
pub enum Access {
    CreateRole {
        name: Ident,
        options: RoleOptions,
    },
    AlterRole {
        name: Ident,
        options: RoleOptions,
    },
    RenameRole {
        name: Ident,
        to: Ident,
    },
    /// `ALTER ROLE … SET` or `RESET`. None as the role stands for `ALL`.
    AlterRoleSetting {
        role: Option<Ident>,
        database: Option<Ident>,
        change: SettingChange,
    },
    DropRoles {
        names: Vec<Ident>,
        if_exists: bool,
    },
    /// `GRANT role TO member`, or its `REVOKE`. Also `ALTER GROUP … ADD USER` and `DROP USER`.
    Membership {
        is_grant: bool,
        roles: Vec<Ident>,
        members: Vec<Ident>,
        /// `WITH ADMIN OPTION`, or `REVOKE ADMIN OPTION FOR`.
        admin_option: bool,
        granted_by: Option<Ident>,
    },
    Privileges {
        grant: Grant,
        objects: GrantObjects,
    },
    /// A statement about the large objects with these OIDs.
    LargeObjects {
        ids: Vec<u32>,
        change: LargeObjectChange,
    },
    /// The kind is `Tables`, `Sequences`, `Routines`, `Types` or `Schemas`.
    DefaultPrivileges {
        roles: Vec<Ident>,
        schemas: Vec<Ident>,
        kind: GrantKind,
        grant: Grant,
    },
    DropOwned {
        roles: Vec<Ident>,
        cascade: bool,
    },
    ReassignOwned {
        roles: Vec<Ident>,
        to: Ident,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum LargeObjectChange {
    Owner(Ident),
    Privileges(Grant),
    Comment(Option<String>),
}

impl Access {
    /// Returns the command tag.
    pub fn command(&self) -> &'static str {
        match self {
            Self::CreateRole { .. } => "CREATE ROLE",
            Self::AlterRole { .. } | Self::RenameRole { .. } | Self::AlterRoleSetting { .. } => "ALTER ROLE",
            Self::DropRoles { .. } => "DROP ROLE",
            Self::Membership { is_grant: true, .. } => "GRANT ROLE",
            Self::Membership { .. } => "REVOKE ROLE",
            Self::Privileges { grant, .. } if grant.is_grant => "GRANT",
            Self::Privileges { .. } => "REVOKE",
            Self::LargeObjects { change, .. } => match change {
                LargeObjectChange::Owner(_) => "ALTER LARGE OBJECT",
                LargeObjectChange::Privileges(grant) if grant.is_grant => "GRANT",
                LargeObjectChange::Privileges(_) => "REVOKE",
                LargeObjectChange::Comment(_) => "COMMENT",
            },
            Self::DefaultPrivileges { .. } => "ALTER DEFAULT PRIVILEGES",
            Self::DropOwned { .. } => "DROP OWNED",
            Self::ReassignOwned { .. } => "REASSIGN OWNED",
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoleOptions {
    pub login: Option<bool>,
    pub superuser: Option<bool>,
    pub create_db: Option<bool>,
    pub create_role: Option<bool>,
    pub inherit: Option<bool>,
    pub replication: Option<bool>,
    pub bypass_rls: Option<bool>,
    pub password: Option<String>,
    /// `PASSWORD NULL`.
    pub clears_password: bool,
    pub valid_until: Option<String>,
    pub connection_limit: Option<i64>,
    /// `IN ROLE`.
    pub member_of: Vec<Ident>,
    /// `ROLE` or `USER`.
    pub members: Vec<Ident>,
    /// `ADMIN`.
    pub admins: Vec<Ident>,
}

/// A `GRANT` or `REVOKE` of privileges, without its objects.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Grant {
    pub is_grant: bool,
    pub privileges: Vec<Privilege>,
    pub grantees: Vec<Ident>,
    /// `WITH GRANT OPTION`, or `REVOKE GRANT OPTION FOR`.
    pub grant_option: bool,
    pub granted_by: Option<Ident>,
    pub cascade: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Privilege {
    /// In upper case, such as `SELECT`, `TEMP` or `ALL`. The parser does not check it.
    pub keyword: String,
    pub columns: Vec<Ident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct GrantObjects {
    pub kind: GrantKind,
    pub names: Vec<QualifiedName>,
    /// The objects of [`GrantKind::Routines`], which has no `names`.
    pub routines: Vec<Signature>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantKind {
    Tables,
    Sequences,
    Routines(RoutineKind),
    AllTablesInSchemas,
    AllSequencesInSchemas,
    AllRoutinesInSchemas(RoutineKind),
    Schemas,
    Databases,
    Types,
    Domains,
    Languages,
}

/// The clauses of `CREATE POLICY` and `ALTER POLICY`.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    pub name: Ident,
    pub table: QualifiedName,
    pub is_restrictive: bool,
    pub command: PolicyCommand,
    /// Empty without `TO`.
    pub roles: Vec<Ident>,
    pub using: Option<Expr>,
    pub check: Option<Expr>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PolicyCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}
