//! Cluster settings, compression levels, and keyspace definitions that the target would refuse from a client.

use super::{cli, listed, refused, single_node};
use crate::harness::Cluster;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

fn setting(cluster: &Cluster, name: &str) -> String {
    let settings = listed(cluster, "setting list");
    let row = settings.iter().find(|row| row["name"] == name).expect("is listed");
    row["value"].as_str().expect("is text").to_owned()
}

#[test]
#[ignore = "ci"]
fn a_restore_applies_the_settings_of_its_moment_only_if_asked() {
    let (source, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let url = folder.path().display();
    cli(&source, "setting set split.size 64MiB");
    cli(&source, &format!("backup create {url}"));
    cli(&source, "setting set balance.moves_max 7");
    let version = source.client().put("k", "v").expect("is written").version;
    cli(&source, "setting reset split.size");
    cli(&source, "setting set balance.moves_max 9");
    cli(&source, &format!("backup create {url}"));
    refused(&source, &format!("restore {url} --keyspace default --as copy --settings"), "the whole cluster");

    for (arguments, expected) in [
        ("--settings".to_owned(), ["512MiB", "9"]),
        ("--settings --backup 1".to_owned(), ["64MiB", "2"]),
        (format!("--settings --at {version}"), ["64MiB", "7"]),
        (String::new(), ["512MiB", "2"]),
    ] {
        let target = single_node();
        let result = cli(&target, &format!("restore {url} {arguments}"));
        assert_eq!(
            ["split.size", "balance.moves_max"].map(|name| setting(&target, name)),
            expected,
            "{arguments}"
        );
        assert_eq!(
            result.contains("left out") && result.contains("balance.moves_max 9"),
            arguments.is_empty(),
            "{result}"
        );
    }
}

#[test]
#[ignore = "ci"]
fn a_higher_compression_level_writes_smaller_files() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let (words, mut random) =
        (["order", "of", "customer", "paid", "shipped", "to", "store"], StdRng::seed_from_u64(1));
    let text: Vec<&str> = (0..10_000).map(|_| words[random.next_u32() as usize % words.len()]).collect();
    cluster.client().put("k", text.join("\n")).expect("is written");
    let url = |name: &str| folder.path().join(name).display().to_string();
    let bytes = |name: &str| {
        listed(&cluster, &format!("backup list {}", url(name)))[0]["bytes"].as_u64().expect("a size")
    };

    cli(&cluster, &format!("backup create {}", url("default")));
    cli(&cluster, &format!("backup create {} --compression-level 9", url("high")));
    assert!(bytes("high") + 200 < bytes("default"), "{} and {}", bytes("high"), bytes("default"));
    cli(&cluster, &format!("backup verify {}", url("high")));
    cli(&cluster, &format!("backup schedule {} --cron @daily --compression-level 9", url("scheduled")));
    super::outages::wait_message(&cluster, "schedule", "full backup 1");
    assert!(bytes("scheduled").abs_diff(bytes("high")) < 200);

    for level in ["0", "23", "-1", "best"] {
        refused(
            &cluster,
            &format!("backup create {} --compression-level {level}", url("high")),
            "from 1 to 22",
        );
    }
}

#[test]
#[ignore = "ci"]
fn placements_restore_into_a_cluster_with_other_groups_and_fewer_nodes() {
    let (source, folder) = (
        Cluster::start(3, &["--partitions", "1", "--group", "east"]),
        tempfile::tempdir().expect("a folder"),
    );
    let url = folder.path().display();
    cli(&source, &format!("backup create {url}"));
    // The end of the first prefix is not UTF-8.
    let create = "keyspace create shops --placement directory --place 山西=east --place z=east --replicas 3";
    crate::harness::eventually("the nodes to report their group", || super::try_cli(&source.addrs(), create));
    cli(&source, "put --keyspace shops 山西/1 open");
    cli(&source, &format!("backup create {url}"));
    drop(source);

    let target = single_node();
    assert!(cli(&target, &format!("restore {url}")).contains("while their group has none: east"));
    cli(&target, &format!("restore {url} --keyspace shops --as copy"));
    for keyspace in ["shops", "copy"] {
        assert_eq!(cli(&target, &format!("get --keyspace {keyspace} 山西/1")).trim(), "open");
        cli(&target, &format!("put --keyspace {keyspace} z1 open"));
    }
}
