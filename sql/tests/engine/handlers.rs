//! PL/pgSQL handlers for errors with the code XX000, which PostGIS gives to malformed input.

use super::harness::{run, shared, shown};
use std::sync::Arc;
use trandb_sql::session::Session;

#[test]
fn handlers_catch_spatial_errors_and_undo_their_block() {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for statement in ["CREATE EXTENSION postgis", "CREATE TABLE log (n int)"] {
        run(&mut session, statement).expect("is valid");
    }
    for condition in ["OTHERS", "internal_error", "SQLSTATE 'XX000'"] {
        let function = format!(
            "CREATE OR REPLACE FUNCTION try(expression text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
                INSERT INTO log VALUES (1); EXECUTE 'SELECT ' || expression; RETURN 'ok';
            EXCEPTION WHEN {condition} THEN RETURN SQLSTATE; END $$"
        );
        run(&mut session, &function).expect("is valid");
        for expression in [
            "'LINESTRING(oops)'::geometry",
            "'010'::geometry",
            r#"st_geomfromgeojson('{"type": "Feature"}')"#,
            "st_intersects('SRID=4326;POINT(1 1)'::geometry, 'SRID=3857;POINT(1 1)'::geometry)",
        ] {
            assert_eq!(
                shown(&mut session, &format!("SELECT try($x${expression}$x$)")),
                "XX000\n",
                "{expression}"
            );
        }
    }
    assert_eq!(shown(&mut session, "SELECT count(*) FROM log"), "0\n");
}
