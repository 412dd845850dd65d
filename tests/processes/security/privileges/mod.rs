//! SQL privileges. `generated` compares them with PostgreSQL; the tests here cover the cases that it cannot check.

mod built_in_roles;
mod database_names;
mod generated;
mod history;
mod logins;
mod new_grants;
mod noninterference;
mod owners;
mod role_commits;
mod storage;
mod table_locks;

use crate::harness::{Cluster, Node, eventually};
use postgres::fallible_iterator::FallibleIterator;
use postgres::{Client, NoTls, SimpleQueryMessage};

/// Every user's password.
const PASSWORD: &str = "example";

fn connect(node: &Node, user: &str, database: &str) -> Result<Client, postgres::Error> {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    Client::connect(
        &format!("host={host} port={port} user={user} password={PASSWORD} dbname={database}"),
        NoTls,
    )
}

pub(crate) fn sign_in(node: &Node, user: &str) -> Client {
    eventually("the node knows the user", || connect(node, user, "trandb"))
}

/// Creates the first user, and signs in as it.
pub(crate) fn superuser(node: &Node) -> Client {
    run(&mut sign_in(node, "ada"), "CREATE USER ada SUPERUSER PASSWORD 'example'");
    sign_in(node, "ada")
}

/// Runs each statement by itself.
pub(crate) fn run(client: &mut Client, statements: &str) {
    for statement in statements.split(';') {
        client.batch_execute(statement).unwrap_or_else(|error| panic!("{statement}: {error:?}"));
    }
}

/// The rows as `psql -At` prints them, or the error's state, message and detail.
pub(crate) fn ask(client: &mut Client, statement: &str) -> String {
    let row = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or("NULL")).collect::<Vec<_>>().join("|"))
        }
        _ => None,
    };
    match client.simple_query(statement) {
        Ok(messages) => messages.iter().filter_map(row).collect::<Vec<_>>().join("\n"),
        Err(error) => {
            let error = error.as_db_error().unwrap_or_else(|| panic!("{statement}: {error}"));
            let detail = error.detail().map(|detail| format!(" ({detail})")).unwrap_or_default();
            format!("{} {}{detail}", error.code().code(), error.message())
        }
    }
}

/// Each statement's answer is the expected one. A bare state stands for any message.
fn expect(client: &mut Client, cases: &[(&str, &str)]) {
    for (statement, expected) in cases {
        let answer = ask(client, statement);
        let is_state = expected.len() == 5 && answer.starts_with(&format!("{expected} "));
        assert!(is_state || answer == *expected, "{statement}\nexpected: {expected}\n   found: {answer}");
    }
}

const PAY: &str = "CREATE TABLE pay (id serial PRIMARY KEY, card text NOT NULL);
    INSERT INTO pay (card) SELECT 'card-' || g FROM generate_series(1, 8) g; ANALYZE pay;
    CREATE VIEW ids AS SELECT id FROM pay; CREATE USER eve PASSWORD 'example'; CREATE USER bob PASSWORD 'example'";

