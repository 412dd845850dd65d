//! Timestamps as calendar times, and cron expressions. Both are in UTC.

use chrono::{DateTime, SecondsFormat, Utc};
use croner::Cron;
use trandb_cluster::Timestamp;
use trandb_cluster::jobs::Recurrence;

/// Milliseconds fill the high 46 bits of a timestamp.
const MILLIS_END: u64 = 1 << 46;

/// The shortest interval of a continuous backup.
const INTERVAL_MS_MIN: u64 = 1000;

fn time_of(timestamp: Timestamp) -> DateTime<Utc> {
    DateTime::from_timestamp_millis(timestamp.millis() as i64).unwrap_or_default()
}

/// Formats a timestamp's millisecond as RFC 3339.
pub fn format_time(timestamp: Timestamp) -> String {
    time_of(timestamp).to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// Parses a timestamp's number, or an RFC 3339 time, which stands for the start of its millisecond.
///
/// # Errors
/// A message that shows the expected format.
pub fn parse_time(text: &str) -> Result<Timestamp, String> {
    let from_time = || {
        let millis = DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis();
        u64::try_from(millis).ok().filter(|millis| *millis < MILLIS_END).map(Timestamp::from_millis)
    };
    text.parse().ok().or_else(from_time).ok_or_else(|| {
        format!("{text:?} is neither a version nor a time with a time zone, such as 2026-01-31T08:30:00Z")
    })
}

/// The next run of a schedule whose previous run started at `previous`.
///
/// # Errors
/// A message that explains why the schedule never runs.
pub fn next_run(recurrence: &Recurrence, previous: Timestamp) -> Result<Timestamp, String> {
    match recurrence {
        Recurrence::Every(ms) if *ms < INTERVAL_MS_MIN => Err("the interval must be at least 1s".to_owned()),
        Recurrence::Every(ms) => Ok(previous.plus_millis((*ms).min(MILLIS_END - 1))),
        Recurrence::Cron(text) => {
            let second = time_of(Timestamp::from_millis(previous.millis() / 1000 * 1000));
            let next = text.parse::<Cron>().and_then(|cron| cron.find_next_occurrence(&second, false));
            let next = next.map_err(|error| match error {
                croner::errors::CronError::TimeSearchLimitExceeded => {
                    format!("invalid cron expression {text:?}: that date never occurs")
                }
                error => format!("invalid cron expression {text:?}: {error}"),
            })?;
            Ok(Timestamp::from_millis(next.timestamp_millis().unsigned_abs().min(MILLIS_END - 1)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_need_a_zone_and_survive_formatting() {
        let time = parse_time("2026-03-01T01:30:00.250+02:00").unwrap();
        assert_eq!(format_time(time), "2026-02-28T23:30:00.250Z");
        assert_eq!(parse_time(&time.to_string()), Ok(time));
        for bad in ["2026-03-01T01:30:00", "yesterday", "1969-01-01T00:00:00Z", "9999-01-01T00:00:00Z", ""] {
            assert!(parse_time(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn cron_runs_strictly_after_the_previous_run() {
        let next = |cron: &str, previous| {
            next_run(&Recurrence::Cron(cron.to_owned()), parse_time(previous).unwrap()).map(format_time)
        };
        assert_eq!(next("0 3 * * *", "2026-01-31T03:00:00.400Z").unwrap(), "2026-02-01T03:00:00.000Z");
        assert_eq!(next("@hourly", "2026-01-31T03:59:59.999Z").unwrap(), "2026-01-31T04:00:00.000Z");
        assert!(next("0 0 31 2 *", "2026-01-01T00:00:00Z").is_err());
        assert!(next("every day", "2026-01-01T00:00:00Z").is_err());
    }
}
