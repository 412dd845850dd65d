//! `CREATE DATABASE … TEMPLATE` with values of type `oid`.

use crate::harness::{now, shared, shown};
use std::sync::Arc;
use trandb_sql::session::Session;

#[test]
fn a_copy_is_refused_if_an_oid_would_name_an_object_of_the_template() {
    let shared = Arc::new(shared(64 << 20));
    let [mut admin, mut template] = [1, 2].map(|id| Session::new(shared.clone(), "trandb", id));
    assert_eq!(shown(&mut admin, "CREATE DATABASE shop"), "");
    now(template.enter("shop")).expect("exists");
    assert_eq!(shown(&mut template, "CREATE TABLE audit (one oid, many oid[])"), "");

    let refused = "ERROR:  0A000\n";
    let rows = [
        ("('pg_class'::regclass, '{42}')", ""),
        ("('audit'::regclass, NULL)", refused),
        ("(NULL, ARRAY[1, 'audit'::regtype::oid])", refused),
        // A large object keeps its OID.
        ("(lo_create('audit'::regclass), NULL)", ""),
    ];
    for (number, (row, expected)) in rows.into_iter().enumerate() {
        assert_eq!(shown(&mut template, "DELETE FROM audit"), "");
        assert_eq!(shown(&mut template, &format!("INSERT INTO audit VALUES {row}")), "");
        assert_eq!(
            shown(&mut admin, &format!("CREATE DATABASE copy{number} TEMPLATE shop")),
            expected,
            "{row}"
        );
    }
}
