//! Resolves the objects and privileges that a `GRANT` or `REVOKE` names.

use super::INVALID_GRANT_OPERATION;
use trandb_sql_catalog::definitions::{AclKind, Catalog, FIRST_ID, Object, ObjectId, Routine, TypeKind};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::{Binder, dotted};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Grant, GrantKind, GrantObjects, QualifiedName, RoutineKind};

pub(super) fn kind_of(kind: GrantKind) -> AclKind {
    match kind {
        GrantKind::Tables | GrantKind::AllTablesInSchemas => AclKind::Relation,
        GrantKind::Sequences | GrantKind::AllSequencesInSchemas => AclKind::Sequence,
        GrantKind::Routines(_) | GrantKind::AllRoutinesInSchemas(_) => AclKind::Function,
        GrantKind::Types | GrantKind::Domains | GrantKind::Languages => AclKind::Type,
        GrantKind::Schemas => AclKind::Schema,
        GrantKind::Databases => AclKind::Database,
    }
}

pub(super) fn refuse_invalid(privileges: Privileges, kind: &str) -> Result<()> {
    privileges.keywords().next().map_or(Ok(()), |name| {
        Err(SqlError::new(INVALID_GRANT_OPERATION, format!("invalid privilege type {name} for {kind}")))
    })
}

/// The privileges that a statement lists.
#[derive(Debug, Default)]
pub struct Requested<'a> {
    pub whole: Privileges,
    pub columns: Vec<(&'a str, Privileges)>,
    /// It says `ALL`.
    pub is_all: bool,
}

fn privilege_named(keyword: &str) -> Result<Privileges> {
    let message = || format!("unrecognized privilege type \"{}\"", keyword.to_lowercase());
    Privileges::named(keyword).ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, message()))
}

impl<'a> Requested<'a> {
    /// For an object of the kind `actual`. `ON TABLE` may name a sequence, and then lists privileges that do not apply.
    pub fn of(grant: &'a Grant, written: GrantKind, actual: AclKind) -> Result<Self> {
        let mut requested = Self::default();
        for privilege in &grant.privileges {
            let named = match privilege.keyword.as_str() {
                "ALL" if privilege.columns.is_empty() => actual.privileges(),
                "ALL" => Privileges::OF_COLUMN,
                keyword => privilege_named(keyword)?,
            };
            requested.is_all |= privilege.keyword == "ALL";
            if privilege.columns.is_empty() {
                refuse_invalid(named - actual.privileges() - kind_of(written).privileges(), actual.name())?;
                requested.whole |= named;
            } else if actual == AclKind::Relation {
                refuse_invalid(named - Privileges::OF_COLUMN, "column")?;
                requested.columns.extend(privilege.columns.iter().map(|column| (&*column.name, named)));
            } else {
                return Err(SqlError::new(
                    INVALID_GRANT_OPERATION,
                    "column privileges are only valid for relations",
                ));
            }
        }
        Ok(requested)
    }
}

