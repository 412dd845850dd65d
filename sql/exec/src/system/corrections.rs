//! `trandb_pending_corrections`: the [corrections](trandb_sql_catalog::definitions::Correction) that a database lacks, the objects that
//! depend on the old results, and those that the migration has left for their owners to repair.

use super::definition::{Definition, computed};
use std::cell::LazyCell;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Catalog, Correction, Object, ObjectId};
use trandb_sql_expr::functions::regex::Translator;
use trandb_sql_types::data_types::Type::{Name, Text};
use trandb_sql_types::parse::token::significant;

/// A correction, the schema and name of an object, and what is wrong with that object.
type Pending = (Option<Correction>, Option<(ObjectId, String)>, Option<String>);

/// The stemmers are listed once, without an object: dropping a table does not change them.
fn pending(catalog: &Catalog) -> BTreeSet<Pending> {
    let mut rows = BTreeSet::new();
    for correction in Correction::ALL.into_iter().filter(|correction| !catalog.has_correction(*correction)) {
        let dependents = catalog.depending_on(correction).take_while(|_| correction != Correction::Stemmers);
        let mut names: Vec<_> = dependents.map(shown_name).collect();
        names.resize(names.len().max(1), None);
        rows.extend(names.into_iter().map(|name| (Some(correction), name, None)));
    }
    let translator = LazyCell::new(|| Translator::new(catalog));
    for &id in catalog.database_access(catalog.own_database_key()).uncorrected.iter() {
        if let Some(object) = catalog.own_object(id) {
            let problems = untranslated(object, &translator).into_iter();
            rows.extend(
                problems.map(|it| (Some(Correction::RegularExpressions), shown_name(object), Some(it))),
            );
        } else if let Some(owner) = catalog.owner_of_part(id) {
            rows.extend(violation(owner, id).map(|problem| (None, owner.qualified_name(), Some(problem))));
        }
    }
    rows
}

/// The schema and name of an object. A function's name is without the types that make it unique.
fn shown_name(object: &Object) -> Option<(ObjectId, String)> {
    match object {
        Object::Function(routine) => Some((routine.schema, routine.name.clone())),
        _ => object.qualified_name(),
    }
}

/// Whether the stored query of a policy begins as the migration leaves one that denies.
fn denies(query: &str) -> bool {
    let words =
        significant(query).filter(|token| token.text != "(").map(|token| token.text.to_ascii_lowercase());
    words.take(3).eq(["select", "false", "and"])
}

/// Describes the definitions of an object that still have a pattern without a translation.
fn untranslated(object: &Object, translator: &Translator<'_>) -> Vec<String> {
    let (mut rest, mut problems) = (object.clone(), Vec::new());
    if let Object::Table(table) = &mut rest {
        for policy in std::mem::take(&mut std::sync::Arc::make_mut(table).security.policies) {
            if policy.using.iter().chain(&policy.check).any(|text| denies(text)) {
                problems
                    .push(format!("policy \"{}\" denies, because a pattern has no translation", policy.name));
            }
        }
    }
    if !translator.translates_code(object)
        || rest.definitions_mut().into_iter().any(|(_, text)| !translator.translate(text).is_complete)
    {
        problems.push("a pattern has no translation".to_owned());
    }
    problems
}

/// Describes the index or constraint with this OID, while it is not valid.
fn violation(owner: &Object, id: ObjectId) -> Option<String> {
    let (kind, name) = match owner {
        Object::Table(table) => {
            let indexes = table.indexes.iter().map(|it| (it.id, it.is_invalid, "index", &it.name));
            let checks = table.checks.iter().map(|it| (it.id, it.is_not_valid, "constraint", &it.name));
            let keys = table.foreign_keys.iter().map(|it| (it.id, it.is_not_valid, "constraint", &it.name));
            indexes
                .chain(checks)
                .chain(keys)
                .find(|part| part.0 == id && part.1)
                .map(|part| (part.2, part.3))?
        }
        Object::Type(own) => (
            "constraint",
            &own.domain()?.checks.iter().find(|check| check.id == id && check.is_not_valid)?.name,
        ),
        _ => return None,
    };
    Some(format!("{kind} \"{name}\" is violated by some row"))
}

pub(super) const TABLES: &[Definition] = &[computed! {
    12_973 PG_CATALOG.trandb_pending_corrections(_, catalog) for (correction, object, problem) in pending(catalog);
    correction: Text = correction.map(Correction::name),
    schema_name: Name = object.as_ref().map(|(schema, _)| catalog.schema_name(*schema)),
    object_name: Name = object.as_ref().map(|(_, name)| name),
    problem: Text = problem,
}];
