//! Maintenance windows, such as `Sat,Sun 22:00-04:00 Europe/Berlin`, and the notation of cluster settings that includes them.
//!
//! A cluster setting is one number, so a window is packed into one. Zero is `always`.
//!
//! | bits | contents |
//! |---|---|
//! | 0 to 20 | the minute of the day at which it opens, times 1440, plus the minute at which it closes; zero for whole days |
//! | 21 to 27 | the weekdays on which it opens, from Monday; zero for all |
//! | 28 to 52 | a hash of the time zone's name; zero for UTC |
//!
//! The number is exact in JSON.

use crate::config::MemorySize;
use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use trandb_cluster::Timestamp;
use trandb_cluster::settings::{DEFER, Notation, Settings, WINDOW};

const MINUTES_PER_DAY: u64 = 24 * 60;

const DAYS_SHIFT: u32 = 21;
const ZONE_SHIFT: u32 = 28;
const ZONE_BITS: u32 = 25;

const WEEKDAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const ALL_DAYS: u64 = (1 << WEEKDAYS.len()) - 1;

/// The argument for parsing and formatting any cluster setting.
pub const NOTATION: Notation = Notation { parse_size, parse_window, format_window };

/// The names of all time zones, by their codes.
static ZONES: LazyLock<BTreeMap<u64, String>> = LazyLock::new(|| {
    let names = jiff::tz::db().available().map(|name| name.to_string());
    names.map(|name| (zone_code(&name), name)).collect()
});

/// Whether a time lies in the maintenance window.
pub fn is_open(settings: &Settings, now: Timestamp) -> bool {
    Window::unpack(settings.get(WINDOW)).contains(now)
}

/// Whether work of a kind that `maintenance.defer` can name has to wait for the window.
pub fn defers(settings: &Settings, work: &str, now: Timestamp) -> bool {
    settings.lists(DEFER, work) && !is_open(settings, now)
}

/// The three parts of the [number](self).
struct Window {
    hours: u64,
    days: u64,
    zone: u64,
}

impl Window {
    fn unpack(value: u64) -> Self {
        let (hours, days) = (value % (1 << DAYS_SHIFT), (value >> DAYS_SHIFT) & ALL_DAYS);
        Self { hours, days, zone: value >> ZONE_SHIFT }
    }

    fn pack(&self) -> u64 {
        match (self.hours, self.days % ALL_DAYS) {
            (0, 0) => 0,
            (hours, days) => hours | (days << DAYS_SHIFT) | (self.zone << ZONE_SHIFT),
        }
    }

    /// A window stays closed on a node that does not know its zone, which a later release has added.
    fn contains(&self, now: Timestamp) -> bool {
        let zone = match self.zone {
            0 => Some(TimeZone::UTC),
            code => ZONES.get(&code).and_then(|name| TimeZone::get(name).ok()),
        };
        let (Some(zone), Ok(now)) = (zone, jiff::Timestamp::from_millisecond(now.millis() as i64)) else {
            return false;
        };
        let today = zone.to_datetime(now).date();
        let mut days = [Ok(today), today.yesterday()].into_iter().flatten();
        days.any(|day| self.is_open_since(day, &zone, now) == Some(true))
    }

    /// Whether the window that opens on a day is open now. It follows the local clock.
    fn is_open_since(&self, day: Date, zone: &TimeZone, now: jiff::Timestamp) -> Option<bool> {
        if self.days != 0 && self.days & (1 << day.weekday().to_monday_zero_offset()) == 0 {
            return Some(false);
        }
        let (from, to) = (self.hours / MINUTES_PER_DAY, self.hours % MINUTES_PER_DAY);
        let to = if from < to { to } else { to + MINUTES_PER_DAY };
        let local = |minute: u64| {
            day.to_datetime(Time::midnight()).checked_add(SignedDuration::from_mins(minute as i64)).ok()
        };
        let (start, last_minute) = (local(from)?, local(to - 1)?);

        // A window that daylight saving time skips entirely is postponed by the length of the gap.
        let is_skipped =
            |time| matches!(zone.to_ambiguous_timestamp(time).offset(), AmbiguousOffset::Gap { .. });
        if is_skipped(start) && is_skipped(last_minute) {
            let open_for = now.duration_since(zone.to_timestamp(start).ok()?);
            return Some(!open_for.is_negative() && open_for.as_mins() < (to - from) as i64);
        }
        Some((start..local(to)?).contains(&zone.to_datetime(now)))
    }
}