#[test]
#[ignore = "ci"]
fn statement_statistics_expose_nothing() {
    let cluster = Cluster::single(&[]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(&mut ada, PAY);

    let mut eve = sign_in(&cluster.nodes[0], "eve");
    run(&mut eve, "SELECT 1 AS own");
    let seen = "SELECT query FROM pg_stat_statements WHERE query LIKE 'ANALYZE%' OR query LIKE '% AS own'";
    expect(&mut eve, &[(seen, "SELECT ? AS own")]);
    expect(&mut ada, &[(seen, "ANALYZE pay\nSELECT ? AS own")]);
}

#[test]
fn a_grant_gives_only_what_it_names_on_every_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(&mut ada, PAY);
    run(&mut ada, "GRANT SELECT ON ids TO eve; GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO bob");
    let (mut bob, mut eve) = (sign_in(&cluster.nodes[1], "bob"), sign_in(&cluster.nodes[2], "eve"));
    let statistics = "SELECT count(*) FROM pg_stats WHERE tablename = 'pay'";
    expect(
        &mut bob,
        &[
            ("DELETE FROM pay", "42501 permission denied for table pay"),
            ("SELECT * FROM ids", "42501 permission denied for view ids"),
            ("SELECT nextval('pay_id_seq') > 8", "t"),
            ("SELECT setval('pay_id_seq', 1)", "42501 permission denied for sequence pay_id_seq"),
        ],
    );
    expect(&mut eve, &[("SELECT count(*) FROM ids", "8"), ("SELECT * FROM pay", "42501"), (statistics, "0")]);

    // A prepared statement follows grants and revocations, also inside a transaction.
    let count = bob.prepare("SELECT count(*) FROM pay").expect("preparing needs no privilege");
    assert!(bob.query(&count, &[]).is_err());
    run(&mut ada, "GRANT SELECT ON pay TO bob; REVOKE ALL ON ALL SEQUENCES IN SCHEMA public FROM bob");
    expect(&mut bob, &[(statistics, "2"), ("SELECT nextval('pay_id_seq')", "42501"), ("BEGIN", "")]);
    assert!(bob.query(&count, &[]).is_ok());
    run(&mut ada, "REVOKE SELECT ON pay FROM bob");
    assert!(bob.query(&count, &[]).is_err());

    // An error does not show a row to a user who may only overwrite it.
    run(&mut ada, "GRANT UPDATE ON pay TO eve");
    let answer = ask(&mut eve, "UPDATE pay SET card = NULL");
    assert!(answer.starts_with("23502") && !answer.contains("Failing row"), "{answer}");
}

#[test]
fn ordinary_users_change_only_their_temporary_objects() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, PAY);
    run(
        &mut ada,
        "CREATE INDEX by_card ON pay (card); GRANT pg_trandb_writer TO bob; GRANT ALL ON pay TO bob",
    );
    let mut bob = sign_in(node, "bob");
    for statement in [
        "ALTER TABLE pay DROP COLUMN card",
        "ALTER TABLE pay OWNER TO bob",
        "ALTER INDEX by_card RENAME TO other",
        "ALTER SEQUENCE pay_id_seq RESTART",
        "DROP TABLE pay CASCADE",
        "DROP TABLE IF EXISTS missing, pay CASCADE",
        "DROP INDEX by_card",
        "DROP VIEW ids",
        "DROP SCHEMA public CASCADE",
        "CREATE OR REPLACE VIEW ids AS SELECT 1 AS id",
        "CREATE MATERIALIZED VIEW copy AS SELECT 1",
        "SELECT 1 INTO copy",
        "CREATE INDEX ON pay (id)",
        "CREATE DATABASE other",
        "CREATE SCHEMA other",
        "CREATE TYPE mood AS ENUM ('low')",
        "COMMENT ON TABLE pay IS 'mine'",
        "TRUNCATE pay RESTART IDENTITY",
        "ALTER USER eve PASSWORD 'mine'",
        "ALTER USER bob SUPERUSER",
        "SELECT pg_stat_statements_reset()",
    ] {
        expect(&mut bob, &[(statement, "42501")]);
    }
    expect(&mut bob, &[("PREPARE hidden AS DROP TABLE pay CASCADE", "42601"), ("SHOW is_superuser", "off")]);
    expect(
        &mut ada,
        &[
            ("SELECT count(card) FROM pay", "8"),
            ("SELECT indisvalid FROM pg_index WHERE NOT indisunique", "t"),
        ],
    );
    expect(
        &mut bob,
        &[
            ("GRANT SELECT ON pay TO eve", ""),
            ("TRUNCATE pay", ""),
            ("ALTER USER bob PASSWORD 'another'", ""),
        ],
    );

    expect(
        &mut sign_in(node, "eve"),
        &[
            ("DROP TABLE IF EXISTS notes", ""),
            ("CREATE TEMP TABLE notes (id serial, note text)", ""),
            ("CREATE INDEX ON notes (note)", ""),
            ("INSERT INTO notes (note) VALUES ('mine') RETURNING id", "1"),
            ("DROP TABLE notes", ""),
            ("CREATE TEMP TABLE copy AS SELECT * FROM pay", "42501"),
            ("CREATE TEMP VIEW peek AS SELECT * FROM pay", ""),
            ("SELECT * FROM peek", "42501"),
            ("SELECT setval('pay_id_seq', 1)", "42501"),
            ("RESET ALL", ""),
            ("SELECT current_setting('is_superuser')", "off"),
            ("SET session_authorization = 'ada'", "42501"),
        ],
    );
}

