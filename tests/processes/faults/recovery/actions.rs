//! Operator actions, mistakes and faults. Each leaves a running primary and a standby.

use super::drill::Drill;
use super::site::{DISK_MIB, Site};
use super::workload::set_all;
use crate::backups::{file, try_cli};
use crate::faults::power_cuts::Mount;
use crate::harness::{TEST_TIMEOUT, eventually, within};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

pub(super) type Action = (&'static str, fn(&mut Drill));

pub(super) const ACTIONS: &[Action] = &[
    ("kill-node", kill_node),
    ("kill-site", kill_site),
    ("break-links", break_links),
    ("split", split),
    ("memory-peak", memory_peak),
    ("full-disk", full_disk),
    ("full-destination", full_destination),
    ("change-password", change_password),
    ("change-column", change_column),
    ("roll-back-primary", roll_back_primary),
    ("roll-back-standby", roll_back_standby),
    ("damage-backup", damage_backup),
    ("prune", prune),
    ("switchover", switchover),
    ("failover", failover),
    ("lose-majority", lose_majority),
];

fn pause(drill: &mut Drill) {
    sleep(Duration::from_millis(drill.random.random_range(100..1500)));
}

fn any_site(drill: &mut Drill) -> &mut Site {
    if drill.random.random_bool(0.6) { &mut drill.primary } else { &mut drill.standby }
}

/// Runs a backup beside a fault. It may fail, and must leave the destination usable.
fn back_up_during(drill: &mut Drill, fault: impl FnOnce(&mut Drill)) {
    let (addrs, command) =
        (drill.primary.endpoint().native, format!("{} backup create {}", drill.auth, drill.destination.path));
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| try_cli(&addrs, &command));
        fault(drill);
        let _ = backup.join().expect("does not panic");
    });

    // The job continues if its command has lost the connection.
    eventually("the end of the backup", || {
        let jobs = drill.at_primary("job list -o csv")?;
        if jobs.lines().any(|job| job.contains(",backup,") && job.contains(",running,")) {
            Err(jobs)
        } else {
            Ok(())
        }
    });
    let newest = drill.destination.backups.keys().last().copied().unwrap_or_default();
    drill.destination.backups.insert(newest + 1, None);
}

fn kill_node(drill: &mut Drill) {
    drill.write_during(|drill| {
        back_up_during(drill, |drill| {
            let (nth, delay) = (drill.random.random_range(0..3), drill.random.random_range(0..300));
            sleep(Duration::from_millis(delay));
            let machines = &mut any_site(drill).machines;
            let nth = nth % machines.len();
            machines[nth].node.kill9();
            pause(drill);
            drill.primary.resume();
            drill.standby.resume();
        });
    });
}

fn kill_site(drill: &mut Drill) {
    drill.write_during(|drill| {
        pause(drill);
        let site = any_site(drill);
        site.kill();
        site.resume();
    });
}

/// Cuts the standby and the clients off the primary, and one node off its peers.
fn break_links(drill: &mut Drill) {
    drill.write_during(|drill| {
        back_up_during(drill, |drill| {
            sleep(Duration::from_millis(drill.random.random_range(0..300)));
            drill.primary.machines.iter().for_each(|machine| machine.native.cut());
            drill.primary.machines.last().expect("has a node").peer.cut();
            pause(drill);
            pause(drill);
            drill
                .primary
                .machines
                .iter()
                .flat_map(|machine| [&machine.native, &machine.peer])
                .for_each(|link| link.repair());
        });
        drill.primary.resume();
    });
}

fn split(drill: &mut Drill) {
    drill.write_during(|drill| {
        back_up_during(drill, |drill| {
            let (auth, nth) = (drill.auth.clone(), drill.random.next_u32() as usize);
            let site = any_site(drill);
            eventually("a split", || {
                let listed = site.cli(&format!("{auth} cluster partitions -o json"))?;
                let partitions: Vec<Value> = serde_json::from_str(&listed).expect("is JSON");
                let shared: Vec<_> =
                    partitions.iter().filter(|it| it["keyspace"].is_null() && it["id"] != 0).collect();
                site.cli(&format!("{auth} cluster split p{}", shared[nth % shared.len()]["id"]))
            });
        });
    });
}

