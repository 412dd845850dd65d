//! A partition's state machine, with its checkpoint.

use crate::args::{named, next, optional};
use crate::shared::disk::Disk;
use bytes::Bytes;
use goldenscript::{ArgumentConsumer, Command, Context};
use std::error::Error;
use std::fmt::Write as _;
use trandb_cluster::change::{Append, Change, Increment, Overwrite};
use trandb_cluster::command::{Applied, Command as Entry, Condition, Write, WriteBatch, WriteOutcome};
use trandb_cluster::mvcc::{StoredVersion, Version};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{TxnEntry, TxnStep};
use trandb_cluster::wire::RangeScan;
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};

#[test]
fn partition() {
    crate::run_all::<Runner>("partition");
}

#[derive(Default)]
struct Runner {
    state: PartitionState,
    disk: Disk,
}

fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

fn name(key: &EncodedKey) -> String {
    String::from_utf8_lossy(key.user_bytes()).into_owned()
}

fn show(version: &Version) -> String {
    let value = version.value.as_ref().map_or("deleted".into(), |value| String::from_utf8_lossy(value));
    let end = version.ends.map_or(String::new(), |end| format!(" until @{end}"));
    // A run stores no log indexes.
    let index = if version.index == 0 { String::new() } else { format!(" i{}", version.index) };
    format!("{value}@{}{index}{end}", version.timestamp)
}

fn show_stored(stored: &[StoredVersion]) -> String {
    stored
        .iter()
        .filter(|one| !one.key.is_internal())
        .map(|one| format!("{}={}\n", name(&one.key), show(&one.version)))
        .collect()
}

fn condition(text: &str) -> Result<Condition, Box<dyn Error>> {
    Ok(match text {
        "absent" => Condition::Absent,
        "present" => Condition::Present,
        version => Condition::Version(version.parse()?),
    })
}

fn write(target: &str, value: Option<&str>) -> Result<Write, Box<dyn Error>> {
    let (target, condition) = match target.split_once('@') {
        Some((target, text)) => (target, condition(text)?),
        None => (target, Condition::Any),
    };
    let value = value.map(|value| Bytes::copy_from_slice(value.as_bytes()));
    Ok(Write::new(key(target), value, condition))
}

