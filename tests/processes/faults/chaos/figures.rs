//! The table of results that a run prints at its end.

use super::settings;
use std::fmt::Display;
use std::io::Write;
use std::time::Duration;

/// One line of a [`Figures`] table.
struct Line {
    name: String,
    value: String,
    limit: String,
    kept: bool,
    /// Whether a missed limit fails the run even in lenient mode.
    strict: bool,
}

/// The measurements of a run, and their limits.
pub(crate) struct Figures {
    title: &'static str,
    lines: Vec<Line>,
}

impl Figures {
    /// An empty table.
    pub(crate) fn new(title: &'static str) -> Self {
        Self { title, lines: Vec::new() }
    }

    /// Adds a value that has no limit.
    pub(crate) fn note(&mut self, name: impl Into<String>, value: impl Display) {
        self.push(name, value, String::new(), true, false);
    }

    /// Adds a duration that must not exceed `limit`.
    pub(crate) fn within(&mut self, name: impl Into<String>, value: Duration, limit: Duration) {
        self.push(name, format_args!("{value:.1?}"), format!("<= {limit:?}"), value <= limit, false);
    }

    /// Adds a number that must not exceed `limit`.
    pub(crate) fn at_most(&mut self, name: impl Into<String>, value: f64, limit: f64) {
        self.push(name, format_args!("{value:.1}"), format!("<= {limit}"), value <= limit, false);
    }

    /// Adds a safety requirement, which applies even in lenient mode.
    pub(crate) fn must<T: Display + PartialEq>(&mut self, name: impl Into<String>, value: T, wanted: T) {
        let kept = value == wanted;
        self.push(name, value, format!("= {wanted}"), kept, true);
    }

    /// Adds the median, the 99th percentile and the maximum of `samples`. `p99` is an optional limit for the 99th percentile.
    pub(crate) fn spread(&mut self, name: &str, samples: &[Duration], p99: Option<Duration>) {
        let Some(spread) = Spread::of(samples) else {
            return self.push(name, "no samples", "some".to_owned(), false, true);
        };
        self.note(format!("{name}, samples"), samples.len());
        self.note(format!("{name}, p50"), format_args!("{:.1?}", spread.p50));
        match p99 {
            Some(limit) => self.within(format!("{name}, p99"), spread.p99, limit),
            None => self.note(format!("{name}, p99"), format_args!("{:.1?}", spread.p99)),
        }
        self.note(format!("{name}, max"), format_args!("{:.1?}", spread.max));
    }

    fn push(
        &mut self,
        name: impl Into<String>,
        value: impl Display,
        limit: String,
        kept: bool,
        strict: bool,
    ) {
        self.lines.push(Line { name: name.into(), value: value.to_string(), limit, kept, strict });
    }

    /// Prints the table, and fails the run if a limit was missed.
    pub(crate) fn finish(self) {
        let name_width = self.lines.iter().map(|line| line.name.chars().count()).max().unwrap_or(0);
        let value_width = self.lines.iter().map(|line| line.value.chars().count()).max().unwrap_or(0);
        println!("\n{} ({})", self.title, settings::programs().display());
        for line in &self.lines {
            let verdict = match (line.limit.is_empty(), line.kept) {
                (true, _) => "",
                (false, true) => "kept",
                (false, false) => "MISSED",
            };
            let text = format!(
                "  {:name_width$}  {:>value_width$}  {:12} {verdict}",
                line.name, line.value, line.limit
            );
            println!("{}", text.trim_end());
        }
        self.append_to_proof_table();
        let missed: Vec<&str> = self
            .lines
            .iter()
            .filter(|line| !line.kept && (line.strict || !settings::is_lenient()))
            .map(|line| line.name.as_str())
            .collect();
        assert!(missed.is_empty(), "missed: {}", missed.join(", "));
    }

    /// Under `just proof`, appends each figure that has a limit to that recipe's table, as a line of tab-separated cells.
    fn append_to_proof_table(&self) {
        let Some(table) = std::env::var_os("TRANDB_PROOF") else { return };
        let promised = self.lines.iter().filter(|line| !line.limit.is_empty());
        let rows: String = promised
            .map(|Line { name, value, limit, kept, .. }| {
                format!("{name} {limit}\t{value}\t{}\n", if *kept { "pass" } else { "FAIL" })
            })
            .collect();
        let opened = std::fs::OpenOptions::new().append(true).open(table);
        opened
            .and_then(|mut table| table.write_all(rows.as_bytes()))
            .expect("the table of `just proof` is there");
    }
}

/// Nearest-rank percentiles: each one is an actual sample.
pub(crate) struct Spread {
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    pub(crate) max: Duration,
}

impl Spread {
    /// Returns `None` if there are no samples.
    pub(crate) fn of(samples: &[Duration]) -> Option<Self> {
        let mut sorted = samples.to_vec();
        sorted.sort_unstable();
        let max = *sorted.last()?;
        let rank = |percent: usize| sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1];
        Some(Self { p50: rank(50), p99: rank(99), max })
    }
}

#[test]
fn percentiles_are_by_rank() {
    let samples: Vec<Duration> = (1..=20).rev().map(Duration::from_millis).collect();
    let spread = Spread::of(&samples).expect("there are samples");
    let found = [spread.p50, spread.p99, spread.max].map(|found| found.as_millis());
    assert_eq!(found, [10, 20, 20]);
    assert!(Spread::of(&[]).is_none());
}

#[test]
fn a_violated_requirement_fails_the_run() {
    let mut figures = Figures::new("safety");
    figures.must("lost", 0, 0);
    figures.finish();
    let mut figures = Figures::new("safety");
    figures.must("lost", 1, 0);
    let failed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| figures.finish()));
    assert!(failed.is_err());
}