#[test]
#[ignore = "ci"]
fn statements_without_effect_are_refused_and_privileges_can_be_reviewed() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, PAY);
    run(&mut ada, "CREATE ROLE sales; GRANT sales TO eve; GRANT SELECT, DELETE ON pay TO sales, bob");
    let acl = "SELECT relacl FROM pg_class WHERE relname = 'pay'";
    expect(
        &mut ada,
        &[
            ("ALTER TABLE pay OWNER TO nobody", "42704"),
            ("ALTER VIEW ids OWNER TO nobody", "42704"),
            ("ALTER TABLE pay OWNER TO ada", ""),
            ("GRANT SELECT ON pg_class TO bob", "0A000"),
            ("GRANT USAGE ON SCHEMA missing TO bob", "3F000"),
            ("GRANT SELECT ON ids TO bob, nobody", "42704"),
            ("SELECT has_table_privilege('bob', 'ids', 'SELECT')", "f"),
            ("REVOKE missing FROM bob", "42704"),
            // As `pg_dump` writes it.
            ("SET check_function_bodies = false", ""),
            ("ALTER TABLE pay OWNER TO nobody", "42704"),
            (acl, "{ada=arwdDxt/ada,sales=rd/ada,bob=rd/ada}"),
        ],
    );
    let mut eve = sign_in(node, "eve");
    expect(
        &mut eve,
        &[
            ("SELECT rolname, rolsuper FROM pg_roles WHERE rolcanlogin ORDER BY 1", "ada|t\nbob|f\neve|f"),
            ("SELECT roleid::regrole FROM pg_auth_members WHERE member = 'eve'::regrole", "sales"),
            ("SELECT tableowner FROM pg_tables WHERE tablename = 'pay'", "ada"),
            ("SELECT pg_has_role('sales', 'MEMBER'), pg_has_role('bob', 'sales', 'MEMBER')", "t|f"),
            ("SELECT privilege_type FROM information_schema.table_privileges ORDER BY 1", "DELETE\nSELECT"),
            ("LISTEN news", ""),
        ],
    );

    // Nothing is left of a dropped user.
    run(
        &mut ada,
        "DROP USER eve, bob; NOTIFY news; CREATE USER bob PASSWORD 'example'; GRANT SELECT ON ids TO bob",
    );
    expect(&mut eve, &[("SELECT * FROM ids", "28000")]);
    assert_eq!(eve.notifications().iter().count().expect("is connected"), 0);
    expect(
        &mut sign_in(node, "bob"),
        &[("SELECT * FROM pay", "42501"), (acl, "{ada=arwdDxt/ada,sales=rd/ada}")],
    );

    // More objects than a role has key-value grants, and a user named by an identity provider.
    let sequences: String = (0..70).map(|number| format!("CREATE SEQUENCE s{number};")).collect();
    ada.batch_execute(&sequences).expect("are created");
    run(
        &mut ada,
        r#"CREATE USER "eve@example.com" PASSWORD 'example'; GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO "eve@example.com""#,
    );
    expect(&mut sign_in(node, "eve@example.com"), &[("SELECT nextval('s0'), nextval('s69')", "1|1")]);
}
