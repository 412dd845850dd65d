//! Verifies and prunes a destination.

use super::run::Run;
use std::ops::RangeInclusive;
use trandb_cluster::Error;
use trandb_cluster::jobs::Destination;
use trandb_runtime::backup::Pruned;

/// Characters of the problems that a verification lists, so that its conclusion fits into the job's message.
const PROBLEM_CHARS_MAX: usize = 3000;

/// The newest ranges of restorable backups that it lists.
const RANGES_MAX: usize = 10;

/// Reads and decodes every file of every backup.
pub(super) async fn verify(run: &Run, destination: &Destination) -> Result<String, Error> {
    let repository = run.open(destination, false).await?;
    let extent = repository.existing().await?;
    let (first, last) = extent.numbers.into_inner();
    run.phase(&format!("verifying backups {first} to {last}"), repository.bytes_from(first).await?);
    let mut report = repository.verify(first..=last, &|bytes| run.advance(bytes)).await?;

    // Backups that were pruned meanwhile are not damaged.
    let oldest = *repository.existing().await?.numbers.start();
    if oldest > first && oldest <= last && !report.problems.is_empty() {
        report = repository.verify(oldest..=last, &|_| ()).await?;
    }
    let problems =
        report.problems.into_iter().filter(|(number, _)| *number >= oldest).map(|(_, damage)| damage);
    let problems: Vec<String> =
        extent.damage.into_iter().chain(problems).map(|damage| damage.to_string()).collect();
    if problems.is_empty() {
        return Ok(format!("backups {first} to {last} are intact, with {} data files", report.files));
    }
    Err(Error::invalid(format!(
        "{:.PROBLEM_CHARS_MAX$}\n{}",
        problems.join("\n"),
        conclusion(&report.restorable, last)
    )))
}

/// Says which backups of a damaged destination can be restored, and what to do.
fn conclusion(restorable: &[RangeInclusive<u64>], last: u64) -> String {
    const NEW_CHAIN: &str = "`trandb backup create --full` starts a new chain";
    let Some(newest) = restorable.last().map(|range| *range.end()) else {
        return format!("no backup can be restored; {NEW_CHAIN}");
    };
    let name = |range: &RangeInclusive<u64>| match range.start() == range.end() {
        true => range.start().to_string(),
        false => format!("{} to {}", range.start(), range.end()),
    };
    let skipped = restorable.len().saturating_sub(RANGES_MAX);
    let ranges: Vec<String> = restorable[skipped..].iter().map(name).collect();
    format!(
        "restorable backups: {}{}; `trandb restore --backup {newest}` restores the newest of them, and {NEW_CHAIN}{}",
        if skipped > 0 { "…, " } else { "" },
        ranges.join(", "),
        if newest == last { "; `trandb backup prune` removes damaged chains when they expire" } else { "" }
    )
}

/// Deletes the backups that are not needed to restore the last `keep_ms`.
pub(super) async fn prune(run: &Run, destination: &Destination, keep_ms: u64) -> Result<String, Error> {
    let now = run.now().await?;
    let (repository, keep_from) =
        (run.open(destination, false).await?, now.minus_millis(keep_ms.min(now.millis())));
    run.phase("pruning", 0);
    let Pruned { deleted, obstacle, unreadable } =
        repository.prune(keep_from, &|bytes| run.advance(bytes)).await?;

    let mut result = format!("{deleted} {} deleted", if deleted == 1 { "backup" } else { "backups" });
    if let Some(damage) = unreadable {
        result += &format!(
            "; {damage}, so the files of its expired chain stay: delete that manifest, and prune again"
        );
    }
    match obstacle {
        None => Ok(result),
        Some(damage) => Err(Error::invalid(format!(
            "{result}; expired backups were kept, because no newer chain verifies: {damage}; `trandb backup create --full` starts a new chain"
        ))),
    }
}
