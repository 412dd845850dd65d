//! Compares the primary, the feeds, the standby and restored backups with the model, and applies the remedies that errors name.

use super::drill::{Drill, Excused};
use super::site::{Endpoint, Site};
use super::workload::{Contents, Model, Source};
use crate::harness::{TEST_TIMEOUT, eventually, within};
use rand::RngExt;
use serde_json::Value;
use trandb_client::{Error, Timestamp, WatchEvent};

#[track_caller]
fn assert_same(what: &str, source: &Source, found: &Contents, expected: &Contents) {
    if let Some(key) = found.keys().chain(expected.keys()).find(|key| found.get(*key) != expected.get(*key)) {
        let shown = String::from_utf8_lossy(&key[..key.len().min(80)]);
        panic!(
            "{what}: {source:?} has {:?} at {shown}, the model has {:?}",
            found.get(key),
            expected.get(key)
        );
    }
}

/// Reads a feed up to a timestamp.
fn read_feed(
    (site, token): (&Endpoint, &str),
    source: &Source,
    (cursor, contents): &mut (Timestamp, Contents),
    end: Timestamp,
) -> Result<(), Error> {
    let mut client = eventually("a client", || site.client(token, TEST_TIMEOUT));
    let mut events: Box<dyn Iterator<Item = Result<WatchEvent, Error>> + '_> = match source {
        Source::Keyspace(name) => {
            client.set_keyspace(*name);
            Box::new(client.watch("", Some(*cursor)))
        }
        Source::Table(name) => Box::new(client.watch_table(None, name, Some(*cursor))),
    };
    loop {
        let event = events.next().expect("never ends")?;
        assert!(event.cursor >= *cursor, "{source:?} went back from {cursor} to {}", event.cursor);
        event.changes.iter().for_each(|change| source.apply(change, contents));
        *cursor = event.cursor;
        if *cursor >= end {
            return Ok(());
        }
    }
}

impl Drill {
    /// Ends a round.
    pub(super) fn check(&mut self) {
        self.check_site("the primary", &self.primary, &self.model);
        self.check_feeds();
        self.check_standby();
        let flags = if self.random.random_bool(0.15) { "--full" } else { "" };
        self.back_up(flags);
        self.check_restore();
        self.excused = Excused::default();
    }

    #[track_caller]
    pub(super) fn check_site(&self, what: &str, site: &Site, model: &Model) {
        let endpoint = site.endpoint();
        let mut sql = eventually("a session", || endpoint.sql(0));
        for (source, expected) in model {
            assert_same(what, source, &source.read(&endpoint, &self.token, &mut sql), expected);
        }
    }

    pub(super) fn check_feeds(&mut self) {
        let (end, endpoint) = (self.mark(), self.primary.endpoint());
        let (site, model, is_excused) = ((&endpoint, self.token.as_str()), &self.model, self.excused.feeds);
        std::thread::scope(|scope| {
            for (source, reader) in &mut self.readers {
                scope.spawn(move || {
                    if let Err(error) = read_feed(site, source, reader, end) {
                        assert!(
                            is_excused && error.message.contains("read the data again"),
                            "{source:?}: {error}"
                        );
                        let mut sql = eventually("a session", || site.0.sql(0));
                        *reader = (end, source.read(site.0, site.1, &mut sql));
                        read_feed(site, source, reader, end).expect("a new feed works");
                    }
                    assert_same("a feed", source, &reader.1, &model[source]);
                });
            }
        });
    }

    /// Waits until the standby has all acknowledged writes, and compares it.
    pub(super) fn check_standby(&mut self) {
        let stamp = self.mark().to_string();
        eventually("a write", || self.at_primary(&format!("put stamp {stamp}")));
        let mut remedies = 0;
        let followed = within(3 * TEST_TIMEOUT, || {
            if self.at_standby("get stamp").is_ok_and(|found| found.trim() == stamp) {
                return Ok(());
            }
            let status: Value =
                serde_json::from_str(&self.at_standby("standby status -o json")?).expect("is JSON");
            if status["state"] == "stopped" {
                assert!(self.excused.standby && remedies < 2, "the standby has stopped: {status}");
                let message = status["message"].as_str().expect("is text");
                let names = |command: &&str| message.contains(&format!("trandb standby {command}"));
                let remedy = ["resync", "update"].into_iter().find(names).expect(message);
                println!("  standby {remedy}, after: {message}");
                let confirmation = if remedy == "resync" { "--yes" } else { "" };
                self.at_standby(&format!("standby {remedy} {} {confirmation}", self.connection()))
                    .expect("the remedy works");
                remedies += 1;
            }
            Err(status.to_string())
        });
        followed.expect("the standby catches up");
        self.check_site("the standby", &self.standby, &self.model);
    }

    /// Restores the newest backup. If the drill has damaged it, each remedy that the error names must work.
    pub(super) fn check_restore(&mut self) {
        let path = self.destination.path.clone();
        let mut target = Site::start(1);
        if let Err(error) = target.cli(&format!("restore {path}")) {
            assert!(self.destination.is_damaged, "{error}");
            println!("  the restore failed: {}", error.trim());
            let digits = |rest: &str| rest.split(|it: char| !it.is_ascii_digit()).next()?.parse::<u64>().ok();
            let older = error.split("--backup ").skip(1).find_map(digits);
            assert!(older.is_some() || error.contains("backup create --full"), "no remedy: {error}");
            if let Some(number) = older {
                target.cli(&format!("restore {path} --backup {number}")).expect("the remedy works");
                // The increment that completes a chain has the contents of the full backup after it.
                if let Some((_, Some(model))) = self.destination.backups.range(number..).next() {
                    self.check_site("an older backup", &target, model);
                }
                target = Site::start(1);
            }
            self.back_up("--full");
            target.cli(&format!("restore {path}")).expect("a full backup can be restored");
        }
        self.check_site("the restore", &target, &self.model);
        self.destination.is_damaged = false;
    }
}
