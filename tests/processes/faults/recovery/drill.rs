//! The state of a drill.

use super::site::{DISK_MIB, PASSWORD, Site};
use super::workload::{Contents, Model, Slot, Source, Writer, create_schema, empty_model};
use crate::backups::file;
use crate::faults::power_cuts::Mount;
use crate::harness::{StopOnDrop, TEST_TIMEOUT, eventually};
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use trandb_client::Timestamp;

/// Writes of each phase, at least.
const WRITES_MIN: usize = 30;

/// What may fail in this round instead of being equal to the model.
#[derive(Default)]
pub(super) struct Excused {
    pub(super) feeds: bool,
    pub(super) standby: bool,
    /// The next backup may be refused for belonging to another cluster.
    pub(super) destination: bool,
}

/// A directory of backups.
pub(super) struct Destination {
    pub(super) path: String,
    /// By number. A backup that was taken beside writers has no known contents.
    pub(super) backups: BTreeMap<u64, Option<Model>>,
    /// The drill has damaged one of its files.
    pub(super) is_damaged: bool,
}

pub(super) struct Drill {
    pub(super) primary: Site,
    pub(super) standby: Site,
    pub(super) model: Model,
    /// The cursor of each feed's reader, and what it has learned.
    pub(super) readers: BTreeMap<Source, (Timestamp, Contents)>,
    pub(super) destination: Destination,
    pub(super) excused: Excused,
    pub(super) random: StdRng,
    /// The administrator's token, which standbys and restores must carry.
    pub(super) token: String,
    /// The flags that pass it.
    pub(super) auth: String,
    slots: Vec<Slot>,
    pub(super) backup_disk: Mount,
    pub(super) folder: TempDir,
}

impl Drill {
    pub(super) fn start(seed: u64) -> Self {
        let (primary, folder) = (Site::start(3), tempfile::tempdir().expect("a folder"));
        let password = file(folder.path(), "password", PASSWORD);
        primary
            .cli(&format!("user create ada --roles admin --new-password-file {password}"))
            .expect("is created");
        let token = primary
            .cli(&format!("--user ada --password-file {password} token create ada"))
            .expect("is created");
        let token = token.trim().to_owned();
        let auth = format!("--token-file {}", file(folder.path(), "token", &token));
        let cli = |command: &str| drop(primary.cli(&format!("{auth} {command}")).expect(command));
        cli(&format!(
            "user create copier --roles admin --new-password-file {}",
            file(folder.path(), "copier", "the first password")
        ));
        let slots = create_schema(&mut eventually("a session", || primary.endpoint().sql(0)), cli);

        let mut drill = Self {
            primary,
            standby: Site::start(1),
            model: empty_model(&slots),
            readers: BTreeMap::new(),
            destination: Destination { path: String::new(), backups: BTreeMap::new(), is_damaged: false },
            excused: Excused::default(),
            random: StdRng::seed_from_u64(seed),
            token,
            auth,
            slots,
            backup_disk: Mount::new(&folder.path().join("backups"), DISK_MIB),
            folder,
        };
        let cursor = drill.mark();
        drill.readers =
            drill.model.keys().map(|source| (source.clone(), (cursor, Contents::new()))).collect();
        drill.change_destination();
        drill.start_standby();
        drill.write_during(|_| {});
        drill.back_up("");
        drill
    }

    pub(super) fn at_primary(&self, command: &str) -> Result<String, String> {
        self.primary.cli(&format!("{} {command}", self.auth))
    }

    pub(super) fn at_standby(&self, command: &str) -> Result<String, String> {
        self.standby.cli(&format!("{} {command}", self.auth))
    }

    /// The arguments with which a standby reaches the primary.
    pub(super) fn connection(&self) -> String {
        let (addrs, password) = (self.primary.endpoint().native, self.folder.path().join("copier"));
        format!("{addrs} --plaintext --primary-user copier --primary-password-file {}", password.display())
    }

    pub(super) fn start_standby(&self) {
        self.standby.cli(&format!("standby start {}", self.connection())).expect("the standby starts");
    }

    pub(super) fn change_destination(&mut self) {
        let _ = std::fs::remove_dir_all(&self.destination.path);
        let path = format!("{}/backups/{}", self.folder.path().display(), self.random.next_u32());
        self.destination = Destination { path, backups: BTreeMap::new(), is_damaged: false };
    }

    /// Writes a key outside the model, and returns its version, which is after all acknowledged writes.
    pub(super) fn mark(&self) -> Timestamp {
        eventually("a write to the primary", || {
            let client = self.primary.endpoint().client(&self.token, TEST_TIMEOUT)?;
            client.put("mark", "").map(|written| written.version).map_err(|error| error.to_string())
        })
    }

    /// Runs an action beside a writer. The action sees an empty model.
    pub(super) fn write_during(&mut self, action: impl FnOnce(&mut Self)) {
        let (mut model, token, stop) =
            (std::mem::take(&mut self.model), self.token.clone(), AtomicBool::new(false));
        let mut writer = Writer {
            sites: [self.primary.endpoint(), self.standby.endpoint()],
            token: &token,
            model: &mut model,
            slots: self.slots.clone(),
            random: StdRng::seed_from_u64(self.random.next_u64()),
            failures: 0,
            sessions: (None, None),
        };
        let writes_large = self.random.random_bool(0.15);
        std::thread::scope(|scope| {
            let (_stop, stop) = (StopOnDrop(&stop), &stop);
            scope.spawn(move || {
                writer.delete_large();
                for _ in (0..).take_while(|count| *count < WRITES_MIN || !stop.load(Ordering::Relaxed)) {
                    writer.write_any();
                    std::thread::sleep(Duration::from_millis(5));
                }
                if writes_large {
                    writer.write_large();
                }
            });
            action(self);
        });
        self.model = model;
    }

    /// Takes a backup, and records its contents. Only a destination of another cluster may refuse it.
    pub(super) fn back_up(&mut self, flags: &str) {
        let create =
            |drill: &Self| drill.at_primary(&format!("backup create {} {flags}", drill.destination.path));
        let printed = create(self).unwrap_or_else(|error| {
            assert!(self.excused.destination && error.contains("use a new destination"), "{error}");
            self.change_destination();
            create(self).expect("a new destination works")
        });
        let number = printed.split("backup ").skip(1).find_map(|rest| rest.split(' ').next()?.parse().ok());
        self.destination.backups.insert(number.expect(&printed), Some(self.model.clone()));
    }
}
