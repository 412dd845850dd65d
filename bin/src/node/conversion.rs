//! Shows the progress of copying checkpoints to another storage engine: as a bar on a terminal, otherwise as periodic log lines.

use std::io::IsTerminal;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_runtime::engine::{Conversion, ProgressCallback};

/// The interval between log lines.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// Returns the callback that displays a conversion's progress.
pub(super) fn progress_callback() -> ProgressCallback {
    if std::io::stderr().is_terminal() {
        // Created on the first progress report.
        let bar = std::sync::OnceLock::new();
        return Arc::new(move |conversion| show(bar.get_or_init(|| new_bar(conversion)), conversion));
    }
    let last = Mutex::new(None);
    Arc::new(move |conversion| {
        // The guarded value is always consistent, so poisoning can be ignored.
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if is_due(&mut last, conversion, Instant::now()) {
            let Conversion { copied, partitions, versions, .. } = conversion;
            tracing::info!(copied, partitions, versions, "copying checkpoints");
        }
    })
}

fn new_bar(conversion: &Conversion) -> indicatif::ProgressBar {
    let bar = indicatif::ProgressBar::new(conversion.partitions as u64);
    let style = indicatif::ProgressStyle::with_template("{prefix} {wide_bar} {pos}/{len} partitions {msg}");
    bar.set_style(style.expect("the template is well-formed"));
    bar.set_prefix(format!("checkpoints from {} to {}", conversion.from, conversion.to));
    bar
}

fn show(bar: &indicatif::ProgressBar, conversion: &Conversion) {
    bar.set_position(conversion.copied as u64);
    bar.set_message(format!("{} versions", conversion.versions));
    if conversion.copied == conversion.partitions {
        bar.finish();
    }
}

/// Whether to log a line: at the start, periodically, and at the end.
fn is_due(last: &mut Option<Instant>, conversion: &Conversion, now: Instant) -> bool {
    let done = conversion.copied == conversion.partitions;
    let due = done || last.is_none_or(|last| now - last >= LINE_EVERY);
    if due {
        *last = Some(now);
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_runtime::config::EngineKind;

    fn conversion(copied: usize) -> Conversion {
        Conversion { from: EngineKind::Sled, to: EngineKind::Fjall, partitions: 3, copied, versions: 7 }
    }

    #[test]
    fn logs_at_start_periodically_and_at_end() {
        let start = Instant::now();
        let mut last = None;
        let due = [(0, 0), (0, 1), (5, 1), (6, 2), (9, 2), (10, 2), (11, 3)]
            .map(|(at, copied)| is_due(&mut last, &conversion(copied), start + Duration::from_secs(at)));
        assert_eq!(due, [true, false, true, false, false, true, true]);
    }

    #[test]
    fn bar_tracks_conversion_progress() {
        let bar = new_bar(&conversion(0));
        bar.set_draw_target(indicatif::ProgressDrawTarget::hidden());
        show(&bar, &conversion(2));
        assert_eq!((bar.position(), bar.length(), bar.is_finished()), (2, Some(3), false));
        show(&bar, &conversion(3));
        assert!(bar.is_finished() && bar.message() == "7 versions");
    }
}
