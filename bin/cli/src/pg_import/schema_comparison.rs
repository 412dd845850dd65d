//! Compares the catalogs of two servers. A statement of the dump may succeed with another meaning, and a later change may reach only one server.

use super::connection::{Connection, Result};
use super::migration::{NAME_PREFIX, names_import_object};
use super::tables::RELATIONS;
use crate::output::escaped;
use std::collections::{BTreeMap, BTreeSet};

/// By object and property.
type Properties = BTreeMap<(String, String), BTreeSet<String>>;

/// The two servers print an expression differently, but its string literals alike.
fn literals(expression: &str) -> String {
    format!(
        "ARRAY(SELECT DISTINCT m[1] COLLATE \"C\" FROM regexp_matches({expression}, '''((?:[^'']|'''')*)''', 'g') m ORDER BY 1)"
    )
}

/// The names of a table's columns, from an array of their numbers.
fn column_names(table: &str, numbers: &str) -> String {
    format!(
        "ARRAY(SELECT attname::text FROM unnest({numbers}) WITH ORDINALITY k (number, nth)
         LEFT JOIN pg_attribute ON attrelid = {table} AND attnum = number ORDER BY nth)"
    )
}

fn of_users(catalog: &str, namespace: &str) -> String {
    format!(
        "{catalog} o JOIN pg_namespace n ON n.oid = {namespace} WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
         AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = '{catalog}'::regclass AND objid = o.oid AND deptype IN ('e', 'i'))"
    )
}

/// Queries for the name of an object, a property, and one of its values.
fn definitions() -> Vec<String> {
    let of_relations = |catalog: &str, relation: &str| {
        format!("{catalog} o WHERE {relation} IN (SELECT c.oid FROM {RELATIONS})")
    };
    let columns = of_relations("pg_attribute", "attnum > 0 AND NOT attisdropped AND attrelid")
        + " AND (SELECT relkind IN ('r', 'p') FROM pg_class WHERE oid = attrelid)";
    vec![
        format!(
            "SELECT c.oid::regclass, 'kind, persistence and row security', (relkind, relpersistence, relrowsecurity, relforcerowsecurity)
             FROM {RELATIONS} AND relkind IN ('r', 'p', 'v', 'm', 'S')"
        ),
        format!(
            "SELECT attrelid::regclass || '.' || quote_ident(attname), 'type, NOT NULL, default, identity and generation',
                (format_type(atttypid, atttypmod), attnotnull, atthasdef, attidentity, attgenerated) FROM {columns}"
        ),
        format!(
            "SELECT attrelid::regclass || '.' || quote_ident(attname), 'collation', (SELECT collname FROM pg_collation c WHERE c.oid = attcollation)
             FROM {columns} AND attcollation <> (SELECT typcollation FROM pg_type t WHERE t.oid = atttypid)"
        ),
        format!(
            "SELECT seqrelid::regclass, 'increment, limits and cycle', (seqincrement, seqmin, seqmax, seqcycle) FROM {}",
            of_relations("pg_sequence", "seqrelid")
        ),
        format!(
            "SELECT adrelid::regclass, 'literals of defaults', {} FROM {}",
            literals("pg_get_expr(adbin, adrelid)"),
            of_relations("pg_attrdef", "adrelid")
        ),
        format!(
            "SELECT conrelid::regclass, 'constraints', (conname, contype, condeferrable, condeferred, convalidated, {}) FROM {}",
            literals("pg_get_constraintdef(o.oid)"),
            of_relations("pg_constraint", "conparentid = 0 AND conislocal AND contype IN ('c', 'f', 'p', 'u', 'x') AND conrelid")
        ),
        format!(
            "SELECT conrelid::regclass, 'foreign keys', (conname, {}, confrelid::regclass, {}, confupdtype, confdeltype, confmatchtype) FROM {}",
            column_names("conrelid", "conkey"),
            column_names("confrelid", "confkey"),
            of_relations("pg_constraint", "conparentid = 0 AND contype = 'f' AND conrelid")
        ),
        format!(
            "SELECT indexrelid::regclass, 'table, columns and uniqueness', (indrelid::regclass, {}, indnkeyatts, indisunique, indpred IS NULL) FROM {}",
            column_names("indrelid", "indkey::int2[]"),
            of_relations("pg_index", "indisvalid AND indrelid")
        ),
        format!(
            "SELECT indrelid::regclass, 'unique indexes', indexrelid::regclass FROM {}",
            of_relations("pg_index", "indisvalid AND indisunique AND indrelid")
        ),
        format!(
            "SELECT c.oid::regclass, 'partition bound', pg_get_expr(relpartbound, c.oid) FROM {RELATIONS} AND relispartition AND relkind IN ('r', 'p')"
        ),
        format!(
            "SELECT name, 'options', option_name FROM (SELECT c.oid::regclass, reloptions FROM {RELATIONS} AND relkind = 'v') v (name, options),
             unnest(options) entry, split_part(entry, '=', 1) option_name WHERE split_part(entry, '=', 2) !~* '^(f|n|of|0)'"
        ),
        format!(
            "SELECT inhparent::regclass, 'partitions and children', inhrelid::regclass FROM {}",
            of_relations("pg_inherits", "inhparent")
        ),
        format!(
            "SELECT tgrelid::regclass, 'triggers', (tgname, tgenabled, tgtype, tgfoid::regproc, tgqual IS NULL, {}, {}) FROM {}",
            column_names("tgrelid", "tgattr::int2[]"),
            literals("pg_get_triggerdef(o.oid)"),
            of_relations("pg_trigger", "NOT tgisinternal AND tgparentid = 0 AND tgrelid")
        ),
        format!(
            "SELECT polrelid::regclass, 'policies', (polname, polcmd, polpermissive, polqual IS NULL, polwithcheck IS NULL, {}) FROM {}",
            literals("concat(pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))"),
            of_relations("pg_policy", "polrelid")
        ),
        format!(
            "SELECT o.oid::regprocedure, 'kind, security and body', (prokind, prosecdef, CASE WHEN prokind <> 'a' THEN md5(prosrc) END) FROM {}",
            of_users("pg_proc", "pronamespace")
        ),
        "SELECT enumtypid::regtype, 'labels', array_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum GROUP BY enumtypid".to_owned(),
    ]
}

