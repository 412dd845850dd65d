//! The built-in rows of `pg_proc`.

use super::{declared_oid, derived_oid, records, result_oid, type_oid};
use crate::functions::{Environment, Function, RowsFunction, registry};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use trandb_sql_catalog::definitions::aggregates::Support;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_catalog::definitions::routines::{Mode, Parameter};
use trandb_sql_catalog::definitions::{
    Catalog, INFORMATION_SCHEMA, OBJECT_ID_END, PG_CATALOG, Routine, Volatility,
};
use trandb_sql_types::data_types::Type;

/// Entries of the registry that implement syntax.
const UNLISTED: &str = "current_catalog current_date current_role current_time current_timestamp json_time jsonb_assign \
    localtime localtimestamp row_id similar_to user";

/// As in `functions.tsv`. PostgreSQL gives them no fixed OIDs.
const PLPGSQL_HANDLERS: [&[&str]; 3] = [
    &["0", "plpgsql_call_handler", "fvu", "language_handler"],
    &["0", "plpgsql_inline_handler", "fvu!", "void", "internal"],
    &["0", "plpgsql_validator", "fvu!", "void", "oid"],
];

/// An aggregate may name a built-in function that has no OID. Its own OID then stands in, plus one of these for the transition and the
/// final function.
const SUPPORT_OFFSETS: [u32; 2] = [4 * OBJECT_ID_END, 5 * OBJECT_ID_END];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Function,
    Window,
    /// With its letter in `pg_aggregate.aggkind`.
    Aggregate(char),
}

#[derive(Debug)]
pub struct BuiltIn {
    pub routine: Arc<Routine>,
    pub kind: Kind,
    /// It is listed only in databases that have this extension.
    pub extension: Option<&'static str>,
    /// False if it only resolves, and fails when it runs.
    pub is_supported: bool,
}

#[derive(Default)]
struct Routines {
    by_oid: BTreeMap<u32, BuiltIn>,
    by_name: BTreeMap<String, Vec<Arc<Routine>>>,
}

impl Routines {
    fn add(&mut self, mut routine: Routine, kind: Kind, is_supported: bool) {
        let overloads = self.by_name.entry(routine.name.clone()).or_default();
        let mut extension = None;
        if routine.id == 0 {
            if overloads.iter().any(|known| known.parameters == routine.parameters) {
                return;
            }
            routine.id = derived_oid(&routine.name, routine.type_ids(), |oid| self.by_oid.contains_key(&oid));
            extension = routine
                .type_ids()
                .find_map(|oid| Type::of_oid(oid)?.extension())
                .or(extension_of(&routine.name));
        }
        // `pg_type` has `citext` without its extension too, and drivers join it with these functions.
        let extension = extension.filter(|_| !routine.name.starts_with("citext"));
        let routine = Arc::new(routine);
        overloads.push(routine.clone());
        self.by_oid.insert(routine.id, BuiltIn { routine, kind, extension, is_supported });
    }
}

static ROUTINES: LazyLock<Routines> = LazyLock::new(|| {
    let mut all = Routines::default();
    for fields in records(include_str!("functions.tsv")) {
        let kind = match fields[2].chars().next() {
            Some('f') | None => Kind::Function,
            Some('w') => Kind::Window,
            Some(letter) => Kind::Aggregate(letter),
        };
        all.add(parse(&fields), kind, !fields[2].ends_with('-'));
    }

    let is_missing = |name: &str| {
        name.chars().all(|sign| sign.is_ascii_alphanumeric() || sign == '_')
            && !all.by_name.get(name).into_iter().flatten().any(|own| all.by_oid[&own.id].is_supported)
            && !UNLISTED.split(' ').any(|known| known == name)
    };
    let mut others: Vec<Routine> = registry::all().filter(|own| is_missing(own.name)).map(scalar).collect();
    others.extend(registry::all_set_returning().filter(|own| is_missing(own.name)).map(set_returning));
    others.extend(Type::all().filter(|ty| ty.extension().is_some()).flat_map(conversions));
    others.into_iter().for_each(|routine| all.add(routine, Kind::Function, true));
    PLPGSQL_HANDLERS.iter().for_each(|fields| all.add(parse(fields), Kind::Function, false));
    all
});

fn declare(name: &str, declared: Vec<Parameter>, returns: u32) -> Routine {
    let inputs = declared.iter().filter(|parameter| parameter.mode.is_input());
    Routine {
        schema: if name.starts_with("_pg_") { INFORMATION_SCHEMA } else { PG_CATALOG },
        name: name.to_owned(),
        body: name.to_owned(),
        parameters: inputs.map(|input| (input.name.clone(), input.ty)).collect(),
        declared,
        returns,
        volatility: Volatility::Stable,
        is_strict: true,
        parallel: "safe".to_owned(),
        ..Routine::default()
    }
}

fn parse(fields: &[&str]) -> Routine {
    let (flags, parameters) = (fields[2].as_bytes(), fields[4..].iter().map(|text| parse_parameter(text)));
    let parallel = ["safe", "restricted"].into_iter().find(|word| word.as_bytes()[0] == flags[2]);
    Routine {
        id: fields[0].parse().expect("is an OID"),
        volatility: match flags[1] {
            b'i' => Volatility::Immutable,
            b's' => Volatility::Stable,
            _ => Volatility::Volatile,
        },
        parallel: parallel.unwrap_or("unsafe").to_owned(),
        is_strict: flags.contains(&b'!'),
        returns_set: flags.contains(&b'*'),
        ..declare(fields[1], parameters.collect(), type_oid(fields[3]))
    }
}

