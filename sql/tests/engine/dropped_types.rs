//! Values whose types are dropped while they are in use.

use crate::harness::{shared, shown};
use std::sync::Arc;
use trandb_sql::session::Session;

fn session() -> Session {
    Session::new(Arc::new(shared(64 << 20)), "trandb", 1)
}

#[test]
fn variables_and_results_outlive_their_table() {
    let mut session = session();
    for (statement, expected) in [
        (
            "CREATE FUNCTION dropped() RETURNS text LANGUAGE plpgsql AS $$
            DECLARE r record;
            BEGIN
                CREATE TYPE mood AS ENUM ('calm');
                CREATE TEMP TABLE w (a int, m mood);
                INSERT INTO w VALUES (1, 'calm');
                SELECT w AS whole INTO r FROM w;
                DROP TABLE w;
                DROP TYPE mood;
                RETURN to_json(r)::text;
            END $$",
            "",
        ),
        ("SELECT dropped()", r#"{"whole":{"a":1,"m":"calm"}}"#),
        ("CREATE TEMP TABLE kept (day date)", ""),
        ("INSERT INTO kept VALUES ('2024-02-03')", ""),
        ("PREPARE whole AS SELECT kept FROM kept", ""),
        ("EXECUTE whole", "(2024-02-03)"),
        ("CREATE TABLE other (a int)", ""),
        ("EXECUTE whole", "(2024-02-03)"),
    ] {
        assert_eq!(shown(&mut session, statement).trim_end(), expected, "{statement}");
    }
}