/// The name of a role. Superusers are alike, and the two servers have different ones.
fn role(oid: &str) -> String {
    format!(
        "coalesce((SELECT CASE WHEN rolsuper THEN 'a superuser' ELSE rolname::text END FROM pg_roles r WHERE r.oid = {oid}), 'PUBLIC')"
    )
}

fn privileges() -> Vec<String> {
    let grant = format!(
        "format('%s for %s from %s%s;', privilege_type, {}, {}, CASE WHEN is_grantable THEN ' with grant option' END)",
        role("grantee"),
        role("grantor")
    );
    let tables = format!("{RELATIONS} AND relkind IN ('r', 'p', 'v', 'm')");
    let objects = [
        ("c.oid::regclass", "relowner", "relacl", 'r', tables),
        ("c.oid::regclass", "relowner", "relacl", 's', format!("{RELATIONS} AND relkind = 'S'")),
        ("o.oid::regprocedure", "proowner", "proacl", 'f', of_users("pg_proc", "pronamespace")),
        (
            "'schema ' || quote_ident(o.nspname)",
            "o.nspowner",
            "o.nspacl",
            'n',
            "pg_namespace o WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'".to_owned(),
        ),
    ];
    let of_object = |(name, owner, acl, kind, from): (&str, &str, &str, char, String)| {
        [
            format!("SELECT {name}, 'owner', {} FROM {from}", role(owner)),
            format!(
                "SELECT name, 'privileges', {grant} FROM (SELECT {name}, coalesce({acl}, acldefault('{kind}', {owner})) FROM {from}) o (name, acl), aclexplode(acl)"
            ),
        ]
    };
    let of_columns = format!(
        "SELECT attrelid::regclass || '.' || quote_ident(attname), 'privileges', {grant}
         FROM pg_attribute, aclexplode(attacl) WHERE attnum > 0 AND NOT attisdropped AND attrelid IN (SELECT c.oid FROM {RELATIONS})"
    );
    let of_policies = format!(
        "SELECT polrelid::regclass, 'roles of policies', (polname, {}) FROM pg_policy, unnest(polroles) member
         WHERE polrelid IN (SELECT c.oid FROM {RELATIONS})",
        role("member")
    );
    // Default privileges for all schemas are attributed to the public schema, because only objects of the source are compared.
    let defaults = format!(
        "SELECT 'schema ' || quote_ident(coalesce(nspname, 'public')), 'default privileges', (nspname IS NULL, defaclobjtype, {grant})
         FROM pg_default_acl LEFT JOIN pg_namespace n ON n.oid = defaclnamespace, aclexplode(defaclacl)"
    );
    objects.into_iter().flat_map(of_object).chain([of_columns, of_policies, defaults]).collect()
}

