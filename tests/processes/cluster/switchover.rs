//! Switchovers, promotions that would lose data, and how SQL clients find the writable cluster.

use crate::backups::{cli, entries, file, listed, refused, single_node, try_cli};
use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

const SWITCH: &str = "standby switchover --yes";
const ROLE: &str = "SELECT pg_is_in_recovery() || ' ' || current_setting('in_hot_standby') || ' ' || \
    current_setting('transaction_read_only')";

fn follow(standby: &Cluster, primary: &Cluster) {
    cli(standby, &format!("standby start {} --plaintext", primary.addrs()));
}

/// Waits until the standby has everything that the primary has committed.
fn catch_up(primary: &Cluster, standby: &Cluster, mark: &str) {
    cli(primary, &format!("put mark {mark}"));
    eventually("the standby to catch up", || match try_cli(&standby.addrs(), "get mark")? {
        found if found.trim() == mark => Ok(()),
        found => Err(found),
    });
}

/// Runs `work` while clients write new keys to both clusters. Returns the acknowledged ones.
fn while_writing(clusters: [&Cluster; 2], work: impl FnOnce()) -> Vec<String> {
    let (is_done, count) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        let (is_done, count) = (&is_done, &count);
        let stop = StopOnDrop(is_done);
        let writers = clusters.map(|cluster| {
            let client = cluster.client();
            scope.spawn(move || {
                let mut keys = Vec::new();
                while !is_done.load(Ordering::Relaxed) {
                    let key = format!("key{}", count.fetch_add(1, Ordering::Relaxed));
                    keys.extend(client.put(&key, "v").ok().map(|_| key));
                    std::thread::sleep(std::time::Duration::from_millis(20));
                }
                keys
            })
        });
        eventually("writes", || if count.load(Ordering::Relaxed) > 10 { Ok(()) } else { Err("too few") });
        work();
        drop(stop);
        writers.into_iter().flat_map(|writer| writer.join().expect("does not panic")).collect()
    })
}

#[test]
#[ignore = "ci"]
fn clusters_exchange_roles_repeatedly_without_losing_a_write() {
    let (one, other) = (Cluster::start(3, &["--partitions", "3"]), single_node());
    let mut sessions = [&one, &other].map(|cluster| connect(&cluster.nodes[0].ports.postgres));
    run(&mut sessions[0], "CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) VALUES (0)");
    cli(&one, "keyspace create dropped");
    cli(&one, "keyspace drop dropped -y");
    follow(&other, &one);

    let acknowledged = while_writing([&one, &other], || {
        for round in 0..3 {
            let (old, new) = (round % 2, (round + 1) % 2);
            let (primary, standby) = ([&one, &other][new], [&one, &other][old]);
            let mut open = connect(&standby.nodes[0].ports.postgres);
            run(&mut open, "BEGIN; INSERT INTO t (n) VALUES (-1)");
            let mut listener = connect(&standby.nodes[0].ports.postgres);
            run(&mut listener, "LISTEN jobs");

            assert!(cli(primary, SWITCH).contains("writes paused for"));
            assert!(cli(primary, SWITCH).contains("switched over"), "repeating it changes nothing");
            assert_eq!(ask(&mut open, "COMMIT"), "25006");
            assert_eq!(ask(&mut sessions[new], ROLE), "false off off");
            eventually("the old primary to report its role", || match ask(&mut sessions[old], ROLE) {
                role if role == "true on on" => Ok(()),
                role => Err(role),
            });
            for refused in
                ["SELECT nextval('t_id_seq')", "LISTEN jobs", "NOTIFY jobs", "SELECT pg_notify('jobs', '')"]
            {
                assert_eq!(ask(&mut sessions[old], refused), "25006");
            }
            eventually("its listener to be disconnected", || {
                listener.batch_execute("").err().ok_or("connected")
            });
            refused(standby, "standby switchover --abandon", "point of no return");

            run(&mut sessions[new], &format!("ALTER TABLE t ADD c{round} int; INSERT INTO t (n) VALUES (1)"));
            run(&mut sessions[new], &format!("CREATE TABLE copy{round} AS SELECT * FROM t"));
            catch_up(primary, standby, &round.to_string());
            let rows =
                ask(&mut sessions[old], &format!("SELECT count(*) FROM copy{round} WHERE c{round} IS NULL"));
            assert_eq!(rows, (round + 2).to_string());
        }
    });

    catch_up(&other, &one, "end");
    let stored = entries(&other.client(), None);
    assert!(stored == entries(&one.client(), None));
    assert!(acknowledged.iter().all(|key| stored.iter().any(|(stored, _)| stored == key.as_bytes())));
    assert!(listed(&one, "job list").iter().all(|job| job["kind"] != "hold"));
}