fn zone_code(name: &str) -> u64 {
    if name == "UTC" { 0 } else { u64::from(crc32fast::hash(name.as_bytes())) % (1 << ZONE_BITS) }
}

fn parse_size(text: &str) -> Option<u64> {
    if let MemorySize::Bytes(bytes) = text.parse().ok()? { Some(bytes) } else { None }
}

fn parse_hours(text: &str) -> Option<u64> {
    let minute = |text: &str| {
        let (hours, minutes) = text.split_once(':')?;
        let (hours, minutes): (u64, u64) = (hours.parse().ok()?, minutes.parse().ok()?);
        (hours < 24 && minutes < 60).then(|| hours * 60 + minutes)
    };
    let (from, to) = text.split_once('-')?;
    let (from, to) = (minute(from)?, minute(to)?);
    (from != to).then_some(from * MINUTES_PER_DAY + to)
}

/// Names and ranges, which may span the end of the week.
fn parse_days(text: &str) -> Option<u64> {
    let day = |text: &str| {
        let is_named = |name: &&str| text.eq_ignore_ascii_case(name) || text.eq_ignore_ascii_case(&name[..3]);
        WEEKDAYS.iter().position(is_named)
    };
    text.split(',').try_fold(0, |days, item| {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        let (first, last) = (day(first)?, day(last)?);
        let last = if last < first { last + WEEKDAYS.len() } else { last };
        Some((first..=last).fold(days, |days: u64, day| days | (1 << (day % WEEKDAYS.len()))))
    })
}

fn parse_zone(text: &str) -> Option<u64> {
    ZONES.iter().find(|(_, name)| name.eq_ignore_ascii_case(text)).map(|(code, _)| *code)
}

/// The error describes the expected format.
fn parse_window(text: &str) -> Result<u64, &'static str> {
    const FORM: &str =
        "always, or weekdays, two different times and a time zone, as in Sat,Sun 22:00-04:00 Europe/Berlin";
    if text == "always" {
        return Ok(0);
    }
    let text = text.replace(", ", ",");
    let mut words = text.split_whitespace().peekable();
    let days =
        words.next_if(|word| !word.contains(':')).map(|word| parse_days(word).ok_or(FORM)).transpose()?;
    let hours =
        words.next_if(|word| word.contains(':')).map(|word| parse_hours(word).ok_or(FORM)).transpose()?;
    let zone = words.next();
    if days.or(hours).is_none() || words.next().is_some() {
        return Err(FORM);
    }
    let zone = zone.map_or(Some(0), parse_zone).ok_or("a time zone such as Europe/Berlin at the end")?;
    Ok(Window { hours: hours.unwrap_or(0), days: days.unwrap_or(0), zone }.pack())
}

