//! Converts between object names and OIDs, for `'orders'::regclass` and the other OID alias types.

mod signatures;

use super::Environment;
use super::text::quote_name;
use trandb_sql_catalog::definitions::{
    Catalog, Index, Name, Object, ObjectId, PG_CATALOG, TEMPORARY, Table, TypeKind,
};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::truncated;
use trandb_sql_types::value::text_search;

/// Splits a qualified name as the parser would, folding unquoted parts to lower case.
///
/// # Errors
/// `42602` for an invalid name.
pub fn parse_name(text: &str) -> Result<Name> {
    let (mut qualifiers, name) = name_parts(text)?;
    Ok(Name { schema: qualifiers.pop(), name })
}

/// The same for the name of an object, which may begin with the current database.
///
/// # Errors
/// Also `0A000` for another database.
pub fn qualified_name(text: &str, catalog: &Catalog) -> Result<Name> {
    let (qualifiers, name) = name_parts(text)?;
    catalog.name_of_parts(&qualifiers.iter().map(String::as_str).collect::<Vec<_>>(), &name)
}

/// Returns the qualifiers and the last part of a name.
fn name_parts(text: &str) -> Result<(Vec<String>, String)> {
    let mut parts = vec![String::new()];
    let mut characters = text.trim().chars().peekable();
    let mut is_quoted = false;
    while let Some(character) = characters.next() {
        let last = parts.last_mut().unwrap_or_else(|| unreachable!("there is always a part"));
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => last.push('"'),
            '"' => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(String::new()),
            other if is_quoted => last.push(other),
            other => last.extend(other.to_lowercase()),
        }
    }
    let invalid = || SqlError::new("42602", format!("invalid name syntax: \"{text}\""));
    let name = parts.pop().filter(|name| !name.is_empty() && !is_quoted).ok_or_else(invalid)?;
    Ok((parts, name))
}

/// Checks the privilege to look a name up.
type Authorize<'a> = &'a dyn Fn(&Name) -> Result<()>;

/// The OID of the object that a text gives by name or by number.
///
/// # Errors
/// Also `42501` without `USAGE` on the schema that it names.
pub fn number_of(text: &str, ty: Type, environment: Option<&Environment>) -> Result<i64> {
    let authorize = |name: &Name| {
        environment
            .map_or(Ok(()), |environment| environment.authority.require_schema(name, &environment.catalog))
    };
    look_up(text, ty, environment, &authorize)
}

/// The same for a literal of a stored definition, which its author was allowed to resolve.
pub fn stored_number_of(text: &str, ty: Type, environment: &Environment) -> Result<i64> {
    look_up(text, ty, Some(environment), &|_| Ok(()))
}

fn look_up(text: &str, ty: Type, environment: Option<&Environment>, authorize: Authorize<'_>) -> Result<i64> {
    if let Ok(number) = text.trim().parse::<u32>() {
        return Ok(number.into());
    }
    if text == "-" {
        return Ok(0);
    }
    match ty {
        Type::Regconfig => return text_search::configuration_oid(text).map(i64::from),
        Type::Regdictionary => return text_search::dictionary_oid(text).map(i64::from),
        _ => {}
    }
    let environment =
        environment.ok_or_else(|| SqlError::internal("a name was looked up without a catalog"))?;
    let catalog = &environment.catalog;
    let missing =
        |what: &str| SqlError::new(state::UNDEFINED_OBJECT, format!("{what} \"{text}\" does not exist"));
    let usable_name = || qualified_name(text, catalog).and_then(|name| authorize(&name).map(|()| name));
    match ty {
        Type::Regclass => {
            let mut name = usable_name()?;
            if truncated(&name.name) != name.name && !catalog.long_names().contains(&*name.name) {
                name.name = truncated(&name.name).to_owned();
            }
            let index = || {
                let schemas = catalog.schemas_of(&name, &environment.path);
                schemas.into_iter().find_map(|schema| other_class(schema, &name.name, catalog))
            };
            match catalog.find_relation(&name, &environment.path)? {
                Some(relation) => Ok(relation.id().into()),
                None => index().map(i64::from).ok_or_else(|| SqlError::missing_relation(text)),
            }
        }
        Type::Regtype => {
            type_number(text, environment, authorize)?.map(i64::from).ok_or_else(|| missing("type"))
        }
        Type::Regcollation => {
            Ok(catalog.collation_named(&qualified_name(text, catalog)?, &environment.path)?.id.into())
        }
        Type::Regnamespace => {
            let (qualifiers, name) = name_parts(text)?;
            if !qualifiers.is_empty() {
                return Err(SqlError::new("42602", "invalid name syntax"));
            }
            catalog.schema(&name).map(i64::from).ok_or_else(|| missing("schema"))
        }
        Type::Regrole => super::access::role_id(&parse_name(text)?.name, environment).map(i64::from),
        Type::Regproc | Type::Regprocedure => signatures::find_routine(text, ty, environment, authorize),
        Type::Regoper | Type::Regoperator => signatures::find_operator(text, ty, environment, authorize),
        _ => Err(missing("object")),
    }
}

