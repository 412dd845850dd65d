//! PostgreSQL restores TranDB's dumps. The test `drivers::pg_dump` checks that these files are what TranDB produces.

use super::reference::Postgres;
use crate::harness::clean;
use crate::sql::row_locks::ask;
use std::process::Command;

/// Runs a file of `tests/drivers` in a new database, and returns PostgreSQL's dump of that.
fn dump_after(script: &str, postgres: &Postgres) -> Vec<String> {
    let mut client = postgres.connect("ada");
    client.batch_execute(&format!("CREATE DATABASE {script}")).expect("the name is free");
    let socket = ask(&mut client, "SHOW unix_socket_directories");
    let programs = ask(&mut client, "SELECT setting FROM pg_config WHERE name = 'BINDIR'");
    let run = |program: &str, args: &[&str]| {
        let mut command = clean(Command::new(format!("{programs}/{program}")));
        command
            .env_remove("PGPORT")
            .env_remove("PGHOSTADDR")
            .args(["-h", &socket, "-U", "ada", "-d", script]);
        let output = command.args(args).output().expect("PostgreSQL's client programs are installed");
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("is UTF-8")
    };

    let file = format!("{}/../tests/drivers/{script}.sql", env!("CARGO_MANIFEST_DIR"));
    run("psql", &["-X", "-v", "ON_ERROR_STOP=1", "-f", &file]);
    let has_random_key = |line: &str| line.starts_with("\\restrict") || line.starts_with("\\unrestrict");
    run("pg_dump", &["--no-owner"]).lines().filter(|line| !has_random_key(line)).map(str::to_owned).collect()
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn postgresql_restores_the_original_database_from_a_dump() {
    let postgres = Postgres::start();
    postgres.connect("ada").batch_execute("CREATE ROLE clerk; CREATE ROLE auditor").expect("ada may do that");
    dump_after("dump", &postgres);

    let [original, restored] = ["dumped_objects", "dump_objects"].map(|script| dump_after(script, &postgres));
    assert_eq!(original.iter().zip(&restored).find(|(original, restored)| original != restored), None);
    assert_eq!(original.len(), restored.len());
}
