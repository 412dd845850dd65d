//! Definitions that releases up to 0.1.4 stored, with forms that PostgreSQL rejects. The expected results are those of 0.1.4.

use crate::harness::shown;
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::catalog::Object;
use trandb_sql::session::{Session, Shared};

fn session(memory: &Memory) -> Session {
    Session::new(Arc::new(Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20)), "trandb", 1)
}

#[track_caller]
fn check(session: &mut Session, steps: &[(&str, &str)]) {
    for (statement, expected) in steps {
        assert_eq!(shown(session, statement).trim_end(), *expected, "{statement}");
    }
}

/// Runs statements, and gives their functions the records of 0.1.4. A stored text that contains a marker is replaced by its old text.
fn upgraded(statements: &[&str], texts: &[(&str, &str)]) -> Session {
    let memory = Memory::default();
    let mut old = session(&memory);
    let table = "CREATE TABLE t (a int PRIMARY KEY, b text)";
    for statement in [table, "INSERT INTO t VALUES (1, 'one'), (2, 'Zoë')", "SET check_function_bodies = off"]
        .iter()
        .chain(statements)
    {
        check(&mut old, &[(statement, "")]);
    }

    let replace = |text: &mut String| {
        if let Some((_, old)) = texts.iter().find(|(marker, _)| text.contains(marker)) {
            *text = (*old).to_owned();
        }
    };
    memory.age_records(|mut object| {
        match &mut object {
            Object::Function(routine) => {
                let routine = Arc::make_mut(routine);
                routine.has_standard_syntax = false;
                replace(&mut routine.body);
            }
            Object::View(view) => replace(&mut Arc::make_mut(view).query),
            Object::Table(table) => {
                let table = Arc::make_mut(table);
                let columns = table
                    .columns
                    .iter_mut()
                    .flat_map(|column| column.default.iter_mut().chain(&mut column.generated));
                columns
                    .chain(table.checks.iter_mut().map(|check| &mut check.expression))
                    .chain(table.holds.iter_mut().map(|view| &mut view.query))
                    .chain(table.triggers.iter_mut().flat_map(|trigger| &mut trigger.condition))
                    .for_each(&replace);
            }
            _ => {}
        }
        object
    });
    session(&memory)
}

/// Queries of one text value, their results, and the errors that a client now gets for them.
const QUERIES: [(&str, &str, &str); 23] = [
    ("SELECT CAST(INTERVAL '1 day 1 day' AS text) AS x", "2 days", "22007"),
    ("SELECT left('1-1111111111111111111111111111111'::uuid::text, 3) AS x", "111", "22P02"),
    ("SELECT CAST(TIME '01:00' + TIME '02:00' AS text) AS x", "03:00:00", "42725"),
    ("SELECT CAST(ARRAY[1] || ARRAY[] AS text) AS x", "{1}", "42P18"),
    ("(SELECT b AS x FROM public.t ORDER BY a LIMIT 1) ORDER BY 1", "one", "42601"),
    ("SELECT CAST(INTERVAL '7' DAYS AS text) AS x", "7 days", "42601"),
    ("SELECT TRY_CAST(a AS text) AS x FROM public.t WHERE a = 1", "1", "42601"),
    ("SELECT count(*)::text AS x FROM public.t JOIN public.t AS u", "4", "42601"),
    ("SELECT b AS x FROM public.t WHERE a == 1", "one", "42883"),
    ("SELECT b AS x FROM public.t WHERE a = 1 = true", "one", "42601"),
    ("SELECT b AS x FROM public.t WHERE b ~ '^' || 'o'", "one", "42804"),
    ("SELECT (current_time - time '00:00' < interval '25 hours')::text AS x", "true", "42883"),
    ("SELECT lcm(100000, 99999)::text AS x", "9999900000", "22003"),
    ("SELECT x::text AS x FROM generate_series(1, 1) AS g (x INT)", "1", "42601"),
    ("SELECT 1.5::double::text AS x", "1.5", "42704"),
    ("SELECT (1 COLLATE \"C\")::text AS x", "1", "42804"),
    ("SELECT string_agg(DISTINCT 'a', '' ORDER BY a < 5) AS x FROM public.t", "a", "42P10"),
    ("SELECT (count() OVER (GROUPS CURRENT ROW))::text AS x", "1", "42809"),
    ("SELECT CASE WHEN true THEN generate_series(1, 1) END::text AS x", "1", "0A000"),
    ("SELECT b AS x FROM (SELECT b, a AS n, -a AS n FROM public.t ORDER BY n LIMIT 1) AS s", "one", "42702"),
    (r"SELECT b AS x FROM public.t WHERE b ~ ANY (ARRAY['^\p{Lu}'])", "Zoë", "2201B"),
    (r"SELECT x[1] AS x FROM regexp_matches('Zoë', '\p{Ll}+') AS m (x)", "oë", "2201B"),
    ("SELECT (regexp_match('ab', 'a|ab', 'g'))[1] AS x", "ab", "22023"),
];

