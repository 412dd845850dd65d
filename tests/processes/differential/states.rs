//! The same transactions in states that must not change their results.

use super::pair::Pair;
use super::reference::Postgres;
use super::workload::FOREIGN_KEYS;
use super::{run_rounds, setting};
use crate::harness::{Cluster, Placement};
use crate::sql::row_locks::run;
use crate::sql::states;
use postgres::Client;

fn sessions(cluster: &Cluster, user: &str, database: &str) -> Vec<Client> {
    cluster.nodes.iter().map(|node| states::sign_in(node, user, database)).collect()
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn transactions_agree_on_disk_across_restarts_and_splits() {
    let postgres = Postgres::start();
    let mut cluster = states::evicting_cluster(setting("DIFFERENTIAL_NODES", 1) as usize);
    let mut pair =
        Pair { reference: postgres.connect("ada"), sessions: sessions(&cluster, "ada", "trandb"), node: 0 };

    let mut reads_from_disk = 0.0;
    run_rounds(&mut pair, &FOREIGN_KEYS, 40, &mut |pair, transaction| {
        states::drop_neighbor(&mut pair.sessions[pair.node]);
        match transaction {
            5 => states::split(&cluster),
            10 => {
                reads_from_disk += states::reads_from_disk(&cluster);
                states::restart(&mut cluster);
                pair.sessions = sessions(&cluster, "ada", "trandb");
            }
            _ => states::evict(&cluster),
        }
    });
    assert!(reads_from_disk > 0.0, "no rows were evicted");
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn transactions_agree_for_a_plain_owner_in_a_second_database() {
    let postgres = Postgres::start();
    run(&mut postgres.connect("ada"), "CREATE USER bob; ALTER DATABASE postgres OWNER TO bob");
    let cluster = Cluster::start(setting("DIFFERENTIAL_NODES", 1) as usize, Placement::Colocated.flags());
    states::create_plain_owner(&cluster);
    let mut pair =
        Pair { reference: postgres.connect("bob"), sessions: sessions(&cluster, "bob", "shop"), node: 0 };
    run_rounds(&mut pair, &FOREIGN_KEYS, 40, &mut |_, _| {});
}