pub(super) fn schema_named(name: &str, catalog: &Catalog) -> Result<ObjectId> {
    catalog
        .schema(name)
        .ok_or_else(|| SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")))
}

fn is_of_kind(routine: &Routine, kind: RoutineKind) -> bool {
    kind == RoutineKind::Routine || routine.is_procedure == (kind == RoutineKind::Procedure)
}

fn wrong_kind(name: &QualifiedName, kind: &str) -> SqlError {
    SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not a {kind}", name.name()))
}

fn type_named(written: &QualifiedName, kind: GrantKind, environment: &Environment) -> Result<ObjectId> {
    let (name, Environment { catalog, path, .. }) = (environment.catalog.object_name(written)?, environment);
    let found =
        catalog.schemas_of(&name, path).into_iter().find_map(|schema| catalog.named(schema, &name.name));
    match (found, catalog.type_named(&name, path)) {
        (Some(Object::Type(ty)), _) if kind == GrantKind::Types || matches!(ty.kind, TypeKind::Domain(_)) => {
            Ok(ty.id)
        }
        (_, None) => Err(SqlError::new(state::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist"))),
        (_, Some(Type::Array(_))) => {
            Err(SqlError::new(INVALID_GRANT_OPERATION, "cannot set privileges of array types"))
        }
        _ if kind == GrantKind::Domains => Err(wrong_kind(written, "domain")),
        _ => Err(SqlError::unsupported("a privilege on a built-in type or a row type")),
    }
}

fn named(name: &QualifiedName, kind: GrantKind, environment: &Environment) -> Result<Vec<ObjectId>> {
    let Environment { catalog, path, .. } = environment;
    Ok(vec![match kind {
        GrantKind::Tables | GrantKind::Sequences => {
            match catalog.relation_or_graph(&environment.catalog.object_name(name)?, path)?.id() {
                id if kind == GrantKind::Sequences && catalog.sequence(id).is_none() => {
                    return Err(wrong_kind(name, "sequence"));
                }
                id if id < FIRST_ID => return Err(SqlError::unsupported("a privilege on a system catalog")),
                id => id,
            }
        }
        GrantKind::Schemas => match schema_named(&dotted(name), catalog)? {
            id if id < FIRST_ID && name.name() != "public" => {
                return Err(SqlError::unsupported("a privilege on a system schema"));
            }
            id => id,
        },
        GrantKind::Databases => catalog.find_database(&dotted(name))?,
        GrantKind::Types | GrantKind::Domains => type_named(name, kind, environment)?,
        GrantKind::Languages => return Err(SqlError::unsupported("a privilege on a language")),
        _ => {
            let schema = schema_named(&dotted(name), catalog)?;
            let is_meant = |object: &&Object| match (object, kind) {
                (Object::Function(routine), GrantKind::AllRoutinesInSchemas(kind)) => {
                    is_of_kind(routine, kind)
                }
                _ => AclKind::of(object) == Some(kind_of(kind)),
            };
            return Ok(catalog.in_schema(schema).filter(is_meant).map(Object::id).collect());
        }
    }])
}

/// The OID and the kind of each object.
pub fn targets(
    grant: &Grant,
    objects: &GrantObjects,
    environment: &Environment,
) -> Result<Vec<(ObjectId, AclKind)>> {
    // A schema may have no objects to check the privileges against.
    for privilege in grant.privileges.iter().filter(|privilege| privilege.keyword != "ALL") {
        privilege_named(&privilege.keyword)?;
    }
    if objects.kind == GrantKind::Sequences {
        Requested::of(grant, objects.kind, AclKind::Sequence)?;
    }
    // All roles may use the system schemas and the languages, and that cannot be revoked.
    let is_plain_usage = grant.is_grant
        && !grant.grant_option
        && grant.privileges.iter().all(|privilege| privilege.keyword == "USAGE");
    let is_universal = |name: &QualifiedName| {
        matches!(
            (objects.kind, name.name()),
            (GrantKind::Schemas, "pg_catalog" | "information_schema")
                | (GrantKind::Languages, "sql" | "plpgsql")
        )
    };
    let mut ids = Vec::new();
    for name in objects.names.iter().filter(|name| !is_plain_usage || !is_universal(name)) {
        ids.extend(named(name, objects.kind, environment)?);
    }
    if let GrantKind::Routines(kind) = objects.kind {
        let binder = Binder::new(environment, Vec::new());
        for signature in &objects.routines {
            let routine = binder.find_routine(signature)?;
            if !is_of_kind(routine, kind) {
                return Err(wrong_kind(&signature.name, &kind.keyword().to_lowercase()));
            }
            ids.push(routine.id);
        }
    }

    let kind = |id| {
        if environment.catalog.sequence(id).is_some() { AclKind::Sequence } else { kind_of(objects.kind) }
    };
    Ok(ids.into_iter().map(|id| (id, kind(id))).collect())
}
