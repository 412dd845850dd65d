//! `pg_statistic_ext`, `pg_statistic_ext_data`, `pg_stats_ext` and `pg_stats_ext_exprs`.

use super::definition::{Cell, Definition, computed};
use super::pg::TEXTS;
use super::rows::vector;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    ColumnStatistics, ExtendedStatistics, KeySet, StatisticsObject, Table, key_positions,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type::{
    self, AnyArray, Bool, Dependencies, Float4, Float8, Int2Vector, Int4, McvList, Name, Ndistinct, NodeTree,
    Oid, OneChar, Text,
};
use trandb_sql_types::value::{Array, Value, to_text};

const LETTERS: Type = Type::Array(&OneChar);
const NAMES: Type = Type::Array(&Name);
const FLAGS: Type = Type::Array(&Bool);
const REALS: Type = Type::Array(&Float4);
const DOUBLES: Type = Type::Array(&Float8);

/// The data contains values, so only a table's owner sees it, and only without row-level security.
fn readable(
    environment: &Environment,
) -> impl Iterator<Item = (&Table, &StatisticsObject, Option<&ExtendedStatistics>)> {
    let (catalog, rights) = (&environment.catalog, environment.rights());
    let owned = catalog.statistics_objects().filter(move |(table, object)| {
        rights.owns(table.id, catalog) && rights.sees_values(table, &object.columns, catalog)
    });
    owned.map(|(table, object)| {
        let mut all = table.statistics.iter().flat_map(|statistics| &statistics.extended);
        (table, object, all.find(|data| data.object == object.id))
    })
}

fn collected(
    environment: &Environment,
) -> impl Iterator<Item = (&Table, &StatisticsObject, &ExtendedStatistics)> {
    readable(environment).filter_map(|(table, object, data)| Some((table, object, data?)))
}

fn expressions(
    environment: &Environment,
) -> impl Iterator<Item = (&Table, &StatisticsObject, &String, Option<&ColumnStatistics>)> {
    readable(environment).flat_map(|(table, object, data)| {
        let all = object.expressions.iter().enumerate();
        all.map(move |(at, text)| (table, object, text, data.and_then(|data| data.expressions.get(at))))
    })
}

fn kinds(object: &StatisticsObject) -> Vec<char> {
    object.kinds.iter().map(|kind| kind.letter()).chain(object.expressions.first().map(|_| 'e')).collect()
}

/// Columns have their numbers, and expressions count down from -1.
fn key_numbers(object: &StatisticsObject, keys: KeySet) -> String {
    let number = |at: usize| {
        object.columns.get(at).map_or_else(|| format!("-{}", at + 1 - object.columns.len()), u32::to_string)
    };
    key_positions(keys).map(number).collect::<Vec<_>>().join(", ")
}

fn in_braces(members: impl Iterator<Item = String>) -> Option<String> {
    let members: Vec<String> = members.collect();
    (!members.is_empty()).then(|| format!("{{{}}}", members.join(", ")))
}

fn distinct(object: &StatisticsObject, data: &ExtendedStatistics) -> Option<String> {
    in_braces(
        data.distinct.iter().map(|(keys, count)| format!("\"{}\": {count}", key_numbers(object, *keys))),
    )
}

fn dependencies(object: &StatisticsObject, data: &ExtendedStatistics) -> Option<String> {
    in_braces(data.dependencies.iter().map(|known| {
        format!(
            "\"{} => {}\": {:.6}",
            key_numbers(object, known.from),
            key_numbers(object, 1 << known.to),
            known.degree
        )
    }))
}

/// An array with a row for each common combination.
fn combinations(data: &ExtendedStatistics, element: fn(&Option<String>) -> Value) -> Value {
    let Some(first) = data.common.first() else { return Value::Null };
    let elements = data.common.iter().flat_map(|combination| &combination.values).map(element).collect();
    Value::Array(Arc::new(Array {
        dimensions: vec![(data.common.len(), 1), (first.values.len(), 1)],
        elements,
    }))
}

