//! Takes one backup: decides whether the destination's chain can be continued, and describes the backup that `backup_writer` writes.

use super::backup_writer::Writer;
use super::run::{Run, persist};
use crate::kv::{history_is_gone, partitions_since};
use crate::replication::Replication;
use trandb_cluster::backup::Manifest;
use trandb_cluster::jobs::{Checkpoint, Destination, JOB_HOLD_MS, JobCommand, JobStep};
use trandb_cluster::metadata::JournalEntry;
use trandb_cluster::replication::Baseline;
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, ErrorCode, Timestamp};
use trandb_runtime::backup::{Repository, Tip};
use trandb_runtime::calendar::format_time;

/// Tries of a backup that loses its snapshot, or its number to a concurrent one.
const TRIES_MAX: u32 = 3;

/// Takes an incremental backup, and a full one if the chain is older than `full_every_ms` or cannot be continued.
pub(super) async fn back_up(
    run: &Run,
    destination: &Destination,
    full_every_ms: u64,
    hold_ms: u64,
) -> Result<String, Error> {
    let level = run.job()?.options.compression_level;
    let repository = run.open(destination, true).await?.with_compression(level);
    let mut tries = 1;
    let (manifest, reason) = loop {
        match write_backups(run, &repository, full_every_ms).await {
            Err(error) if error.code == ErrorCode::Conflict && tries < TRIES_MAX => tries += 1,
            written => break written?,
        }
    };

    let (name, from) = (destination.url.clone(), Some((manifest.upto, manifest.journal_next)));
    run.command(JobCommand::Hold { name: name.clone(), from, lasts_ms: hold_ms }).await?;
    run.step(JobStep::BackedUp(name, manifest.upto)).await?;
    Ok(format!(
        "{} backup {} up to {}, {} bytes{}",
        if manifest.since.is_some() { "incremental" } else { "full" },
        manifest.number,
        format_time(manifest.upto),
        manifest.bytes(),
        reason.map_or_else(String::new, |reason| format!("; it starts a new chain, because {reason}"))
    ))
}

/// Whether a read failed because its snapshot is no longer retained.
fn has_expired(error: &Error) -> bool {
    matches!(error.code, ErrorCode::Conflict | ErrorCode::NotFound)
}

/// Returns the last manifest, and the reason if the previous chain could not be continued.
async fn write_backups(
    run: &Run,
    repository: &Repository,
    full_every_ms: u64,
) -> Result<(Manifest, Option<String>), Error> {
    let cluster = run.kv.cluster_id().unwrap_or_default();
    let is_enough = |manifest: &Manifest| {
        manifest.since.is_none()
            || manifest.upto.millis().saturating_sub(manifest.base_at.millis()) < full_every_ms
    };
    let mut tip = repository.prepare(cluster).await?;
    if let Some(manifest) = resume(run, repository, &tip).await? {
        if is_enough(&manifest) {
            return Ok((manifest, None));
        }
        tip = Tip { next: manifest.number + 1, previous: Some(Ok(manifest)) };
    }

    let hold = &run.hold();
    let baseline = persist(|context| {
        Box::pin(async move { Replication::of(&run.kv).baseline(hold.clone(), JOB_HOLD_MS, &context).await })
    })
    .await?;
    let (mut number, mut reason) = (tip.next, None);
    match tip.previous {
        None => {}
        Some(Err(damage)) => reason = Some(damage.to_string()),
        // The old chain is completed also before a full backup, so that the moments between the two can be restored.
        Some(Ok(previous)) => match continue_chain(run, repository, &previous, &baseline).await? {
            Ok(manifest) if is_enough(&manifest) => return Ok((manifest, None)),
            Ok(_) => number += 1,
            Err(obstacle) => reason = Some(obstacle),
        },
    }
    if let Some(reason) = &reason {
        tracing::warn!(
            destination = repository.url(),
            reason,
            "the chain cannot be continued, so a full backup is taken"
        );
    }

    run.phase("writing a full backup", baseline.bytes);
    let state = run.context.system();
    let manifest =
        Manifest { metadata: Some(baseline.metadata.clone()), ..describe(&state, number, &baseline, None) };
    let writer = Writer::new(run, repository, manifest, &baseline.partitions, baseline.journal_next);
    Ok((writer.write().await?, reason))
}

