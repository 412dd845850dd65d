//! Progress display for long transfers: a bar on a terminal, and a final summary.

use indicatif::{ProgressBar, ProgressStyle};
use std::time::Duration;
use tokio::time::Instant;

/// The interval at which the bar is redrawn while its numbers are unchanged.
const REDRAW: Duration = Duration::from_millis(500);

/// Shows the rows and bytes transferred. Nothing is drawn without a terminal.
pub(crate) struct Meter {
    bar: ProgressBar,
    began: Instant,
}

impl Meter {
    /// `bytes_total` is the size of the transfer, if known.
    pub(crate) fn new(bytes_total: Option<u64>) -> Self {
        let (bar, template) = match bytes_total {
            Some(total) => (ProgressBar::new(total), "{wide_bar} {bytes}/{total_bytes}, {msg}, {eta} left"),
            None => (ProgressBar::no_length(), "{spinner} {bytes}, {msg}, {elapsed}"),
        };
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        bar.enable_steady_tick(REDRAW);
        Self { bar, began: Instant::now() }
    }

    pub(crate) fn show(&self, bytes: u64, message: String) {
        self.bar.set_position(bytes);
        self.bar.set_message(message);
    }

    /// Prints a message above the bar.
    pub(crate) fn say(&self, line: &str) {
        self.bar.suspend(|| eprintln!("trandb: {line}"));
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Formats a row count with the elapsed time and the rate per second.
    pub(crate) fn rate(&self, rows: u64) -> String {
        let seconds = self.elapsed().as_secs_f64();
        let unit = if rows == 1 { "row" } else { "rows" };
        format!("{rows} {unit} in {seconds:.1} s ({:.0}/s)", rows as f64 / seconds.max(0.001))
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
