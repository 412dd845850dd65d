//! `pg_dump` of TranDB, restored into TranDB and into PostgreSQL.

use super::reference::Postgres;
use crate::backups::listed;
use crate::harness::{Cluster, Ports, clean};
use crate::sql::row_locks::ask;
use std::process::Command;

/// The scripts that create one object of each kind, relative to `tests/`.
const COMMON: &str = "drivers/dumped_objects.sql";
const PORTABLE: &str = "differential/dumps/portable.sql";
const EXTENDED: &str = "differential/dumps/extended.sql";

const ROLES: &str = "CREATE ROLE clerk; CREATE ROLE auditor";
const DATABASE: &str = "CREATE DATABASE plant REGIONS 'eu'";
const SUBSCRIPTION: &str = "CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1 port=1' PUBLICATION sales WITH (connect = false, slot_name = NONE, origin = none)";

/// Other ways to create a role or a table.
const SYNONYMS: [&str; 3] = ["CREATE USER", "CREATE GROUP", "CREATE TABLE AS"];

const PASSWORD: &str = "correct horse";

fn path(script: &str) -> String {
    format!("{}/../tests/processes/{script}", env!("CARGO_MANIFEST_DIR"))
}

/// PostgreSQL's client programs, for one user of one server.
struct Programs {
    host: String,
    port: String,
    user: &'static str,
}

impl Programs {
    fn of_trandb(cluster: &Cluster, user: &'static str) -> Self {
        let (host, port) = cluster.nodes[0].ports.postgres.rsplit_once(':').expect("an address has a port");
        Self { host: host.to_owned(), port: port.to_owned(), user }
    }

    fn of_postgres(postgres: &Postgres) -> Self {
        let host = ask(&mut postgres.connect("ada"), "SHOW unix_socket_directories");
        let programs = Self { host, port: "5432".to_owned(), user: "ada" };
        programs.sql("postgres", ROLES);
        programs
    }