#[test]
#[ignore = "ci"]
fn a_failed_switchover_or_promotion_leaves_a_following_standby() {
    let (primary, standby) = (single_node(), single_node());
    follow(&standby, &primary);
    refused(&standby, "standby switchover --abandon", "no switchover");
    refused(&primary, SWITCH, "not a standby");
    refused(&standby, &format!("{SWITCH} --reverse-addr {}", primary.addrs()), "cannot connect back");
    refused(&standby, &format!("{SWITCH} --reverse-tls-dir /nonexistent"), "cannot connect back");
    catch_up(&primary, &standby, "checked");

    while_writing([&primary, &standby], || refused(&standby, "standby promote --yes", "still being written"));
    catch_up(&primary, &standby, "refused");
    refused(&standby, "put k v", "it is a standby");
    while_writing([&primary, &standby], || {
        assert!(cli(&standby, "standby promote --yes --accept-loss").contains("later ones are missing"));
    });
    cli(&standby, "put k v");
}

#[test]
#[ignore = "ci"]
fn a_promotion_drains_a_primary_whose_configured_node_is_down() {
    let (mut primary, standby) = (Cluster::start(3, &["--partitions", "2"]), single_node());
    primary.wait_voters(3);
    cli(&standby, &format!("standby start {} --plaintext", primary.nodes[0].ports.native));
    primary.nodes[0].kill9();
    eventually("a failover", || try_cli(&primary.addrs(), "put mark first"));
    catch_up(&primary, &standby, "second");

    let result = cli(&standby, "standby promote --yes");
    assert!(result.contains("includes all that it had acknowledged"), "{result}");
}

#[test]
#[ignore = "ci"]
fn a_switchover_uses_tls_and_credentials_and_a_refused_standby_is_not_promoted() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let [old, new] = ["old", "new"].map(|name| file(folder.path(), name, &format!("the {name} secret")));
    let [one, other] = ["one", "other"].map(|name| {
        let certificates = path(&format!("{name}-certs"));
        try_cli("localhost", &format!("cert create --dir {certificates}")).expect("is created");
        let options = ["--tls-dir", &certificates, "--partitions", "2"].map(str::to_owned);
        (Node::start(&folder.path().join(name), Ports::free(1).remove(0), &options), certificates)
    });
    let anonymous = |(node, certificates): &(Node, String), command: &str| {
        try_cli(&node.ports.native, &format!("--tls-dir {certificates} {command}"))
    };
    let on = |cluster: &(Node, String), command: &str| {
        anonymous(cluster, &format!("--user ada --password-file {old} {command}"))
    };
    eventually("the primary", || {
        anonymous(&one, &format!("user create ada --roles admin --new-password-file {old}"))
    });
    eventually("the standby", || anonymous(&other, "job list"));
    on(&one, &format!("user create copier --roles admin --new-password-file {old}")).expect("is created");
    let connection =
        format!("--primary-tls-dir {} --primary-user copier --primary-password-file {old}", one.1);
    anonymous(&other, &format!("standby start {} {connection}", one.0.ports.native)).expect("starts");

    assert!(on(&other, SWITCH).expect_err("has another authority").contains("cannot connect back"));
    on(&other, &format!("{SWITCH} --reverse-tls-dir {}", other.1)).expect("switches");
    on(&other, "put order paid").expect("is written");
    on(&one, SWITCH).expect("switches back with the original connection");
    assert_eq!(on(&one, "get order").expect("is read").trim(), "paid");

    on(&one, &format!("user alter copier --new-password-file {new}")).expect("is changed");
    on(&one, "put order shipped").expect("is written");
    let error = on(&other, "standby promote --yes").expect_err("would lose a write");
    assert!(error.contains("--accept-loss") && error.contains("trandb standby update"), "{error}");
    assert!(on(&other, "put k v").expect_err("is a standby").contains("read-only"));
    on(&other, "standby promote --yes --accept-loss").expect("is promoted");
    on(&other, "put k v").expect("is written");
}

#[test]
#[ignore = "ci/drivers: needs psql"]
fn target_session_attrs_finds_each_role() {
    let (one, other) = (single_node(), single_node());
    follow(&other, &one);
    let ports = [&one, &other].map(|it| it.nodes[0].ports.postgres.rsplit(':').next().expect("has a port"));
    let chosen = |attrs: &str| {
        let hosts = format!("host=127.0.0.1,127.0.0.1 port={} user=trandb dbname=trandb", ports.join(","));
        let arguments = ["-XAtqw", "-c", "\\echo :PORT", &format!("{hosts} target_session_attrs={attrs}")];
        let output = Command::new("psql").args(arguments).output().expect("psql runs");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };

    for (primary, standby) in [(ports[0], ports[1]), (ports[1], ports[0])] {
        let found = ["read-write", "primary", "standby", "read-only", "prefer-standby"].map(chosen);
        assert_eq!(found, [primary, primary, standby, standby, standby]);
        cli(&other, SWITCH);
    }
}