/// Finds a type by a text such as `varchar(3)[]`.
fn type_number(text: &str, environment: &Environment, authorize: Authorize<'_>) -> Result<Option<u32>> {
    let (catalog, path) = (&environment.catalog, &environment.path);
    let Ok(written) = trandb_sql_types::parse::type_name(text) else {
        let Ok(name) = qualified_name(text, catalog) else { return Ok(None) };
        return authorize(&name).map(|()| catalog.type_oid_named(&name, path));
    };
    let qualified = catalog.object_name(&written.name)?;
    authorize(&qualified)?;

    let name = match (written.keyword(), &written.modifiers[..]) {
        (Some("float"), [..=24]) => "real",
        (Some("float"), _) => "float8",
        (None, _) if written.name.name() == "char" => "\"char\"",
        (Some("dec"), _) => "numeric",
        _ => written.name.name(),
    };
    let transient = || {
        let ty = catalog.transient_type(&qualified, path)?;
        Some(if written.is_array { ty.array()? } else { ty }.oid())
    };
    let name = if written.is_array { format!("{name}[]") } else { name.to_owned() };
    Ok(catalog.type_oid_named(&Name { name, schema: qualified.schema.clone() }, path).or_else(transient))
}

/// Finds an index or a composite type, which `pg_class` lists beside the relations.
fn other_class(schema: ObjectId, name: &str, catalog: &Catalog) -> Option<ObjectId> {
    match catalog.named(schema, name) {
        Some(Object::Type(own)) if let TypeKind::Composite { relation, .. } = own.kind => Some(relation),
        _ => catalog.index_named(schema, name).map(|(_, index)| index.id),
    }
}

/// The name of the object with this OID, qualified if its schema is not on the search path.
pub fn name_of(number: i64, ty: Type, environment: Option<&Environment>) -> String {
    name_in_path(number, ty, environment, environment.map_or(&[][..], |environment| &environment.path[..]))
}

/// The same for another search path.
pub(super) fn name_in_path(
    number: i64,
    ty: Type,
    environment: Option<&Environment>,
    path: &[String],
) -> String {
    let plain = || if number == 0 { "-".to_owned() } else { number.to_string() };
    match ty {
        Type::Regconfig => return text_search::configuration_name(number as u32).unwrap_or_else(plain),
        Type::Regdictionary => return text_search::dictionary_name(number as u32).unwrap_or_else(plain),
        _ => {}
    }
    let (Some(environment), Ok(id)) = (environment, u32::try_from(number)) else { return plain() };
    let catalog = &environment.catalog;
    match ty {
        _ if ty != Type::Regrole && catalog.is_foreign(id) => plain(),
        Type::Regclass => relation_name(id, catalog, path).unwrap_or_else(plain),
        Type::Regtype => catalog
            .declared_type(id)
            .map_or_else(plain, |(ty, modifier)| type_name(ty, modifier, catalog, path)),

        Type::Regcollation => super::collation::collation_name(id, catalog, path).unwrap_or_else(plain),
        Type::Regnamespace => match catalog.schema_name(id) {
            name if name.is_empty() => plain(),
            name => quote_name(&name),
        },
        Type::Regrole => {
            environment.directory().entry(id).map_or_else(plain, |entry| quote_name(&entry.role.name))
        }
        Type::Regproc | Type::Regprocedure => {
            signatures::routine_name(id, ty, environment, path).unwrap_or_else(plain)
        }
        Type::Regoper | Type::Regoperator => {
            signatures::operator_name(id, ty, environment, path).unwrap_or_else(plain)
        }
        _ => plain(),
    }
}

/// A name in a schema, qualified as the search path `path` requires.
pub fn name_in(schema: ObjectId, name: &str, catalog: &Catalog, path: &[String]) -> String {
    let is_implicit = matches!(schema, PG_CATALOG | TEMPORARY);
    let schema = catalog.schema_name(schema);
    let is_seen = is_implicit || path.contains(&schema);
    if is_seen { quote_name(name) } else { format!("{}.{}", quote_name(&schema), quote_name(name)) }
}

