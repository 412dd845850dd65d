//! `pg_operator`.

use super::definition::{Definition, computed};
use trandb_sql_catalog::definitions::{Catalog, PG_CATALOG};
use trandb_sql_expr::functions::built_in::{Operator, operators};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::data_types::Type::{self, Bool, Name, Oid, OneChar, Regproc};

fn is_installed(operator: &Operator, catalog: &Catalog) -> bool {
    let mut extensions =
        [operator.left, operator.right].into_iter().filter_map(|oid| Type::of_oid(oid)?.extension());
    extensions.all(|name| catalog.has_extension(name))
}

pub(super) const TABLES: &[Definition] = &[computed! {
    2617 PG_CATALOG.pg_operator(_, catalog)
    for operator in operators().iter().filter(|operator| is_installed(operator, catalog));
    oid: Oid = operator.id,
    oprname: Name = operator.name,
    oprnamespace: Oid = PG_CATALOG,
    oprowner: Oid = OWNER,
    oprkind: OneChar = if operator.left == 0 { 'l' } else { 'b' },
    oprcanmerge: Bool = false,
    oprcanhash: Bool = operator.name == "=",
    oprleft: Oid = operator.left,
    oprright: Oid = operator.right,
    oprresult: Oid = operator.result,
    oprcom: Oid = operator.commutator,
    oprnegate: Oid = operator.negator,
    oprcode: Regproc = operator.function,
    oprrest: Regproc = 0,
    oprjoin: Regproc = 0,
}];
