//! Whatever a primary accepts reaches its standby, whatever the standby's own limits, node groups and users.

use super::standby::catch_up;
use crate::backups::{cli, entries, file, listed, refused, single_node, try_cli};
use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use serde_json::Value;
use trandb_client::{AccessRequest, Grant, Right};

fn start(primary: &Cluster) -> String {
    format!("standby start {} --plaintext", primary.addrs())
}

/// Returns the ID and the text of a new token.
fn token(cluster: &Cluster, credentials: &str, user: &str) -> (u64, String) {
    let created = cli(cluster, &format!("{credentials} token create {user} -o json"));
    let created: Value = serde_json::from_str(&created).expect("is JSON");
    (created["id"].as_u64().expect("has an ID"), created["token"].as_str().expect("has a text").to_owned())
}

fn signs_in(cluster: &Cluster, token: &str) -> bool {
    cluster.nodes[0].http("GET", "/keys/absent", &[("authorization", &format!("Bearer {token}"))], b"").status
        == 404
}

#[test]
#[ignore = "ci"]
fn the_largest_rows_keys_and_transactions_reach_a_standby_with_lower_limits() {
    let limits = [("TRANDB_TXN__BYTES_MAX", "1048576"), ("TRANDB_TXN__OPS_MAX", "100")];
    let primary = single_node();
    let standby = Cluster::start_with(
        1,
        &["--partitions", "2"],
        limits.map(|(name, value)| (name, value.to_owned())).into(),
    );
    let mut sql = connect(&primary.nodes[0].ports.postgres);
    run(&mut sql, "CREATE TABLE t (id int PRIMARY KEY, body text)");
    cli(&primary, "keyspace create binary --keys bytes --placement range");
    let binary = |cluster: &Cluster| {
        let mut client = cluster.client();
        client.set_keyspace("binary");
        client
    };
    let mut write = |round: u8| {
        run(&mut sql, &format!("INSERT INTO t VALUES (-{round}, repeat('x', 16500000))"));
        run(&mut sql, &format!("INSERT INTO t SELECT {round}000 + n, 'y' FROM generate_series(1, 500) n"));
        binary(&primary).put(vec![0xfd + round; 16 << 10], vec![round; 4 << 20]).expect("is written");
    };

    write(1);
    cli(&standby, &start(&primary));
    write(2);
    catch_up(&primary, &standby);
    let mut reader = connect(&standby.nodes[0].ports.postgres);
    assert_eq!(ask(&mut reader, "SELECT count(*) || ' ' || sum(length(body)) FROM t"), "1002 33001000");
    let [copied, original] = [&standby, &primary].map(|cluster| entries(&binary(cluster), None));
    assert!(copied.len() == 2 && copied == original);
}

#[test]
#[ignore = "ci"]
fn metadata_beyond_a_frame_is_copied() {
    let (primary, standby) = (single_node(), single_node());
    let client = primary.client();
    let grant =
        |number| Grant { rights: [Right::Read].into(), keyspace: None, prefix: format!("{number:01024}") };
    for role in 0..70 {
        let request = AccessRequest::PutRole {
            name: format!("role{role}"),
            grants: (0..64).map(grant).collect(),
            was: None,
        };
        client.access(request).expect("is created");
    }
    cli(&standby, &start(&primary));

    // Only a role with exactly the primary's grants accepts this change.
    let was = Some((0..64).map(grant).collect());
    cli(&standby, "standby promote --yes");
    standby
        .client()
        .access(AccessRequest::PutRole { name: "role69".to_owned(), grants: Vec::new(), was })
        .expect("is equal");
}

#[test]
#[ignore = "ci"]
fn keyspaces_replay_on_a_standby_with_other_node_groups() {
    let [primary, standby] =
        ["paris", "lyon"].map(|group| Cluster::single(&["--partitions", "2", "--group", group]));
    let create = |name: &str| {
        eventually("the node's group", || {
            try_cli(
                &primary.addrs(),
                &format!("keyspace create {name} --placement directory --place 山西=paris --replicas 3"),
            )
        });
        cli(&primary, &format!("put --keyspace {name} 山西1 {name}"));
    };
    create("copied");
    cli(&standby, &start(&primary));
    create("followed");
    cli(&primary, "keyspace alter copied --history 2h --keys-limit 1");
    catch_up(&primary, &standby);
    for name in ["copied", "followed"] {
        assert_eq!(cli(&standby, &format!("get --keyspace {name} 山西1")).trim(), name);
    }
}