pub(super) fn find_index(id: ObjectId, catalog: &Catalog) -> Option<(&Table, &Index)> {
    let table = catalog.owner_of_part(id)?.as_table()?;
    Some((&**table, table.all_indexes().find(|index| index.id == id)?))
}

/// The name of a table, a view, a sequence or an index.
pub fn relation_name(id: ObjectId, catalog: &Catalog, path: &[String]) -> Option<String> {
    let of_index = || find_index(id, catalog).map(|(table, index)| (table.schema, index.name.clone()));
    let of_system = || {
        let table = catalog.system_table(id)?;
        Some((table.schema, table.name.to_owned()))
    };
    let named = match catalog.object(id) {
        Some(object) if matches!(object, Object::Access(_)) || catalog.is_foreign(id) => None,
        Some(object) => object.qualified_name(),
        None => of_system().or_else(of_index),
    };
    let of_type = || {
        let own = catalog
            .user_type(catalog.owner_of_part(id)?.id())
            .filter(|own| matches!(own.kind, TypeKind::Composite { relation, .. } if relation == id))?;
        Some((own.schema, own.name.clone()))
    };
    let (schema, name) = named.or_else(of_type)?;
    // The relations of an extension come last in a lookup.
    if schema == PG_CATALOG
        && catalog
            .relation(&Name { schema: None, name: name.clone() }, path)
            .is_ok_and(|found| found.id() != id)
    {
        return Some(format!("pg_catalog.{name}"));
    }
    let searched = catalog.schemas_of(&Name { schema: None, name: name.clone() }, path);
    let is_hidden = searched
        .into_iter()
        .take_while(|earlier| *earlier != schema)
        .any(|earlier| catalog.named(earlier, &name).is_some());
    Some(name_in(schema, &name, catalog, if is_hidden { &[] } else { path }))
}

/// The name of a type, as a statement can write it.
pub fn type_name(ty: Type, modifier: Modifier, catalog: &Catalog, path: &[String]) -> String {
    let domain = modifier.domain().and_then(|oid| catalog.user_type(oid));
    let element = if let Type::Array(element) = ty { *element } else { ty };
    let identity = element.identity();
    let (id, schema, name) = match (domain, &identity) {
        (Some(own), _) => (own.id, own.schema, &*own.name),
        (_, Some(own)) if own.schema != PG_CATALOG => (own.id, own.schema, &*own.name),
        _ if element == Type::Citext => (element.oid(), catalog.extension_schema("citext"), "citext"),
        _ if element.can_be_hidden() => return hideable_type_name(ty, modifier, catalog, path),
        _ => return modifier.describe(ty),
    };
    let is_found = catalog.type_oid_named(&Name { schema: None, name: name.to_owned() }, path) == Some(id);
    name_in(schema, name, catalog, if is_found { path } else { &[] })
        + if modifier.type_oid(ty) == id { "" } else { "[]" }
}

/// If a type of the user hides it even in its own schema, a built-in type is reached through `pg_catalog`.
fn hideable_type_name(ty: Type, modifier: Modifier, catalog: &Catalog, path: &[String]) -> String {
    let (schema, name) = (catalog.schema_name(catalog.type_schema(ty)), modifier.describe(ty));
    let is_found = |schema| {
        let name = Name { schema, name: ty.to_string() };
        catalog.type_named(&name, path).or_else(|| catalog.transient_type(&name, path)) == Some(ty)
    };
    if (schema == "pg_catalog" || path.contains(&schema)) && is_found(None) {
        name
    } else {
        format!("{}.{name}", quote_name(if is_found(Some(schema.clone())) { &schema } else { "pg_catalog" }))
    }
}

/// An argument as an OID, unless it names an object of another database.
pub(super) fn own_id(number: i64, catalog: &Catalog) -> Option<ObjectId> {
    u32::try_from(number).ok().filter(|id| !catalog.is_foreign(*id))
}

/// The object with this OID, if it can appear in `FROM`.
pub(super) fn object(number: i64, environment: &Environment) -> Option<&Object> {
    environment.catalog.object(own_id(number, &environment.catalog)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qualified_names_are_split() {
        for (text, schema, name) in [
            ("Orders", None, "orders"),
            ("\"A.b\".\"c\"\"d\"", Some("A.b"), "c\"d"),
            ("public.t", Some("public"), "t"),
        ] {
            assert_eq!(
                parse_name(text),
                Ok(Name { schema: schema.map(str::to_owned), name: name.to_owned() })
            );
        }
        assert!(parse_name("\"a").is_err());
        assert!(parse_name("").is_err());
    }
}