/// Completes the backup that an earlier attempt was writing, if its snapshot and its files still exist.
async fn resume(run: &Run, repository: &Repository, tip: &Tip) -> Result<Option<Manifest>, Error> {
    let Some(Checkpoint::Backup(checkpoint)) = run.checkpoint(repository.url()) else { return Ok(None) };
    let draft = match checkpoint.draft.clone() {
        Some(name) => repository.read_manifest(name).await?.ok(),
        None => None,
    };
    let previous = tip.previous.as_ref().and_then(|previous| previous.as_ref().ok());

    let mut resumed = None;
    if let Some(mut manifest) = draft {
        manifest.files.extend(checkpoint.files.iter().cloned());
        let has_base = match (manifest.since, previous) {
            (None, _) => true,
            (Some(_), Some(previous)) => {
                manifest.follows(previous) && obstacle(run, repository, previous).await?.is_none()
            }
            (Some(_), None) => false,
        };
        if previous
            .is_some_and(|previous| (previous.number, previous.upto) == (manifest.number, manifest.upto))
        {
            // The attempt ended just after its commit.
            resumed = previous.cloned();
        } else if manifest.number == tip.next && has_base && repository.check_files(&manifest).await?.is_ok()
        {
            let from = Some((manifest.since.unwrap_or(manifest.upto), checkpoint.journal_from));
            run.command(JobCommand::Hold { name: run.hold(), from, lasts_ms: JOB_HOLD_MS }).await?;
            run.phase(
                &format!("continuing backup {} after {} files", manifest.number, manifest.files.len()),
                0,
            );
            return match Writer::resume(run, repository, manifest, checkpoint).write().await {
                Ok(manifest) => Ok(Some(manifest)),
                Err(error) if has_expired(&error) => Ok(None),
                Err(error) => Err(error),
            };
        }
    }
    run.save_checkpoint(repository.url(), None).await?;
    Ok(resumed)
}

/// The reason why no increment can follow a backup.
async fn obstacle(run: &Run, repository: &Repository, previous: &Manifest) -> Result<Option<String>, Error> {
    if let Err(foreign) = run.context.system().check_backup(previous.upto, previous.origin) {
        return Ok(Some(format!("backup {} {foreign}", previous.number)));
    }
    let checked = repository.check_base(previous, &run.context.jobs.backup_chains).await?;
    Ok(checked.err().map(|damage| damage.to_string()))
}

/// Writes an increment, or returns the reason why there can be none.
async fn continue_chain(
    run: &Run,
    repository: &Repository,
    previous: &Manifest,
    baseline: &Baseline,
) -> Result<Result<Manifest, String>, Error> {
    run.phase("writing an incremental backup", 0);
    if let Some(reason) = obstacle(run, repository, previous).await? {
        return Ok(Err(reason));
    }
    match incremental(run, repository, previous, baseline).await {
        // A backup that has lost its number starts again from the one that took it.
        Err(error) if has_expired(&error) && repository.manifest(previous.number + 1).await?.is_err() => {
            Ok(Err(format!(
                "the history since {} has expired ({}), so the moments in between cannot be restored",
                format_time(previous.upto),
                error.message
            )))
        }
        written => written.map(Ok),
    }
}

async fn incremental(
    run: &Run,
    repository: &Repository,
    previous: &Manifest,
    baseline: &Baseline,
) -> Result<Manifest, Error> {
    let state = run.context.system();
    let entries = state.jobs.journal.since(previous.journal_next).ok_or_else(history_is_gone)?;
    // A change that was still being proposed at the previous backup has an earlier timestamp, but no data before it.
    let late =
        |entry: &JournalEntry| JournalEntry { at: entry.at.max(previous.upto.plus(1)), ..entry.clone() };
    let changes = entries
        .take(baseline.journal_next.saturating_sub(previous.journal_next) as usize)
        .map(late)
        .collect();

    let described = describe(&state, previous.number + 1, baseline, Some(previous.upto));
    let manifest = Manifest { base: previous.base, base_at: previous.base_at, changes, ..described };
    let partitions = partitions_since(&state, previous.journal_next)?;
    Writer::new(run, repository, manifest, &partitions, previous.journal_next).write().await
}

/// The fields that full and incremental backups share. `state` is not older than the baseline.
fn describe(state: &SystemState, number: u64, baseline: &Baseline, since: Option<Timestamp>) -> Manifest {
    let settings =
        || state.jobs.setting_changes.history(&state.layout.settings, since.unwrap_or(baseline.at));
    Manifest {
        number,
        base: number,
        base_at: baseline.at,
        cluster: baseline.cluster,
        cluster_version: state.version().number(),
        since,
        upto: baseline.at,
        metadata: None,
        changes: Vec::new(),
        journal_next: baseline.journal_next,
        files: Vec::new(),
        origin: baseline.origin,
        settings: Some(settings()),
    }
}