fn format_window(value: u64) -> String {
    let Window { hours, days, zone } = Window::unpack(value);
    let mut words = Vec::new();
    if days != 0 {
        let names = WEEKDAYS.iter().enumerate().filter(|(day, _)| days & (1 << day) != 0);
        words.push(names.map(|(_, name)| &name[..3]).collect::<Vec<_>>().join(","));
    }
    if hours != 0 {
        let time = |minute: u64| format!("{:02}:{:02}", minute / 60, minute % 60);
        words.push(format!("{}-{}", time(hours / MINUTES_PER_DAY), time(hours % MINUTES_PER_DAY)));
    }
    if zone != 0 {
        words.push(ZONES.get(&zone).map_or("(unknown time zone)", String::as_str).to_owned());
    }
    if words.is_empty() { "always".to_owned() } else { words.join(" ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::parse_time;

    /// The half hours, counted from a time, at which a window is open during the next two days.
    fn open_half_hours(window: &str, from: &str) -> Vec<u64> {
        let (window, from) = (Window::unpack(parse_window(window).unwrap()), parse_time(from).unwrap());
        (0..96).filter(|half| window.contains(from.plus_millis(half * 1_800_000))).collect()
    }

    #[test]
    fn released_values_keep_their_numbers_and_meaning() {
        let value = 1350 * 1440 + 30;
        assert_eq!((parse_window("22:30-00:30"), parse_window("22:30-00:30 utc")), (Ok(value), Ok(value)));
        assert_eq!(format_window(value), "22:30-00:30");
        assert_eq!(open_half_hours("22:30-00:30", "2026-01-01T00:00:00Z"), [0, 45, 46, 47, 48, 93, 94, 95]);
        assert_eq!(open_half_hours("00:00-00:31", "2026-01-01T00:00:00Z"), [0, 1, 48, 49]);
        assert_eq!(open_half_hours("always", "2026-01-01T00:00:00Z").len(), 96);
    }

    #[test]
    fn a_window_belongs_to_the_local_day_on_which_it_opens() {
        let saturday = "2026-01-03T00:00:00Z";
        assert_eq!(open_half_hours("Sat 23:00-01:00", saturday), [46, 47, 48, 49]);
        assert_eq!(open_half_hours("Fri 23:00-01:00", saturday), [0, 1]);
        assert_eq!(open_half_hours("Sun 01:00-02:00 Asia/Kolkata", saturday), [39, 40]);
        assert_eq!(open_half_hours("Sat America/New_York", saturday), Vec::from_iter(10..58));
    }

    #[test]
    fn a_window_follows_daylight_saving_time() {
        // Berlin's clocks change at 01:00 UTC: from 02:00 to 03:00 in spring, and from 03:00 to 02:00 in autumn.
        let (spring, autumn) = ("2026-03-29T00:00:00Z", "2026-10-25T00:00:00Z");
        assert_eq!(
            open_half_hours("01:00-04:00 Europe/Berlin", spring),
            [0, 1, 2, 3, 46, 47, 48, 49, 50, 51, 94, 95]
        );
        assert_eq!(open_half_hours("Sun 02:30-04:00 Europe/Berlin", spring), [2, 3]);
        assert_eq!(open_half_hours("Sun 02:00-03:00 Europe/Berlin", spring), [2, 3]);
        assert_eq!(open_half_hours("Sun 02:00-03:00 Europe/Berlin", autumn), [0, 1, 2, 3]);
        assert_eq!(open_half_hours("Sun 02:30-04:00 Europe/Berlin", autumn), [1, 3, 4, 5]);
    }

    #[test]
    fn windows_are_normalized_or_refused() {
        for (text, normal) in [
            ("fri-MONDAY, Wed 1:00-2:00 europe/berlin", "Mon,Wed,Fri,Sat,Sun 01:00-02:00 Europe/Berlin"),
            ("Mon-Sun 01:00-02:00", "01:00-02:00"),
            ("Mon-Sun Asia/Tokyo", "always"),
            ("Sat,Sun", "Sat,Sun"),
        ] {
            assert_eq!(format_window(parse_window(text).unwrap()), normal);
            assert_eq!(parse_window(normal), parse_window(text));
        }
        for bad in [
            "",
            "24:00-01:00",
            "01:00-01:00",
            "1-2",
            "never",
            "Europe/Berlin",
            "Sat,",
            "Sat Sun",
            "Sät",
            "always UTC",
            "01:00-02:00 Sat",
            "01:00-02:00 Mars/Olympus",
            "01:00-02:00 +02:00",
            "Sat 01:00-02:00 UTC UTC",
        ] {
            assert!(parse_window(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn zones_have_distinct_and_stable_codes() {
        assert_eq!(ZONES.len(), jiff::tz::db().available().count());
        assert_eq!(parse_zone("Europe/Berlin"), Some(21_796_822));
    }
}