fn parse_parameter(text: &str) -> Parameter {
    let mut words = text.splitn(4, ' ');
    Parameter {
        ty: words.next().map_or(0, type_oid),
        mode: match words.next() {
            Some("o") => Mode::Out,
            Some("v") => Mode::Variadic,
            _ => Mode::In,
        },
        name: words.next().unwrap_or_default().to_owned(),
        default: words.next().map(str::to_owned),
    }
}

fn parameter(name: &str, ty: Type, mode: Mode) -> Parameter {
    Parameter { name: name.to_owned(), ty: declared_oid(ty), mode, default: None }
}

fn inputs(types: &[Type]) -> Vec<Parameter> {
    types.iter().map(|ty| parameter("", *ty, Mode::In)).collect()
}

fn scalar(function: &Function) -> Routine {
    let mut parameters = inputs(function.args);
    if let Some(last) = parameters.last_mut().filter(|_| function.variadic) {
        *last = parameter("", Type::Any, Mode::Variadic);
    }
    let volatility = match function.volatility {
        Volatility::Immutable if !function.is_immutable() => Volatility::Stable,
        declared => declared,
    };
    Routine {
        volatility,
        is_strict: function.strict,
        ..declare(function.name, parameters, result_oid(function))
    }
}

fn set_returning(function: &RowsFunction) -> Routine {
    let mut parameters = inputs(function.args);
    let returns = if let [(_, ty)] = function.columns {
        *ty
    } else {
        parameters.extend(function.columns.iter().map(|(name, ty)| parameter(name, *ty, Mode::Out)));
        Type::Record
    };
    Routine { returns_set: true, ..declare(function.name, parameters, declared_oid(returns)) }
}

/// The input and output functions of an extension's type.
fn conversions(ty: Type) -> [Routine; 4] {
    let prefix = ty.catalog_name() + if ty == Type::Citext { "" } else { "_" };
    [
        ("in", Type::Cstring, ty),
        ("out", ty, Type::Cstring),
        ("recv", Type::Internal, ty),
        ("send", ty, Type::Bytea),
    ]
    .map(|(suffix, from, to)| declare(&format!("{prefix}{suffix}"), inputs(&[from]), to.oid()))
}

/// All of them, by OID.
pub fn all() -> &'static BTreeMap<u32, BuiltIn> {
    &ROUTINES.by_oid
}

pub fn routine(oid: u32) -> Option<&'static Arc<Routine>> {
    all().get(&oid).map(|found| &found.routine)
}

pub fn routines_named(name: &str) -> &'static [Arc<Routine>] {
    ROUTINES.by_name.get(name).map_or(&[], Vec::as_slice)
}

/// The routines of the session that [`all`] lacks, without those of extensions that are not installed.
pub fn natives(environment: &Environment) -> impl Iterator<Item = &'static Arc<Routine>> {
    environment.calls.natives.iter().filter(|native| {
        routines_named(&native.name).is_empty()
            && extension_of(&native.name).is_none_or(|name| environment.catalog.has_extension(name))
    })
}

/// The built-in routine, or the routine of the current database, with this OID.
pub fn any_routine(oid: u32, environment: &Environment) -> Option<&Arc<Routine>> {
    let own = environment.catalog.routine(oid).filter(|_| !environment.catalog.is_foreign(oid));
    own.or_else(|| routine(oid)).or_else(|| environment.calls.natives.iter().find(|native| native.id == oid))
}

/// The OID of a function such as `int4in` or `uuid_in`, or zero.
pub fn support_function(prefix: &str, suffix: &str) -> u32 {
    let find = |separator: &str| routines_named(&[prefix, separator, suffix].concat()).first();
    find("_").or_else(|| find("")).map_or(0, |routine| routine.id)
}

/// The OID of the transition or final function of a user-defined aggregate.
pub fn support_oid(aggregate: &Routine, is_final: bool) -> Option<u32> {
    let definition = aggregate.aggregate.as_ref()?;
    let name = match if is_final { definition.finish.as_ref()? } else { &definition.transition } {
        Support::Routine(id) => return Some(*id),
        Support::BuiltIn(name) => name,
    };
    let count = 1 + if is_final { 0 } else { aggregate.parameters.len() };
    let overloads = routines_named(name).iter().filter(|routine| routine.parameters.len() == count);
    let best = overloads.min_by_key(|routine| routine.parameters[0].1 != definition.state);
    Some(best.map_or(aggregate.id | SUPPORT_OFFSETS[usize::from(is_final)], |routine| routine.id))
}

/// The name behind a result of [`support_oid`] that is no routine.
pub fn support_name(oid: u32, catalog: &Catalog) -> Option<&str> {
    let id = catalog.own_object(oid % OBJECT_ID_END)?.id();
    let definition = catalog.routine(id)?.aggregate.as_ref()?;
    let position = SUPPORT_OFFSETS.iter().position(|offset| id | offset == oid)?;
    match [Some(&definition.transition), definition.finish.as_ref()][position]? {
        Support::BuiltIn(name) => Some(name),
        Support::Routine(_) => None,
    }
}