fn read(queries: &[String], database: &mut Connection) -> Result<Properties> {
    let mut facts = Properties::new();
    for query in queries {
        for [object, property, value] in database.rows(query)? {
            if !names_import_object(&object) && !names_import_object(&value) {
                facts.entry((object, property)).or_default().insert(value);
            }
        }
    }
    Ok(facts)
}

/// One line for each property in which an object of the source differs. Further objects of the target, such as automatic indexes, do not count.
pub(super) fn differences(
    has_owners: bool,
    source: &mut Connection,
    target: &mut Connection,
) -> Result<Vec<String>> {
    let queries = [definitions(), if has_owners { privileges() } else { Vec::new() }].concat();
    let (expected, found) = (read(&queries, source)?, read(&queries, target)?);
    let objects = BTreeSet::from_iter(expected.keys().map(|(object, _)| object));
    let keys = expected.keys().chain(found.keys()).filter(|(object, _)| objects.contains(object));

    let (none, own, other) = (BTreeSet::new(), source.server.0, target.server.0);
    let difference = |key @ (object, property): &(String, String)| {
        let [expected, found] = [&expected, &found].map(|facts| facts.get(key).unwrap_or(&none));
        let [lacking, further] = [expected - found, found - expected].map(|values| match values.is_empty() {
            true => "nothing".to_owned(),
            false => Vec::from_iter(values).join(" "),
        });
        let line = format!("{object}, {property}: only {own} has {lacking}, only {other} has {further}");
        (expected != found).then(|| escaped(&line, 400))
    };
    Ok(BTreeSet::from_iter(keys).into_iter().filter_map(difference).collect())
}

/// A value that changes with PostgreSQL's schema, but not with a fence. Unlike a dump, it is quick to read.
pub(super) fn version(postgres: &mut Connection) -> Result<String> {
    let of_relations = [
        ("pg_attribute", "attrelid"),
        ("pg_attrdef", "adrelid"),
        ("pg_constraint", "conrelid"),
        ("pg_inherits", "inhrelid"),
        ("pg_policy", "polrelid"),
        ("pg_rewrite", "ev_class"),
        ("pg_sequence", "seqrelid"),
        ("pg_trigger", &format!("tgname !~ '^{NAME_PREFIX}' AND tgrelid")),
    ]
    .map(|(catalog, relation)| {
        format!("SELECT xmin::text FROM {catalog} WHERE {relation} IN (SELECT c.oid FROM {RELATIONS})")
    });
    let of_schemas =
        [("pg_proc", "pronamespace"), ("pg_type", "typnamespace")].map(|(catalog, namespace)| {
            format!(
                "SELECT o.xmin::text FROM {} AND nspname !~ '^{NAME_PREFIX}'",
                of_users(catalog, namespace)
            )
        });
    postgres.value(&format!(
        "SELECT sum(hashtextextended(part, 0)) FROM ({} UNION ALL {} UNION ALL SELECT xmin::text FROM pg_enum UNION ALL
         SELECT (c.oid, relname, relnamespace, relowner, relacl, relpersistence, relrowsecurity, relforcerowsecurity)::text FROM {RELATIONS}) parts (part)",
        of_relations.join(" UNION ALL "),
        of_schemas.join(" UNION ALL ")
    ))
}
