//! The rows of `pg_operator`.

use super::{declared_oid, derived_oid, records, result_oid, type_oid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use trandb_sql_types::data_types::Type;

/// An operator. Its fields are OIDs, and zero if absent.
#[derive(Debug, Default, Clone, Copy)]
pub struct Operator {
    pub id: u32,
    pub name: &'static str,
    pub left: u32,
    pub right: u32,
    pub result: u32,
    pub commutator: u32,
    pub negator: u32,
    pub function: u32,
}

fn parse(fields: &[&'static str]) -> Operator {
    let [id, commutator, negator, function] = [0, 5, 6, 7].map(|at| fields[at].parse().expect("is an OID"));
    let [left, right, result] = [2, 3, 4].map(|at| type_oid(fields[at]));
    Operator { id, name: fields[1], left, right, result, commutator, negator, function }
}

/// The operators on the types of extensions, and those of `pg_trgm` on text.
fn of_extensions() -> Vec<Operator> {
    let mut all = Vec::new();
    for function in crate::functions::all() {
        let name = function.name;
        let is_trigram = || {
            crate::functions::trigram::FUNCTIONS
                .iter()
                .any(|own| (own.name, own.args) == (name, function.args))
        };
        let (left, right) = match *function.args {
            _ if name.contains(char::is_alphabetic) => continue,
            [right] => (0, declared_oid(right)),
            [left, right] => (declared_oid(left), declared_oid(right)),
            _ => continue,
        };
        if function.args.iter().any(|ty| ty.extension().is_some()) || is_trigram() {
            all.push(Operator { name, left, right, result: result_oid(function), ..Operator::default() });
        }
    }
    for ty in Type::all().filter(|ty| ty.extension().is_some() && !ty.lacks_equality()) {
        let types =
            Operator { left: ty.oid(), right: ty.oid(), result: Type::Bool.oid(), ..Operator::default() };
        all.extend(["<", "<=", "=", "<>", ">=", ">"].map(|name| Operator { name, ..types }));
    }
    all
}

/// All operators, ordered by name and operands.
pub fn operators() -> &'static [Operator] {
    static ALL: LazyLock<Vec<Operator>> = LazyLock::new(|| {
        let (mut all, mut taken) = (BTreeMap::new(), BTreeSet::new());
        for mut operator in
            records(include_str!("operators.tsv")).map(|fields| parse(&fields)).chain(of_extensions())
        {
            let Operator { name, left, right, .. } = operator;
            if operator.id == 0 {
                operator.id = derived_oid(name, [left, right].into_iter(), |oid| taken.contains(&oid));
                taken.insert(operator.id);
            }
            all.entry((name, left, right)).or_insert(operator);
        }
        all.into_values().collect()
    });
    &ALL
}

/// The OID of `=` for exactly these types.
pub fn equality_operator(left: u32, right: u32) -> Option<u32> {
    let found = operators().binary_search_by_key(&("=", left, right), |own| (own.name, own.left, own.right));
    Some(operators()[found.ok()?].id)
}