/// A statement fills the memory until it is refused, and schema changes follow at once.
fn memory_peak(drill: &mut Drill) {
    drill.write_during(|drill| {
        let mut sql = eventually("a session", || drill.primary.endpoint().sql(0));
        sql.batch_execute("CREATE TABLE peak (id int PRIMARY KEY, v text)").expect("is created");
        // Writes would spill, but the states of aggregates do not.
        let rows = "SELECT n, max(repeat('x', 1000000 + n % 1)) FROM generate_series(1, 1000) n GROUP BY n";
        let error =
            sql.batch_execute(&format!("BEGIN; INSERT INTO peak VALUES (0, ''); INSERT INTO peak {rows}"));
        assert!(error.is_err_and(|error| error.code().is_some_and(|code| code.code() == "53200")));
        eventually("a schema change", || sql.batch_execute("ROLLBACK; DROP TABLE IF EXISTS peak"));
    });
}

fn while_full(disk: &Mount, meanwhile: impl FnOnce()) {
    disk.leave(48 << 10);
    disk.fill();
    meanwhile();
    disk.unfill();
    disk.resize(DISK_MIB);
}

fn full_disk(drill: &mut Drill) {
    drill.write_during(|drill| {
        let site = any_site(drill);
        while_full(&site.machines[0].disk, || sleep(Duration::from_secs(3)));
        // A node whose log could not be written has stopped.
        sleep(Duration::from_secs(1));
        site.resume();
    });
}

fn full_destination(drill: &mut Drill) {
    drill.write_during(|drill| {
        while_full(&drill.backup_disk, || {
            let error = drill
                .at_primary(&format!("backup create {}", drill.destination.path))
                .expect_err("the disk is full");
            assert!(error.contains("free disk space"), "{error}");
        });
    });
}

fn change_password(drill: &mut Drill) {
    drill.excused.standby = true;
    drill.write_during(|drill| {
        let password = file(drill.folder.path(), "copier", &format!("password {}", drill.random.next_u64()));
        drill.at_primary(&format!("user alter copier --new-password-file {password}")).expect("is changed");
        // Open connections would hide the change.
        drill.primary.machines.iter().for_each(|machine| machine.native.cut());
        drill.primary.machines.iter().for_each(|machine| machine.native.repair());
    });

    drill.write_during(|_| {});
    let error = drill.at_standby("standby promote --yes").expect_err("writes of the primary are missing");
    assert!(error.contains("--accept-loss"), "{error}");
}

/// Gives all rows of a table new values without writing them.
fn change_column(drill: &mut Drill) {
    drill.excused.feeds = true;
    let mut sql = eventually("a session", || drill.primary.endpoint().sql(0));
    let (table, value) =
        (format!("t{}", drill.random.random_range(0..8)), drill.random.next_u32().to_string());
    sql.batch_execute(&format!(
        "ALTER TABLE {table} DROP v; ALTER TABLE {table} ADD v text DEFAULT '{value}'"
    ))
    .expect("is altered");
    set_all(&mut drill.model, &table, &value);
}

/// The backups, the feeds and the standby all see writes that the primary then forgets.
fn roll_back_primary(drill: &mut Drill) {
    drill.primary.copy_directories();
    let copied = drill.model.clone();
    drill.write_during(|_| {});
    drill.check_feeds();
    drill.check_standby();
    drill.back_up("");

    drill.primary.roll_back();
    drill.model = copied;
    (drill.excused.feeds, drill.excused.standby) = (true, true);
}

fn roll_back_standby(drill: &mut Drill) {
    drill.standby.copy_directories();
    drill.write_during(|_| {});
    drill.check_standby();
    drill.standby.roll_back();
    // The primary may have discarded the history that the copy needs.
    drill.excused.standby = true;
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).expect("is there").map(|entry| entry.expect("is read").path());
    let mut files: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