#[test]
fn views_and_functions_keep_the_forms_that_clients_lose() {
    let statements = [
        "CREATE VIEW v AS SELECT '@query'::text AS x",
        "CREATE MATERIALIZED VIEW m AS SELECT '@query'::text AS x",
        "CREATE FUNCTION quoted() RETURNS text LANGUAGE sql AS $$ SELECT '@query' $$",
        "CREATE FUNCTION dynamic(query text) RETURNS text LANGUAGE plpgsql AS 'DECLARE x text; BEGIN EXECUTE query INTO x; RETURN x; END'",
    ];
    for (query, result, error) in QUERIES {
        let (quoted, error) = (format!("$q${query}$q$"), format!("ERROR:  {error}"));
        check(
            &mut upgraded(&statements, &[("@query", query)]),
            &[
                ("SELECT * FROM v", result),
                ("REFRESH MATERIALIZED VIEW m", ""),
                ("SELECT * FROM m", result),
                ("SELECT quoted()", result),
                (&format!("SELECT dynamic({quoted})"), result),
                (query, &error),
                (&format!("DO $$ DECLARE x text; BEGIN EXECUTE {quoted} INTO x; END $$"), &error),
                (&format!("CREATE MATERIALIZED VIEW new AS {query}"), &error),
                ("SET check_function_bodies = off", ""),
                (&format!("CREATE OR REPLACE FUNCTION quoted() RETURNS text LANGUAGE sql AS {quoted}"), ""),
                ("SELECT quoted()", &error),
            ],
        );
    }
}

#[test]
fn the_expressions_of_a_table_keep_their_meaning() {
    let statements = [
        "CREATE TABLE u (name text CHECK (name ~ '@check'), span text DEFAULT '@default', initial text GENERATED ALWAYS AS (name || '@generated') STORED)",
        "CREATE UNIQUE INDEX ON u ((name || '@index'))",
        "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
        "CREATE TRIGGER skip BEFORE INSERT ON u FOR EACH ROW WHEN (NEW.name = '@when') EXECUTE FUNCTION skip()",
    ];
    let texts = [
        ("@check", r"name ~ '^\p{L}+$'"),
        ("@default", "CAST(INTERVAL '1' WEEK AS text)"),
        ("@generated", r"substring(name, '\p{Lu}')"),
        ("@index", r"regexp_replace(name, '\p{Ll}', '', 'g')"),
        ("@when", "new.name == 'Skipped'"),
    ];
    let mut session = upgraded(&statements, &texts);
    check(
        &mut session,
        &[
            ("INSERT INTO u VALUES ('Zoë'), ('Skipped') RETURNING *", "Zoë|7 days|Z"),
            ("INSERT INTO u VALUES ('Z1')", "ERROR:  23514"),
            ("INSERT INTO u VALUES ('Zed')", "ERROR:  23505"),
            (r"ALTER TABLE u ADD CHECK (name ~ '\p{L}') NOT VALID", "ERROR:  2201B"),
            (r"CREATE VIEW v AS SELECT b ~ '\p{L}' FROM t", "ERROR:  2201B"),
            // A dump fails for the definitions that it could not restore.
            ("SET search_path = ''", ""),
            ("SET synchronize_seqscans = off", ""),
            ("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c'", "ERROR:  0A000"),
            ("SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indexprs IS NOT NULL", "ERROR:  0A000"),
            ("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adnum = 3", "ERROR:  0A000"),
            ("SELECT pg_get_expr(adbin, adrelid) IS NULL FROM pg_attrdef WHERE adnum = 2", "f"),
        ],
    );
    let dumped = "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c'";
    let error = crate::harness::run(&mut session, dumped).expect_err("fails").to_string();
    assert!(error.contains("table u cannot be dumped"), "{error}");
}

#[test]
fn function_bodies_keep_their_meaning() {
    let statements = [
        "CREATE UNIQUE INDEX ON t (b) WHERE a > 0",
        "CREATE FUNCTION several(s text) RETURNS text LANGUAGE sql AS $$ SELECT 1 month; SELECT substr(s FROM 2) 'x' WHERE s ~ 'a' || 'b' $$",
        "CREATE FUNCTION returned(s text) RETURNS int RETURN length('@return')",
        "CREATE FUNCTION atomic() RETURNS text BEGIN ATOMIC SELECT '@atomic'; END",
        "CREATE FUNCTION matches(s text, pattern text) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN s ~ pattern; END'",
        "CREATE FUNCTION procedural() RETURNS text LANGUAGE plpgsql AS $$
         DECLARE span interval := INTERVAL '3' HOURS; big bigint; a double; b varchar(max); c array<int>; flag text := 'g';
         BEGIN
             SELECT lcm(100000, 99999) year INTO big;
             PERFORM regexp_match('ab', 'a', flag);
             RETURN concat_ws(' ', span, big, {d '2000-01-01'});
         END $$",
        "CREATE PROCEDURE changes() LANGUAGE plpgsql AS $$
         BEGIN
             INSERT t VALUES (3, 'one') ON CONFLICT (b) DO UPDATE SET t.a = 5;
             MERGE INTO t USING (SELECT 7 AS n) s ON a = n WHEN NOT MATCHED THEN INSERT VALUES (n, t.b);
         END $$",
    ];
    let texts = [("@return", "(s == '4')::int"), ("@atomic", " SELECT [1, 2]::text;\n")];
    check(
        &mut upgraded(&statements, &texts),
        &[
            (
                "SELECT several('abc'), returned('4'), atomic(), procedural()",
                "bc|1|{1,2}|03:00:00 9999900000 2000-01-01",
            ),
            (r"SELECT matches(b, '^\p{Lu}') FROM t ORDER BY a", "f\nt"),
            ("CALL changes()", ""),
            ("SELECT * FROM t ORDER BY a", "2|Zoë\n5|one\n7|NULL"),
        ],
    );
}
