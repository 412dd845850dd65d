//! The items of `.datetime()`. Unlike `to_timestamp`, it follows the SQL standard: the text must match the template exactly.

use super::evaluator::{Flow, Stop, fail, state::INVALID_DATETIME_ARGUMENT};
use std::cmp::Ordering;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::parse_template;
use trandb_sql_types::value::{DAY, Value, to_text, zone};

const SECOND: i64 = 1_000_000;

/// A date, a time of day, or both.
#[derive(Clone, Copy)]
pub(super) struct DateTime {
    /// Since 2000-01-01.
    days: Option<i64>,
    /// Since midnight.
    micros: Option<i64>,
    /// Minutes ahead of UTC.
    offset: Option<i64>,
}

/// The templates of ISO 8601.
fn standard_templates() -> impl Iterator<Item = String> {
    let times = ["", ".US"]
        .into_iter()
        .flat_map(|fraction| ["", "TZH", "TZH:TZM"].map(|zone| format!("HH24:MI:SS{fraction}{zone}")));
    let times =
        times.flat_map(|time| ["YYYY-MM-DD\"T\"", "YYYY-MM-DD ", ""].map(|date| format!("{date}{time}")));
    std::iter::once("YYYY-MM-DD".to_owned()).chain(times)
}

impl DateTime {
    pub(super) fn parse(text: &str, template: Option<&str>) -> Flow<Self> {
        let Some(template) = template else {
            let unknown = || {
                Stop::Error(SqlError::new(
                    INVALID_DATETIME_ARGUMENT,
                    format!("datetime format is not recognized: \"{text}\""),
                ))
            };
            return standard_templates()
                .find_map(|template| Self::parse(text, Some(&template)).ok())
                .ok_or_else(unknown);
        };
        let parsed = parse_template(text, template, true).map_err(Stop::Error)?;
        if !parsed.has_time && (parsed.has_zone || !parsed.has_date) {
            return fail(
                state::INVALID_DATETIME_FORMAT,
                "datetime format has neither a time nor a plain date",
            );
        }
        Ok(Self {
            days: parsed.has_date.then_some(parsed.days),
            micros: parsed.has_time.then_some(parsed.micros),
            offset: parsed.offset.map(|seconds| i64::from(seconds / 60)),
        })
    }

    pub(super) fn type_name(self) -> &'static str {
        match (self.days, self.micros, self.offset) {
            (_, None, _) => "date",
            (None, _, None) => "time without time zone",
            (None, _, Some(_)) => "time with time zone",
            (Some(_), _, None) => "timestamp without time zone",
            (Some(_), _, Some(_)) => "timestamp with time zone",
        }
    }

    pub(super) fn to_text(self) -> String {
        let date = self.days.map(|days| to_text(&Value::Date(days as i32), Type::Date));
        let time = self.micros.map(|micros| to_text(&Value::Time(micros), Type::Time));
        let offset = self.offset.map(|offset| {
            format!("{}{:02}:{:02}", if offset < 0 { '-' } else { '+' }, offset.abs() / 60, offset.abs() % 60)
        });
        date.into_iter().chain(time).collect::<Vec<_>>().join("T") + &offset.unwrap_or_default()
    }

    /// None if only one of the two has a date.
    pub(super) fn compare(self, other: Self, may_use_zone: bool) -> Result<Option<Ordering>> {
        if self.days.is_some() != other.days.is_some() {
            return Ok(None);
        }
        let needs_zone = self.offset.is_some() != other.offset.is_some();
        if needs_zone && !may_use_zone {
            let message = format!(
                "cannot compare {} with {} without time zone usage",
                self.type_name(),
                other.type_name()
            );
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message).hint("Use a *_tz() function."));
        }
        Ok(Some(self.sort_key(needs_zone).cmp(&other.sort_key(needs_zone))))
    }

    /// The instant in UTC. Times of day are equal only if their offsets are too.
    fn sort_key(self, needs_zone: bool) -> (i128, i64) {
        let local =
            i128::from(self.days.unwrap_or(0)) * i128::from(DAY) + i128::from(self.micros.unwrap_or(0));
        let ahead = match (self.offset, i64::try_from(local)) {
            (Some(minutes), _) => minutes * 60 * SECOND,
            (None, Ok(local)) if needs_zone => local - zone::present().to_utc(local),
            _ => 0,
        };
        (local - i128::from(ahead), if self.days.is_none() { -ahead } else { 0 })
    }
}