impl Runner {
    /// write INDEX t=TIMESTAMP [floor=TIMESTAMP] [until=TIMESTAMP] [KEY[@CONDITION]=VALUE | KEY[@CONDITION]]...: puts and deletes.
    fn write(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String, Box<dyn Error>> {
        let index = next(args)?;
        let timestamp = named(args, "t")?;
        let gc_floor = optional(args, "floor")?.unwrap_or_default();
        let lifetime = optional(args, "until")?.map(Lifetime::Until);
        let mut writes = Vec::new();
        for argument in args.by_ref() {
            writes.push(match argument {
                goldenscript::Argument::KeyValue(key, value) => write(key, Some(value))?,
                goldenscript::Argument::Positional(key) => write(key, None)?,
                other => return Err(format!("what is {other}").into()),
            });
        }
        let writes = writes.into_iter().map(|write| Write { lifetime, ..write }).collect();
        self.apply(index, WriteBatch { timestamp, gc_floor, writes })
    }

    /// change INDEX t=TIMESTAMP [until=TIMESTAMP] KEY[@CONDITION] increment=BY | append=BYTES | overwrite=BYTES offset=N [expected=BYTES]
    fn change(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String, Box<dyn Error>> {
        let index = next(args)?;
        let timestamp = named(args, "t")?;
        let text = |text: String| Bytes::from(text);
        let change = if let Some(by) = optional(args, "increment")? {
            Change::Increment(Increment { by })
        } else if let Some(bytes) = optional(args, "append")? {
            Change::Append(Append { bytes: text(bytes) })
        } else {
            let expected = optional(args, "expected")?.map(text);
            let (offset, bytes) = (named(args, "offset")?, text(named(args, "overwrite")?));
            Change::Overwrite(Overwrite { offset, bytes, expected })
        };
        let lifetime = optional(args, "until")?.map(Lifetime::Until);
        let target: String = next(args)?;
        let writes = vec![Write { change: Some(change), lifetime, ..write(&target, None)? }];
        self.apply(index, WriteBatch { timestamp, gc_floor: Timestamp::ZERO, writes })
    }

    fn apply(&mut self, index: u64, batch: WriteBatch) -> Result<String, Box<dyn Error>> {
        Ok(match self.disk.apply(&mut self.state, index, Entry::Write(batch)) {
            Applied::StaleTimestamp(last) => format!("stale, last is {last}"),
            Applied::Txns(answers) => return Err(format!("writes were answered with {answers:?}").into()),
            Applied::Writes(outcomes) => outcomes
                .into_iter()
                .map(|outcome| match outcome {
                    WriteOutcome::Done { version, previous: None } => format!("done @{version}\n"),
                    WriteOutcome::Done { version, previous: Some(old) } => {
                        format!("done @{version} after @{old}\n")
                    }
                    WriteOutcome::Blocked(blocker) => format!("blocked by {}\n", blocker.txn),
                    WriteOutcome::Dropped => "dropped\n".to_owned(),
                    WriteOutcome::Moved => "moved\n".to_owned(),
                    WriteOutcome::Changed { version, previous, result } => {
                        let after = previous.map_or(String::new(), |old| format!(" after @{old}"));
                        format!("{result} @{version}{after}\n")
                    }
                    WriteOutcome::Misfit(error) => format!("{}\n", trandb_cluster::Error::from(error)),
                    WriteOutcome::ConditionFailed { current: None } => "failed, absent\n".to_owned(),
                    WriteOutcome::ConditionFailed { current: Some(current) } => {
                        format!("failed, is @{current}\n")
                    }
                })
                .collect(),
        })
    }

    /// drop INDEX t=TIMESTAMP: a step of the removal of all keys.
    fn drop_keys(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String, Box<dyn Error>> {
        let steps =
            vec![TxnStep::DropKeys { keyspace: KeyspaceId::DEFAULT, at_once: false, keeps_history: false }];
        let (timestamp, gc_floor) = (named(args, "t")?, Timestamp::ZERO);
        let entry =
            TxnEntry { timestamp, gc_floor, steps, has_leases: false, packs_outcomes: true, in_steps: true };
        match self.disk.apply(&mut self.state, next(args)?, Entry::Txn(entry)) {
            Applied::Txns(answers) => Ok(format!("{answers:?}")),
            other => Err(format!("a step was answered with {other:?}").into()),
        }
    }

    fn read(&mut self, command: &str, args: &mut ArgumentConsumer<'_>) -> Result<String, Box<dyn Error>> {
        let at = optional(args, "at")?.unwrap_or(Timestamp::MAX);
        Ok(match command {
            // get KEY [at=TIMESTAMP]
            "get" => match self.disk.get(&mut self.state, &key(&next::<String>(args)?), at) {
                Some(found) => format!("{}@{}", String::from_utf8_lossy(&found.value), found.version),
                None => "nothing".to_owned(),
            },
            // exists KEY
            "exists" => match self.state.exists(&key(&next::<String>(args)?)).expect("all is in memory") {
                Some(found) => format!("@{}", found.version),
                None => "no".to_owned(),
            },
            // scan [start=KEY] [end=KEY] [at=T] [limit=N] [bytes=N] [keys_only=true] [reverse=true]
            _ => {
                let page = self.disk.scan(
                    &mut self.state,
                    RangeScan {
                        start: key(args.take_key("start").unwrap_or_default()),
                        end: args.take_key("end").map(key),
                        at,
                        limit: optional(args, "limit")?.unwrap_or(100),
                        bytes_max: optional(args, "bytes")?.unwrap_or(1 << 20),
                        keys_only: optional(args, "keys_only")?.unwrap_or(false),
                        is_reverse: optional(args, "reverse")?.unwrap_or(false),
                    },
                );
                let mut out = String::new();
                for (key, found) in &page.entries {
                    writeln!(
                        out,
                        "{}={}@{}",
                        name(key),
                        String::from_utf8_lossy(&found.value),
                        found.version
                    )?;
                }
                out + if page.more { "and more" } else { "end" }
            }
        })
    }

    fn checkpoint(
        &mut self,
        command: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, Box<dyn Error>> {
        let Self { state, disk } = self;
        Ok(match command {
            "begin" => {
                disk.begin(state);
                format!("up to i{}", state.applied())
            }
            // step [bytes=N]
            "step" => {
                let versions = disk.step(state, optional(args, "bytes")?.unwrap_or(usize::MAX));
                versions.map_or("none".to_owned(), |versions| show_stored(&versions))
            }
            "commit" => show_stored(&disk.commit(state)),
            "fail" => {
                disk.fail(state);
                String::new()
            }
            // crash: returns to the committed checkpoint.
            "crash" => {
                *state = disk.open();
                self.status()?
            }
            // checkpoint: all steps at once.
            _ => show_stored(&disk.checkpoint(state)),
        })
    }

    fn status(&self) -> Result<String, Box<dyn Error>> {
        let state = &self.state;
        Ok(format!(
            "i{} last @{} floor @{}, {} live keys, {} versions",
            state.applied(),
            state.last_timestamp(),
            state.gc_floor(),
            state.live_keys(),
            state.versions()
        ))
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let output = match command.name.as_str() {
            "write" => self.write(&mut args)?,
            "change" => self.change(&mut args)?,
            "drop" => self.drop_keys(&mut args)?,
            "skip" => {
                self.state.skip(next(&mut args)?);
                String::new()
            }
            command @ ("get" | "exists" | "scan") => self.read(command, &mut args)?,
            "gc" => format!("{} gone", self.state.gc_step(next(&mut args)?)),
            "status" => self.status()?,
            // dump: every version in memory.
            "dump" => show_stored(&self.state.dump()),
            // evict: two passes, of which the first clears the reference bits.
            "evict" => {
                (0..2).for_each(|_| _ = self.state.evict_step(usize::MAX));
                self.status()?
            }
            // digest INDEX
            "digest" => match self.state.digest_at(next(&mut args)?) {
                Some((digest, keys)) => format!("{digest} of {keys}"),
                None => "unknown".to_owned(),
            },
            command @ ("begin" | "step" | "commit" | "fail" | "checkpoint" | "crash") => {
                self.checkpoint(command, &mut args)?
            }
            name => return Err(format!("no command {name}").into()),
        };
        args.reject_next()?;
        Ok(output)
    }

    fn end_command(&mut self, _: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        assert_eq!(self.state.digest(), self.state.recompute_digest(), "the digest drifted");
        Ok(String::new())
    }
}