fn array_text(array: &Value) -> Option<String> {
    (!array.is_null()).then(|| to_text(array, TEXTS))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        3381 PG_CATALOG.pg_statistic_ext(environment, catalog)
        for (table, object) in catalog.statistics_objects();
        oid: Oid = object.id,
        stxrelid: Oid = table.id,
        stxname: Name = object.name,
        stxnamespace: Oid = object.schema,
        stxowner: Oid = environment.rights().directory.current_id(object.owner),
        stxstattarget: Int4 = object.target.map_or(-1, i64::from),
        stxkeys: Int2Vector = vector(object.columns.iter().copied().map(i64::from)),
        stxkind: LETTERS = kinds(object),
        stxexprs: NodeTree = (!object.expressions.is_empty()).then(|| object.expressions.join(", ")),
    },
    computed! {
        3429 PG_CATALOG.pg_statistic_ext_data(environment, _)
        for (_, object, data) in collected(environment);
        stxoid: Oid = object.id,
        stxdinherit: Bool = false,
        stxdndistinct: Ndistinct = distinct(object, data),
        stxddependencies: Dependencies = dependencies(object, data),
        stxdmcv: McvList = array_text(&combinations(data, Cell::cell)),
        stxdexpr: TEXTS,
    },
    computed! {
        14_058 PG_CATALOG.pg_stats_ext(environment, catalog)
        for (table, object, data) in collected(environment);
        schemaname: Name = catalog.schema_name(table.schema),
        tablename: Name = table.name,
        statistics_schemaname: Name = catalog.schema_name(object.schema),
        statistics_name: Name = object.name,
        statistics_owner: Name = environment.rights().directory.name(object.owner),
        attnames: NAMES = Vec::from_iter(object.columns.iter().filter_map(|id| Some(&table.column(*id)?.name))),
        exprs: TEXTS = Vec::from_iter(object.expressions.iter().map(|text| environment.shown_expression(text, Some(table), false))),
        kinds: LETTERS = kinds(object),
        inherited: Bool = false,
        n_distinct: Ndistinct = distinct(object, data),
        dependencies: Dependencies = dependencies(object, data),
        most_common_vals: TEXTS = combinations(data, Cell::cell),
        most_common_val_nulls: FLAGS = combinations(data, |text| Value::Bool(text.is_none())),
        most_common_freqs: DOUBLES = Vec::from_iter(data.common.iter().map(|common| common.frequency)),
        most_common_base_freqs: DOUBLES = Vec::from_iter(data.common.iter().map(|common| common.base_frequency)),
    },
    computed! {
        14_063 PG_CATALOG.pg_stats_ext_exprs(environment, catalog)
        for (table, object, text, data) in expressions(environment);
        schemaname: Name = catalog.schema_name(table.schema),
        tablename: Name = table.name,
        statistics_schemaname: Name = catalog.schema_name(object.schema),
        statistics_name: Name = object.name,
        statistics_owner: Name = environment.rights().directory.name(object.owner),
        expr: Text = environment.shown_expression(text, Some(table), false),
        inherited: Bool = data.map(|_| false),
        null_frac: Float4 = data.map(|data| data.nulls),
        avg_width: Int4 = data.map(|data| data.width),
        n_distinct: Float4 = data.zip(table.statistics.as_ref()).map(|(data, all)| data.shown_distinct(all.rows)),
        most_common_vals: AnyArray = array_text(&data.map(|data| Vec::from_iter(data.common.iter().map(|(text, _)| text))).cell()),
        most_common_freqs: REALS = data.map(|data| Vec::from_iter(data.common.iter().map(|(_, share)| *share))),
        histogram_bounds: AnyArray = array_text(&data.map(|data| &data.bounds).cell()),
        correlation: Float4,
        most_common_elems: AnyArray,
        most_common_elem_freqs: REALS,
        elem_count_histogram: REALS,
    },
];