/// Deletes, truncates or changes one file of the destination.
fn damage(drill: &mut Drill) {
    let files = files_below(Path::new(&drill.destination.path));
    let path = files.choose(&mut drill.random).expect("there is a backup");
    let (mut bytes, kind) = (std::fs::read(path).expect("is read"), drill.random.random_range(0..3));
    println!("  damage {kind} to {}", path.display());
    let middle = bytes.len() / 2;
    let damaged = match kind {
        0 => std::fs::remove_file(path),
        1 => std::fs::write(path, &bytes[..middle]),
        _ => {
            bytes.iter_mut().skip(middle).take(1).for_each(|byte| *byte ^= 1);
            std::fs::write(path, bytes)
        }
    };
    damaged.expect("the file is ours");
    drill.destination.is_damaged = true;
}

fn damage_backup(drill: &mut Drill) {
    drill.back_up("");
    damage(drill);
    drill.check_restore();
}

/// Pruning keeps the last chain that can be restored, even if a newer one exists.
fn prune(drill: &mut Drill) {
    drill.back_up("--full");
    let (intact, path) = (drill.model.clone(), drill.destination.path.clone());
    let number = *drill.destination.backups.keys().last().expect("is recorded");
    drill.write_during(|_| {});
    drill.back_up("--full");

    let newest = *drill.destination.backups.keys().last().expect("is recorded");
    let is_of_newest = |file: &PathBuf| {
        let name = file.file_name().expect("has a name").to_string_lossy();
        name.split_once('-').is_some_and(|(number, _)| number.parse() == Ok(newest))
    };
    let victim =
        files_below(&Path::new(&path).join("data")).into_iter().find(is_of_newest).expect("has data");
    let mut bytes = std::fs::read(&victim).expect("is read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(victim, bytes).expect("the file is ours");
    drill.destination.is_damaged = true;

    sleep(Duration::from_millis(1100));
    println!("  {:?}", drill.at_primary(&format!("backup prune {path} --keep 1s --yes")));
    let target = Site::start(1);
    target.cli(&format!("restore {path} --backup {number}")).expect("the last intact chain is kept");
    drill.check_site("the last intact chain", &target, &intact);
}

/// A node of either site may die meanwhile. Repeating the command completes it.
fn switchover(drill: &mut Drill) {
    drill.write_during(|drill| {
        let (addrs, command) =
            (drill.standby.endpoint().native, format!("{} standby switchover --yes", drill.auth));
        let first = std::thread::scope(|scope| {
            let first = scope.spawn(|| try_cli(&addrs, &command));
            if drill.random.random_bool(0.5) {
                sleep(Duration::from_millis(drill.random.random_range(0..600)));
                let site = any_site(drill);
                site.machines[0].node.kill9();
                site.resume();
            }
            first.join().expect("does not panic")
        });
        println!("  {first:?}");
        if first.is_err() {
            within(2 * TEST_TIMEOUT, || try_cli(&addrs, &command)).expect("is resumed");
        }
    });
    std::mem::swap(&mut drill.primary, &mut drill.standby);
    (drill.excused.feeds, drill.excused.destination) = (true, true);
}

/// The primary is lost with writes that its feeds have delivered and the standby lacks.
fn failover(drill: &mut Drill) {
    drill.check_standby();
    let replicated = drill.model.clone();
    drill.standby.kill();
    drill.write_during(|_| {});
    drill.check_feeds();
    drill.primary.kill();

    drill.standby.resume();
    drill.at_standby("standby promote --yes").expect("the primary is unreachable");
    let nodes = if drill.standby.machines.len() == 1 { 3 } else { 1 };
    drill.primary = std::mem::replace(&mut drill.standby, Site::start(nodes));
    drill.model = replicated;
    drill.start_standby();
    (drill.excused.feeds, drill.excused.destination) = (true, true);
}

fn lose_majority(drill: &mut Drill) {
    drill.check_standby();
    if drill.standby.machines.len() > 1 {
        drill.standby.wait_replicated(&drill.token);
        drill.standby.recover_from_minority();
    } else {
        drill.primary.wait_replicated(&drill.token);
        drill.primary.recover_from_minority();
        (drill.excused.feeds, drill.excused.destination) = (true, true);
    }
    drill.excused.standby = true;
}
