//! The roles that the source database needs and the cluster lacks. They are created without `LOGIN`, so an import admits no new user.

use super::connection::{Connection, Result, identifier, literal};
use super::settings::QUOTED_VALUE;

/// The roles that the database refers to, their members, and all roles that any of these belong to.
/// `pg_shdepend` omits the bootstrap superuser, whose OID is 10.
const NEEDED: &str = "WITH RECURSIVE members(id) AS (
        SELECT refobjid FROM pg_shdepend, pg_database d WHERE datname = current_database() AND refclassid = 'pg_authid'::regclass
            AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid)
        UNION SELECT setrole FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = current_database()
        UNION SELECT 10::oid
        UNION SELECT member FROM pg_auth_members JOIN members ON id = roleid
    ), needed(id) AS (SELECT id FROM members UNION SELECT roleid FROM pg_auth_members JOIN needed ON id = member)";

const ROLES: &str = "SELECT rolname, rolcanlogin, concat_ws(' ', CASE WHEN rolsuper THEN 'SUPERUSER' END,
        CASE WHEN NOT rolinherit THEN 'NOINHERIT' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END,
        CASE WHEN rolcreatedb THEN 'CREATEDB' END, CASE WHEN rolcreaterole THEN 'CREATEROLE' END,
        CASE WHEN rolreplication THEN 'REPLICATION' END, 'VALID UNTIL ' || quote_literal(rolvaliduntil))
    FROM pg_roles JOIN needed ON id = oid WHERE rolname !~ '^pg_' ORDER BY 1";

const MEMBERSHIPS: &str = "SELECT DISTINCT pg_get_userbyid(roleid), pg_get_userbyid(member),
        CASE WHEN admin_option THEN ' WITH ADMIN OPTION' END
    FROM pg_auth_members JOIN needed ON id = member WHERE pg_get_userbyid(member) !~ '^pg_' ORDER BY 1, 2";

const SETTINGS: &str =
    "pg_roles JOIN needed ON id = oid, unnest(rolconfig) setting, split_part(setting, '=', 1) name,
    substr(setting, length(name) + 2) value";

/// The owners of objects in the database.
const OWNERS: &str = "SELECT DISTINCT rolname, rolsuper, rolbypassrls, rolcreaterole FROM pg_shdepend JOIN pg_roles r ON r.oid = refobjid
    JOIN pg_database d ON d.oid = dbid WHERE datname = current_database() AND deptype = 'o' ORDER BY 1";

#[derive(Default)]
pub(super) struct Roles {
    pub(super) statements: Vec<String>,
    /// The new roles that can log in to PostgreSQL.
    pub(super) users: Vec<String>,
    /// Memberships in or of an existing role, which may be an unrelated one of the same name. They are left to the administrator.
    pub(super) withheld: Vec<String>,
    /// The owners whose name belongs to a more privileged role in the cluster. Their views and functions would gain its rights.
    pub(super) elevated: Vec<String>,
}

impl Roles {
    pub(super) fn missing(source: &mut Connection, cluster: &mut Connection) -> Result<Self> {
        let existing = cluster.column("SELECT rolname FROM pg_roles")?;
        let is_new = |name: &String| !existing.contains(name) && !name.starts_with("pg_");
        let mut roles = Self::default();
        for [name, can_log_in, attributes] in source.rows::<3>(&format!("{NEEDED} {ROLES}"))? {
            if is_new(&name) {
                roles.statements.push(format!("CREATE ROLE {} {attributes}", identifier(&name)));
                roles.users.extend((can_log_in == "t").then_some(name));
            }
        }

        let limits =
            "SELECT rolname, rolconnlimit FROM pg_roles JOIN needed ON id = oid WHERE rolconnlimit >= 0";
        for [role, limit] in source.rows::<2>(&format!("{NEEDED} {limits}"))? {
            if is_new(&role) {
                roles.statements.push(format!("ALTER ROLE {} CONNECTION LIMIT {limit}", identifier(&role)));
            }
        }

        for [owner, is_superuser, bypasses, creates_roles] in source.rows::<4>(OWNERS)? {
            let stronger = format!(
                "pg_roles WHERE rolname = {} AND (rolsuper OR rolbypassrls > {} OR rolcreaterole > {})",
                literal(&owner),
                literal(&bypasses),
                literal(&creates_roles)
            );
            if is_superuser != "t" && cluster.exists(&stronger)? {
                roles.elevated.push(format!("role {}", identifier(&owner)));
            }
        }

        for [role, member, option] in source.rows::<3>(&format!("{NEEDED} {MEMBERSHIPS}"))? {
            let grant = format!("GRANT {} TO {}{option}", identifier(&role), identifier(&member));
            let held = format!(
                "pg_auth_members WHERE pg_get_userbyid(roleid) = {} AND pg_get_userbyid(member) = {}",
                literal(&role),
                literal(&member)
            );
            if is_new(&member) && (is_new(&role) || role.starts_with("pg_")) {
                roles.statements.push(grant);
            } else if !cluster.exists(&held)? {
                roles.withheld.push(grant);
            }
        }

        for [role, name, value] in
            source.rows::<3>(&format!("{NEEDED} SELECT rolname, name, {QUOTED_VALUE} FROM {SETTINGS}"))?
        {
            if is_new(&role) {
                roles.statements.push(format!(
                    "ALTER ROLE {} SET {} TO {value}",
                    identifier(&role),
                    identifier(&name)
                ));
            }
        }
        Ok(roles)
    }
}