#[test]
#[ignore = "ci"]
fn a_standby_has_the_rights_of_its_primary_and_only_its_own_administrators_besides() {
    let folder = tempfile::tempdir().expect("a folder");
    let password = file(folder.path(), "password", "secret");
    let [ada, bob, olga] =
        ["ada", "bob", "olga"].map(|user| format!("--user {user} --password-file {password}"));
    let (primary, standby) = (single_node(), single_node());
    let create = |user: &str, roles: &str| {
        format!("user create {user} --roles {roles} --new-password-file {password}")
    };
    for cluster in [&primary, &standby] {
        cli(cluster, &create("ada", "admin"));
        cli(cluster, &format!("{ada} role grant app read default/pay/"));
    }
    for command in [
        create("olga", "admin"),
        create("bob", "writer"),
        create("guest", "app"),
        "role grant own read".to_owned(),
    ] {
        cli(&standby, &format!("{ada} {command}"));
    }
    let [stale, own] = ["bob", "olga"].map(|user| token(&standby, &ada, user).1);
    for command in [
        "role grant app read default/shop/",
        create("bob", "app").as_str(),
        "put pay/1 9000",
        "put shop/1 open",
    ] {
        cli(&primary, &format!("{ada} {command}"));
    }
    // Their IDs include those of the standby's tokens.
    let copied: Vec<_> = (0..12).map(|_| token(&primary, &ada, "ada")).collect();
    cli(
        &standby,
        &format!("{ada} {} --primary-user ada --primary-password-file {password}", start(&primary)),
    );

    for command in [
        "role revoke app read default/pay/",
        "user alter bob --connections 9",
        format!("token drop {}", copied[0].0).as_str(),
    ] {
        cli(&primary, &format!("{ada} {command}"));
    }
    let followed = token(&primary, &ada, "ada");
    cli(&standby, &format!("{olga} standby promote --yes"));

    refused(&standby, &format!("{bob} get pay/1"), "permission denied");
    assert_eq!(cli(&standby, &format!("{bob} get shop/1")).trim(), "open");
    for list in ["role list", "user list", "token list"] {
        let command = format!("{ada} {list}");
        let mut rows = listed(&standby, &command);
        rows.retain(|row| !row.to_string().contains("olga"));
        assert_eq!(rows, listed(&primary, &command), "{list}");
    }
    assert!(!signs_in(&standby, &stale) && !signs_in(&standby, &copied[0].1));
    assert!([&own, &copied[1].1, &followed.1].iter().all(|token| signs_in(&standby, token)));
}

#[test]
#[ignore = "ci"]
fn new_tokens_do_not_replace_restored_ones() {
    let folder = tempfile::tempdir().expect("a folder");
    let (password, backups) = (file(folder.path(), "password", "secret"), folder.path().join("backups"));
    let (source, restored) = (single_node(), single_node());
    cli(&source, &format!("user create ada --roles admin --new-password-file {password}"));
    let ada = format!("--user ada --password-file {password}");
    let by_token = format!("--token-file {}", file(folder.path(), "token", &token(&source, &ada, "ada").1));
    let old: Vec<_> = (0..40).map(|_| token(&source, &by_token, "ada")).collect();
    cli(&source, &format!("{by_token} backup create {}", backups.display()));
    cli(&restored, &format!("restore {}", backups.display()));

    let new: Vec<_> = (0..10).map(|_| token(&restored, &by_token, "ada")).collect();
    assert!(old.iter().chain(&new).all(|(_, text)| signs_in(&restored, text)));
    for (id, text) in [&old[30], &new[0]] {
        cli(&restored, &format!("{by_token} token drop {id}"));
        assert!(!signs_in(&restored, text));
    }
}