    #[track_caller]
    fn run(&self, program: &str, database: &str, args: &[&str]) -> String {
        let mut command = clean(Command::new(Postgres::program(program)));
        command.env_remove("PGHOSTADDR").env("PGPASSWORD", PASSWORD);
        command.args(["-h", &self.host, "-p", &self.port, "-U", self.user, "-d", database]);
        let output = command.args(args).output().expect("PostgreSQL's client programs are installed");
        assert!(output.status.success(), "{program} {args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("is UTF-8")
    }

    #[track_caller]
    fn sql(&self, database: &str, statements: &str) -> String {
        self.run("psql", database, &["-XAtq", "-c", statements]).trim_end().to_owned()
    }

    #[track_caller]
    fn file(&self, database: &str, file: &str) -> String {
        self.run("psql", database, &["-XAtq", "-v", "ON_ERROR_STOP=1", "-f", file])
    }

    /// A plain dump, without its random key.
    #[track_caller]
    fn dump(&self, database: &str, args: &[&str]) -> String {
        let has_key = |line: &str| line.starts_with("\\restrict") || line.starts_with("\\unrestrict");
        Vec::from_iter(self.run("pg_dump", database, args).lines().filter(|line| !has_key(line))).join("\n")
    }

    /// The definitions and rows in the catalogs and views, and the definitions in a dump.
    #[track_caller]
    fn contents(&self, database: &str) -> String {
        self.file(database, &path("differential/dumps/described.sql"))
            + &self.dump(database, &["--schema-only"])
    }
}

fn node_in(region: &str) -> Cluster {
    Cluster::start_in_regions(vec![(Ports::free(1).remove(0), region)], "127.0.0.1", &[])
}

#[track_caller]
fn assert_same(original: &str, restored: &str) {
    assert_eq!(
        original.lines().zip(restored.lines()).find(|(original, restored)| original != restored),
        None
    );
    assert_eq!(original.lines().count(), restored.lines().count());
}

fn policies(cluster: &Cluster) -> Vec<String> {
    let rows = listed(cluster, "cluster policy list");
    let mut all = Vec::from_iter(rows.iter().map(|row| {
        ["target", "regions", "replicas", "leader_region"].map(|key| row[key].to_string()).join(" ")
    }));
    all.sort();
    all
}

/// A refresh applies the change that was pending in the dump, and keeps the buckets whose rows are gone.
#[track_caller]
fn assert_history_survives_a_refresh(programs: &Programs, database: &str) {
    let totals = "SELECT string_agg(total::text, ' ' ORDER BY day) FROM daily";
    assert_eq!(programs.sql(database, totals), "36 36 36 36 36 36 36 36 1 2");
    programs.sql(database, "CALL refresh_continuous_aggregate('daily', NULL, NULL)");
    assert_eq!(programs.sql(database, totals), "36 36 36 36 36 36 36 136 1 2");
    programs.sql(database, "CALL refresh_continuous_aggregate('a_monthly', NULL, NULL)");
    assert_eq!(programs.sql(database, "SELECT sum FROM a_monthly"), "391");
}

/// The test below is complete only while its scripts use each supported `CREATE` statement, and each option that TranDB adds.
#[test]
fn the_dumped_database_has_every_kind_of_object_in_the_reference() {
    let read = |file: &str| std::fs::read_to_string(path(file)).expect(file);
    let scripts =
        [COMMON, PORTABLE, EXTENDED].map(read).concat() + &[ROLES, DATABASE, SUBSCRIPTION].join("\n");

    let reference = read("../../docs/reference/statements.md");
    let first_cells = |text: &str| {
        let cells = text.lines().filter_map(|line| line.strip_prefix("| `")?.split('|').next());
        Vec::from_iter(cells.flat_map(|cell| cell.split('`').step_by(2)).map(str::to_owned))
    };
    let (statements, options) =
        reference.split_once("| option |").expect("the reference lists TranDB's options");
    let mut kinds = first_cells(statements);
    kinds.retain(|kind| kind.starts_with("CREATE ") && !SYNONYMS.contains(&&**kind));
    kinds.extend(first_cells(options).into_iter().filter(|option| !option.contains(' ')));

    assert!(kinds.len() >= 25, "{kinds:?}");
    kinds.retain(|kind| !scripts.contains(kind));
    assert!(kinds.is_empty(), "add these to {EXTENDED}, and their catalogs to described.sql: {kinds:?}");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn a_new_cluster_restores_every_kind_of_object() {
    let (old, new, folder) = (node_in("eu"), node_in("eu"), tempfile::tempdir().expect("a folder"));
    let [source, target] = [&old, &new].map(|cluster| Programs::of_trandb(cluster, "ada"));
    source.sql("trandb", ROLES);
    source.sql("trandb", DATABASE);
    for script in [COMMON, PORTABLE, EXTENDED] {
        source.file("plant", &path(script));
    }
    source.sql("plant", SUBSCRIPTION);
    let original = source.contents("plant");
    for part in ["placement=range", "CREATE PROPERTY GRAPH public.airline", "origin = none", "public.trips"] {
        assert!(original.contains(part), "{part}");
    }

    let [plain, custom] = ["plain", "custom"].map(|name| folder.path().join(name).display().to_string());
    source.run("pg_dump", "plant", &["-f", &plain]);
    source.run("pg_dump", "plant", &["-Fc", "-f", &custom]);
    target.sql("trandb", ROLES);
    target.sql("trandb", "CREATE DATABASE plant");
    target.file("plant", &plain);
    assert_same(&original, &target.contents("plant"));
    assert_eq!(policies(&old), policies(&new));
    assert_eq!(target.sql("plant", "SELECT count_flights()"), "2");
    assert_history_survives_a_refresh(&target, "plant");

    target.sql("plant", "DROP SUBSCRIPTION feed");
    target.run("pg_restore", "trandb", &["--clean", "--create", "--jobs=3", "--exit-on-error", &custom]);
    assert_same(&original, &target.contents("plant"));
    assert_eq!(policies(&old), policies(&new));
    assert_history_survives_a_refresh(&target, "plant");
    assert_history_survives_a_refresh(&source, "plant");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn a_plain_owner_dumps_and_restores() {
    let (cluster, folder) = (node_in("eu"), tempfile::tempdir().expect("a folder"));
    let [admin, owner] = ["ada", "bob"].map(|user| Programs::of_trandb(&cluster, user));
    admin.sql("trandb", &format!("CREATE USER ada SUPERUSER PASSWORD '{PASSWORD}'"));
    admin.sql("trandb", &format!("CREATE USER bob CREATEDB PASSWORD '{PASSWORD}'"));
    for statement in [DATABASE, "CREATE DATABASE copy", "CREATE DATABASE bare"] {
        owner.sql("trandb", statement);
    }
    for script in [PORTABLE, EXTENDED] {
        owner.file("plant", &path(script));
    }
    let (original, archive) = (owner.contents("plant"), folder.path().join("archive").display().to_string());
    owner.run("pg_dump", "plant", &["-Fc", "-f", &archive]);

    // The second run replaces the objects of the first.
    for option in ["--single-transaction", "--clean"] {
        owner.run("pg_restore", "copy", &[option, "--exit-on-error", &archive]);
        assert_same(&original, &owner.contents("copy"));
    }
    assert_history_survives_a_refresh(&owner, "copy");

    // Without its rows, an aggregate has no history to protect.
    owner.run("pg_restore", "bare", &["--schema-only", "--exit-on-error", &archive]);
    owner.sql("bare", "INSERT INTO sites VALUES (1); INSERT INTO readings VALUES (1, '2024-01-02', 7)");
    owner.sql("bare", "CALL refresh_continuous_aggregate('daily', NULL, NULL)");
    assert_eq!(owner.sql("bare", "SELECT total FROM daily"), "7");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn a_dump_of_all_databases_replaces_them_and_their_roles() {
    let (cluster, folder) = (node_in("eu"), tempfile::tempdir().expect("a folder"));
    let [ada, bob] = ["ada", "bob"].map(|user| Programs::of_trandb(&cluster, user));
    for user in ["ada", "bob"] {
        ada.sql("trandb", &format!("CREATE USER {user} SUPERUSER PASSWORD '{PASSWORD}'"));
    }
    ada.sql("trandb", &format!("{ROLES}; GRANT clerk TO auditor"));
    ada.sql("trandb", "CREATE DATABASE shop");
    ada.sql("shop", "CREATE TABLE t AS SELECT 7 AS n");
    let file = folder.path().join("all.sql").display().to_string();
    ada.run("pg_dumpall", "dbname=trandb", &["--clean", "--exclude-database=trandb", "-f", &file]);

    // As in PostgreSQL, the statements that drop and create the restoring user fail.
    bob.run("psql", "postgres", &["-Xq", "-f", &file]);
    assert_eq!(bob.sql("shop", "SELECT n, pg_has_role('auditor', 'clerk', 'member') FROM t"), "7|t");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn table_patterns_select_and_exclude_graphs() {
    let cluster = node_in("eu");
    let programs = Programs::of_trandb(&cluster, "ada");
    programs.sql("trandb", "CREATE TABLE v (id int PRIMARY KEY); CREATE PROPERTY GRAPH g VERTEX TABLES (v)");
    let has_graph = |args| programs.dump("trandb", args).contains("PROPERTY GRAPH");
    let patterns = [&["-t", "v", "-t", "g"][..], &["-t", "public.*"], &["-t", "v"], &["-T", "g"]];
    assert_eq!(patterns.map(has_graph), [true, true, false, false]);
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn policies_are_restored_without_tables_and_beside_others_or_left_out() {
    let (cluster, elsewhere, folder) = (node_in("eu"), node_in("us"), tempfile::tempdir().expect("a folder"));
    let [eu, us] = [&cluster, &elsewhere].map(|cluster| Programs::of_trandb(cluster, "ada"));
    let archive = folder.path().join("archive").display().to_string();
    eu.sql("trandb", &format!("{DATABASE} REPLICAS 1"));
    eu.run("pg_dump", "plant", &["-Fc", "-f", &archive]);
    eu.run("pg_restore", "trandb", &["--clean", "--create", "--exit-on-error", &archive]);
    eu.sql("plant", "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)");
    assert!(policies(&cluster).iter().any(|policy| policy == r#""database plant" ["eu"] 1 null"#));

    // The other tables of a database stay where they are.
    eu.run("pg_dump", "plant", &["-Fc", "-f", &archive]);
    eu.sql("trandb", "CREATE TABLE others (id int)");
    eu.run("pg_restore", "trandb", &["--exit-on-error", &archive]);
    assert_eq!(
        eu.sql("trandb", "SELECT reloptions FROM pg_class WHERE relname = 'orders'"),
        "{replicas=1,regions=eu}"
    );
    assert!(policies(&cluster).iter().all(|policy| !policy.contains("database trandb")));

    us.run(
        "pg_restore",
        "dbname=trandb options='-c trandb.restore_regions=off'",
        &["--exit-on-error", &archive],
    );
    assert_eq!(us.sql("trandb", "TABLE orders"), "1");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn postgresql_restores_a_database_with_placement_and_a_graph() {
    let (cluster, postgres, folder) =
        (node_in("eu"), Postgres::start(), tempfile::tempdir().expect("a folder"));
    let (source, target) = (Programs::of_trandb(&cluster, "ada"), Programs::of_postgres(&postgres));
    source.sql("trandb", DATABASE);
    source.file("plant", &path(PORTABLE));
    source.sql("plant", SUBSCRIPTION);
    let [plain, custom] = ["plain", "custom"].map(|name| folder.path().join(name).display().to_string());
    source.run("pg_dump", "plant", &["-f", &plain]);
    source.run("pg_dump", "plant", &["-Fc", "-f", &custom]);

    target.sql("postgres", "CREATE DATABASE copy");
    target.file("copy", &plain);
    target.run("pg_restore", "postgres", &["--create", "--exit-on-error", &custom]);
    let contents = |programs: &Programs, database| {
        let data = programs.dump(database, &["--data-only", "--column-inserts"]);
        let mut lines =
            Vec::from_iter(data.lines().filter(|line| line.starts_with("INSERT") || line.contains("setval")));
        lines.sort_unstable();
        let names = "SELECT indexname::text FROM pg_indexes WHERE schemaname = 'public'
            UNION ALL SELECT attname || own FROM pg_attribute, unnest(attoptions) own WHERE own LIKE 'n_distinct%' ORDER BY 1";
        lines.join("\n") + &programs.sql(database, names)
    };
    let original = contents(&source, "plant");
    assert!(original.contains("'NOK'") && original.contains("by_total"), "{original}");
    for database in ["copy", "plant"] {
        assert_same(&original, &contents(&target, database));
    }
}

/// The test `drivers::pg_dump` checks that the files `dump*.sql` are what TranDB produces.
#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn postgresql_restores_the_original_database_from_a_dump() {
    let postgres = Postgres::start();
    let programs = Programs::of_postgres(&postgres);
    let [_, original, restored] = ["dump", "dumped_objects", "dump_objects"].map(|script| {
        programs.sql("postgres", &format!("CREATE DATABASE {script}"));
        programs.file(script, &path(&format!("drivers/{script}.sql")));
        programs.dump(script, &["--no-owner"])
    });
    assert_same(&original, &restored);
}
