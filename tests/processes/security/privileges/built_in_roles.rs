//! The built-in roles, and an application's roles with their names.

use super::storage::http;
use super::{ask, expect, run, sign_in, superuser};
use crate::harness::{Cluster, eventually, trandb};

#[test]
fn an_applications_admin_is_an_ordinary_role() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    let put_eve = |role: &str| {
        http(
            node,
            "ada",
            "PUT",
            "/admin/users/eve",
            &format!(r#"{{"password": "example", "roles": ["{role}"]}}"#),
        )
    };
    run(&mut ada, "CREATE TABLE pay AS SELECT 1 AS n; CREATE TABLE notes AS SELECT 2 AS n");
    assert_eq!(put_eve("reader"), 204);
    run(&mut ada, "GRANT TRUNCATE ON notes TO pg_trandb_reader; CREATE USER bob PASSWORD 'example'");
    expect(&mut ada, &[("GRANT reader TO bob", "42704")]);

    run(
        &mut ada,
        "CREATE ROLE admin; CREATE ROLE reader; CREATE ROLE writer; CREATE ROLE staff; ALTER ROLE staff RENAME TO operator;
        GRANT admin, reader, writer, operator TO bob; GRANT SELECT ON notes TO admin",
    );
    let mut bob = sign_in(node, "bob");
    let own = [
        ("TABLE notes", "2"),
        ("TABLE pay", "42501"),
        ("TRUNCATE notes", "42501"),
        ("CREATE ROLE friend", "42501"),
    ];
    expect(&mut bob, &own);
    for (method, path) in [("GET", "/keys/a"), ("PUT", "/admin/keyspaces/new"), ("GET", "/admin/users")] {
        assert_eq!(http(node, "bob", method, path, ""), 403, "{path}");
    }

    // Other protocols must now say which role they mean.
    assert_eq!(put_eve("admin"), 400);
    assert_eq!(http(node, "ada", "DELETE", "/admin/roles/reader", ""), 400);
    assert_eq!(put_eve("sql:admin"), 204);
    expect(&mut sign_in(node, "eve"), &own);
    assert_eq!(put_eve("pg_trandb_reader"), 204);
    expect(&mut sign_in(node, "eve"), &[("TABLE pay", "1")]);

    let password = cluster.nodes[0].data_dir().with_file_name("password");
    std::fs::write(&password, "example").expect("the folder is ours");
    let cli = |arguments: &[&str]| {
        let login = ["--user", "ada", "--password-file", password.to_str().expect("is text")];
        let (code, out, error) = trandb(&cluster.addrs(), &[&login[..], arguments].concat());
        (code, String::from_utf8(out).expect("is text") + &error)
    };
    let (code, said) = cli(&["user", "alter", "eve", "--roles", "admin"]);
    assert!(code != 0 && said.contains("ambiguous"), "{said}");
    let listed = cli(&["user", "list", "--output", "csv"]).1;
    assert!(listed.contains("pg_trandb_reader") && listed.contains("sql:admin"), "{listed}");
    assert_eq!(cli(&["user", "alter", "eve", "--roles="]).0, 0);
    expect(&mut sign_in(node, "eve"), &[("TABLE pay", "42501")]);

    run(
        &mut ada,
        "ALTER ROLE admin RENAME TO boss; DROP ROLE reader; ALTER ROLE writer LOGIN PASSWORD 'example'",
    );
    expect(&mut bob, &own);
    expect(&mut sign_in(node, "writer"), &[("TABLE pay", "42501")]);
    assert_eq!(put_eve("admin"), 204);
    expect(&mut sign_in(node, "eve"), &[("SHOW is_superuser", "on")]);

    assert_eq!(http(node, "ada", "PUT", "/admin/users/pg_trandb_admin", "{}"), 400);
    for statement in [
        "CREATE ROLE \"sql:admin\"",
        "ALTER ROLE pg_trandb_reader LOGIN",
        "ALTER ROLE pg_trandb_reader RENAME TO r",
    ] {
        expect(&mut ada, &[(statement, "42939")]);
    }

    // This is the administrator that `--admin-password-file` creates.
    run(&mut ada, "ALTER ROLE boss RENAME TO admin");
    assert_eq!(http(node, "ada", "PUT", "/admin/users/admin", r#"{"roles": ["pg_trandb_admin"]}"#), 204);
    expect(&mut bob, &own);
    expect(&mut bob, &[("SET ROLE admin", "42501")]);
    expect(&mut ada, &[("CREATE ROLE admin", "42710"), ("GRANT admin TO bob", "0LP01")]);
    run(&mut ada, "ALTER ROLE admin RENAME TO root");
    expect(&mut bob, &[("SET ROLE root", "42501"), ("SET ROLE admin", "")]);
    expect(&mut bob, &own);
}

#[test]
fn a_running_loop_loses_a_role_that_is_removed_outside_of_sql() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(
        &mut ada,
        "CREATE USER eve PASSWORD 'example' IN ROLE pg_trandb_writer; CREATE TABLE log (n int);
        CREATE TABLE gate (n int); GRANT SELECT ON gate TO eve; CREATE SEQUENCE turns; GRANT USAGE ON turns TO eve",
    );
    let mut eve = sign_in(node, "eve");
    run(&mut eve, "SET statement_timeout = '30s'");

    let looping = "DO $$ BEGIN FOR turn IN 1..4 LOOP
        INSERT INTO log VALUES (nextval('turns'));
        WHILE turn = 3 AND NOT EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.001); END LOOP;
    END LOOP; END $$";
    std::thread::scope(|scope| {
        scope.spawn(|| expect(&mut eve, &[(looping, "42501")]));
        eventually("the loop is at the gate", || {
            (ask(&mut ada, "SELECT last_value >= 3 FROM turns") == "t").then_some(()).ok_or("too few turns")
        });
        assert_eq!(http(node, "ada", "PUT", "/admin/users/eve", r#"{"roles": []}"#), 204);
        run(&mut ada, "INSERT INTO gate VALUES (1)");
    });
}
