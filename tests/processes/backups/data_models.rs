//! The manual's example of all data models, through backup, restore and `pg_dump`.

use super::scopes::connect_to;
use super::{cli, single_node};
use crate::harness::{Cluster, clean, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::Client;
use std::process::Command;

/// The last insert leaves an invalidation that no refresh has processed.
const FURTHER_OBJECTS: [&str; 7] = [
    "INSERT INTO depot_temperatures SELECT timestamptz '2020-01-01Z' + n * interval '1 min', n % 2, n % 7 FROM generate_series(1, 2500) n",
    "CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS SELECT time_bucket('1 day', time), count(*) FROM depot_temperatures GROUP BY 1",
    "ALTER TABLE depot_temperatures SET (timescaledb.compress, timescaledb.compress_segmentby = 'depot')",
    "SELECT compress_chunk(chunk) FROM show_chunks('depot_temperatures') chunk",
    "SELECT add_continuous_aggregate_policy('daily', NULL, NULL, interval '1 hour', initial_start => '3000-01-01')",
    "ALTER DATABASE trandb SET trandb.auto_index = off",
    "INSERT INTO depot_temperatures VALUES ('2020-01-01Z', 1, 3)",
];

const NEAREST: &str = "SELECT name FROM depots ORDER BY location <-> 'POINT(12 48)' LIMIT 1";

fn create(cluster: &Cluster) -> Client {
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let blocks = include_str!("../../../docs/sql/data-models.md").split("```sql\n").skip(1);
    let example =
        blocks.filter_map(|rest| rest.split("```").next()).flat_map(|block| block.split_terminator(";\n"));
    example.chain(FURTHER_OBJECTS).for_each(|statement| run(&mut client, statement));
    client
}

fn check_tables(client: &mut Client) {
    assert_eq!(ask(client, "SELECT id FROM pallets WHERE contents ? 'recalled'"), "13");
    assert_eq!(ask(client, "SELECT (count(*), sum(celsius)) FROM depot_temperatures"), "(2506,7543.5)");
    assert_eq!(ask(client, NEAREST), "Munich");
    assert!(ask(client, &format!("EXPLAIN {NEAREST}")).contains("depots_location_idx"));
}

fn check_all(client: &mut Client) {
    check_tables(client);
    assert_eq!(ask(client, "SELECT spoiling FROM spoiling"), "(13,Potsdam,9.5)");
    assert_eq!(ask(client, "SELECT count(*) FROM timescaledb_information.chunks WHERE is_compressed"), "3");
    assert_eq!(ask(client, "SELECT sum(count) FROM daily"), "2505");

    run(client, "INSERT INTO depot_temperatures VALUES ('2026-07-01 13:00Z', 3, 2), ('2020-01-02Z', 1, 0)");
    assert_eq!(ask(client, "SELECT count(*) FROM spoiling"), "0");
    run(client, "SELECT alter_job(job_id, next_start => now()) FROM timescaledb_information.jobs");
    eventually("the policy refreshes the aggregate", || match ask(client, "SELECT sum(count) FROM daily") {
        sum if sum == "2508" => Ok(()),
        sum => Err(sum),
    });
}

#[test]
fn a_backup_carries_all_data_models() {
    let (source, target) = (Cluster::start(3, &["--partitions", "3"]), single_node());
    create(&source);
    let folder = tempfile::tempdir().expect("a folder");
    let destination = folder.path().display();
    cli(&source, &format!("backup create {destination}"));
    cli(&source, &format!("restore {destination} --database trandb --as copy"));
    cli(&target, &format!("restore {destination}"));

    // The original comes last, to show that its copy shares nothing with it.
    for (cluster, database) in [(&target, "trandb"), (&source, "copy"), (&source, "trandb")] {
        let mut client = connect_to(cluster, &format!("user=trandb dbname={database}"));
        assert_eq!(ask(&mut client, "SHOW trandb.auto_index"), "off");
        check_all(&mut client);
    }
}

#[test]
#[ignore = "ci"]
fn a_backup_carries_automatic_indexes() {
    const SEARCH: &str = "SELECT id FROM tickets WHERE code = -7";
    let cluster = single_node();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE tickets (id int PRIMARY KEY, code int); ALTER DATABASE trandb SET trandb.auto_index = on",
    );
    run(&mut client, "INSERT INTO tickets SELECT n, -n FROM generate_series(1, 3000) n");
    run(&mut client, "ANALYZE tickets");
    let search = |client: &mut Client| {
        assert_eq!(ask(client, SEARCH), "7");
        let plan = ask(client, &format!("EXPLAIN {SEARCH}"));
        if plan.contains("_auto") { Ok(()) } else { Err(plan) }
    };
    eventually("an index is built", || search(&mut client));

    let folder = tempfile::tempdir().expect("a folder");
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    cli(&cluster, &format!("restore {} --database trandb --as copy", folder.path().display()));
    run(&mut client, "DROP TABLE tickets");
    assert_eq!(search(&mut connect_to(&cluster, "user=trandb dbname=copy")), Ok(()));
}

#[test]
#[ignore = "ci/drivers: needs pg_dump"]
fn a_dump_carries_all_data_models() {
    let cluster = single_node();
    run(&mut create(&cluster), "CREATE DATABASE copy");
    let url = format!("postgresql://trandb@{}", cluster.nodes[0].ports.postgres);
    let pipeline = format!("pg_dump --no-owner {url}/trandb | psql -Xq -v ON_ERROR_STOP=1 {url}/copy");
    let output =
        clean(Command::new("bash")).args(["-o", "pipefail", "-c", &pipeline]).output().expect("starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    check_all(&mut connect_to(&cluster, "user=trandb dbname=copy"));
}
