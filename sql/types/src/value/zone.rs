//! Time zones, and the zone of the running statement.
//!
//! The text of a timestamp depends on the session's zone, and is produced in many places. So the zone is not passed as an argument: each
//! session is polled [within](Within) its zone.

use super::digits::write_digits;
use super::{DateOrder, OutputStyle};
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

/// Microseconds from 1970 to 2000.
const TO_2000: i64 = 946_684_800_000_000;

/// Microseconds from 1970 up to which zones are known, in both directions; later years repeat the last 400.
const KNOWN_MAX: i64 = 250_000_000_000_000_000;

/// The period of the Gregorian calendar, in microseconds.
const CYCLE: i64 = 146_097 * super::DAY;

/// A zone.
#[derive(Debug, Clone, PartialEq)]
pub enum Zone {
    /// A fixed offset, in seconds east of UTC.
    Fixed(i32),
    /// A named zone.
    Named(Arc<str>, TimeZone),
}

impl Default for Zone {
    fn default() -> Self {
        Self::Fixed(0)
    }
}

/// A moment in microseconds since 2000, as the time zone database counts it.
pub(crate) fn at(micros: i64) -> Timestamp {
    let micros = if micros > KNOWN_MAX - TO_2000 { 10 * CYCLE + micros % CYCLE } else { micros };
    Timestamp::from_second((micros + TO_2000).max(-KNOWN_MAX).div_euclid(1_000_000))
        .unwrap_or(Timestamp::UNIX_EPOCH)
}

impl Zone {
    /// Parses the zone after a time: `+02`, `-03:30`, `UTC`, or a name.
    pub fn parse(name: &str) -> Option<Self> {
        let name = name.trim();
        let lower = name.to_lowercase();
        let utc =
            ["utc", "gmt", "z", "zulu", "uct", "universal", "greenwich", "etc/utc", "etc/gmt", "etc/uct"];
        if utc.contains(&lower.as_str()) {
            return Some(Self::Fixed(0));
        }
        let offset = lower.strip_prefix("utc").or_else(|| lower.strip_prefix("gmt")).unwrap_or(&lower);
        let sign = match offset.as_bytes().first()? {
            b'+' => 1,
            b'-' => -1,
            _ => {
                let Ok(zone) = TimeZone::get(name) else { return Self::posix(name) };
                let known = Arc::from(zone.iana_name()?);
                return Some(Self::Named(known, zone));
            }
        };
        let digits = &offset[1..];
        let fields: Vec<i32> = if digits.contains(':') {
            digits.split(':').map(|field| field.parse().ok()).collect::<Option<_>>()?
        } else if digits.len() == 4 && digits.is_ascii() {
            vec![digits[..2].parse().ok()?, digits[2..].parse().ok()?]
        } else {
            vec![digits.parse().ok()?]
        };
        let [hours, minutes, seconds] = [0, 1, 2].map(|at| fields.get(at).copied().unwrap_or(0));
        let is_zone = fields.len() <= 3
            && (0..=15).contains(&hours)
            && (0..60).contains(&minutes)
            && (0..60).contains(&seconds);
        is_zone.then_some(Self::Fixed(sign * (hours * 3600 + minutes * 60 + seconds)))
    }

    /// Reads a POSIX specification such as `CET-1CEST,M3.5.0,M10.5.0/3`. The default rules are those of the United States.
    fn posix(name: &str) -> Option<Self> {
        let name = name.to_ascii_uppercase();
        let zone =
            TimeZone::posix(&name).or_else(|_| TimeZone::posix(&format!("{name},M3.2.0,M11.1.0"))).ok()?;
        Some(Self::Named(name.into(), zone))
    }

    /// Whether its offset has never changed.
    pub(super) fn is_constant(&self) -> bool {
        match self {
            Self::Fixed(_) => true,
            Self::Named(_, zone) => zone.preceding(at(KNOWN_MAX)).next().is_none(),
        }
    }

    /// Returns its abbreviation at a moment.
    pub(super) fn abbreviation(&self, utc: i64) -> String {
        match self {
            Self::Fixed(0) => "UTC".to_owned(),
            Self::Fixed(ahead) => offset_text(*ahead),
            Self::Named(_, zone) => zone.to_offset_info(at(utc)).abbreviation().to_owned(),
        }
    }

    /// Parses a zone without a time. As in POSIX, a positive offset is west of UTC here.
    pub fn named(name: &str) -> Option<Self> {
        // The abbreviation in `<+03>-03` is only a label.
        let name =
            name.strip_prefix('<').and_then(|name| name.split_once('>')).map_or(name, |(_, offset)| offset);
        let is_number = name.trim().starts_with(|first: char| first.is_ascii_digit());
        let name = if is_number { format!("+{}", name.trim()) } else { name.to_owned() };
        Self::parse(&name).map(|zone| match zone {
            Self::Fixed(ahead) => Self::Fixed(-ahead),
            named @ Self::Named(..) => named,
        })
    }

    /// Seconds that local time is ahead of UTC, at a moment in microseconds since 2000.
    #[inline]
    pub fn ahead(&self, utc: i64) -> i32 {
        match self {
            Self::Fixed(ahead) => *ahead,
            Self::Named(_, zone) => zone.to_offset(at(utc)).seconds(),
        }
    }

    /// Local time.
    #[inline]
    pub fn to_local(&self, utc: i64) -> i64 {
        if is_endless(utc) { utc } else { utc.saturating_add(i64::from(self.ahead(utc)) * 1_000_000) }
    }

    /// Converts local time to UTC. An ambiguous time is the later instant, and a skipped one uses the offset before the transition.
    pub fn to_utc(&self, local: i64) -> i64 {
        let ahead = match self {
            _ if is_endless(local) => 0,
            Self::Fixed(ahead) => *ahead,
            Self::Named(_, zone) => {
                match zone.to_ambiguous_timestamp(Offset::UTC.to_datetime(at(local))).offset() {
                    AmbiguousOffset::Unambiguous { offset } => offset.seconds(),
                    AmbiguousOffset::Gap { before, .. } => before.seconds(),
                    AmbiguousOffset::Fold { after, .. } => after.seconds(),
                }
            }
        };
        local.saturating_sub(i64::from(ahead) * 1_000_000)
    }
}

/// Formats an offset from UTC as hours, with minutes and seconds where it has some.
pub(crate) fn offset_text(ahead: i32) -> String {
    let mut out = String::new();
    write_offset(ahead, &mut out).unwrap_or_default();
    out
}

/// Appends [`offset_text`].
pub(super) fn write_offset(ahead: i32, out: &mut String) -> std::fmt::Result {
    out.push(if ahead < 0 { '-' } else { '+' });
    let ahead = u64::from(ahead.unsigned_abs());
    write_digits(ahead / 3600, 2, out)?;
    if !ahead.is_multiple_of(3600) {
        out.push(':');
        write_digits(ahead / 60 % 60, 2, out)?;
    }
    if !ahead.is_multiple_of(60) {
        out.push(':');
        write_digits(ahead % 60, 2, out)?;
    }
    Ok(())
}

/// Names of all zones, with their abbreviations, seconds ahead of UTC, and whether it is summer time, at a moment.
pub fn all(utc: i64) -> Vec<(String, String, i32, bool)> {
    let known = jiff::tz::db().available().filter_map(|name| {
        let name = name.to_string();
        let zone = TimeZone::get(&name).ok()?;
        let info = zone.to_offset_info(at(utc));
        Some((name, info.abbreviation().to_owned(), info.offset().seconds(), info.dst().is_dst()))
    });
    known.collect()
}

fn is_endless(moment: i64) -> bool {
    matches!(moment, i64::MAX | i64::MIN)
}

thread_local! {
    static PRESENT: RefCell<Zone> = const { RefCell::new(Zone::Fixed(0)) };
    static NOW: Cell<Option<i64>> = const { Cell::new(None) };
}

/// Defines the inputs `now` and `today` until it is dropped. It must not be held across an `await`.
pub struct Clock {
    before: Option<i64>,
}

impl Clock {
    #[inline]
    pub fn set(now: i64) -> Self {
        Self { before: NOW.replace(Some(now)) }
    }

    /// Refuses `now`, `today`, and dates whose meaning depends on `DateStyle`. Generated columns and index keys are computed like this.
    pub async fn without<F: Future>(inner: F) -> F::Output {
        let mut inner = std::pin::pin!(inner);
        std::future::poll_fn(|context| {
            let _clock = Self { before: NOW.take() };
            inner.as_mut().poll(context)
        })
        .await
    }

    /// Returns the start of the running transaction.
    #[inline]
    pub fn now() -> Option<i64> {
        NOW.get()
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        NOW.set(self.before);
    }
}

/// The zone of the running statement.
#[inline]
pub fn present() -> Zone {
    PRESENT.with_borrow(Clone::clone)
}

/// Runs a closure in a zone.
pub fn within<T>(zone: &Zone, inner: impl FnOnce() -> T) -> T {
    let before = PRESENT.replace(zone.clone());
    let result = inner();
    PRESENT.set(before);
    result
}

type SessionState = (Zone, DateOrder, OutputStyle, Option<i64>);

/// A session's zone, date order, output style and transaction time, which its statements can change.
#[derive(Debug, Clone, Default)]
pub struct OwnZone(Arc<SharedState>);

#[derive(Debug, Default)]
struct SharedState {
    state: Mutex<SessionState>,
    /// The zone is that of [`OwnZone::anticipate`].
    is_anticipated: AtomicBool,
}

impl OwnZone {
    /// Changes the zone, also for the rest of the running statement.
    #[inline]
    pub fn set(&self, zone: Zone, date_order: DateOrder, style: OutputStyle) {
        style.make_current();
        date_order.make_current();
        PRESENT.set(zone.clone());
        let mut own = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        *own = (zone, date_order, style, own.3);
        self.0.is_anticipated.store(false, Ordering::Relaxed);
    }

    /// Changes the zone for the rest of the running statement, before the session's settings have changed.
    pub fn anticipate(&self, zone: Zone) {
        PRESENT.set(zone.clone());
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner).0 = zone;
        self.0.is_anticipated.store(true, Ordering::Relaxed);
    }

    /// Whether the zone may differ from that of the last call of [`Self::set`].
    #[inline]
    pub fn is_anticipated(&self) -> bool {
        self.0.is_anticipated.load(Ordering::Relaxed)
    }

    /// Sets the start of the running transaction.
    #[inline]
    pub fn set_now(&self, now: i64) {
        NOW.set(Some(now));
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner).3 = Some(now);
    }

    fn get(&self) -> SessionState {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Runs a future in it.
    pub fn within<F: Unpin>(&self, inner: F) -> Within<'_, F> {
        Within { zone: self, inner }
    }
}

/// A future that runs in a session's zone.
pub struct Within<'z, F> {
    zone: &'z OwnZone,
    inner: F,
}

impl<F: Future + Unpin> Future for Within<'_, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let (zone, date_order, style, now) = self.zone.get();
        let _clock = Clock { before: NOW.replace(now) };
        let before = style.make_current();
        let polled = within(&zone, || date_order.within(|| Pin::new(&mut self.inner).poll(context)));
        before.make_current();
        polled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::datetime::parse_timestamp;

    #[test]
    fn offset_transitions_are_applied() {
        let berlin = Zone::parse("europe/berlin").expect("is known");
        assert!(matches!(&berlin, Zone::Named(name, _) if &**name == "Europe/Berlin"));
        let time = |text| parse_timestamp(text, None).expect("a time");
        for (utc, local) in [
            ("2024-01-01 12:00", "2024-01-01 13:00"),
            ("2024-07-01 12:00", "2024-07-01 14:00"),
            ("2024-03-31 01:00", "2024-03-31 03:00"),
            ("2024-10-27 01:30", "2024-10-27 02:30"),
        ] {
            assert_eq!(berlin.to_local(time(utc)), time(local), "{utc}");
            assert_eq!(berlin.to_utc(time(local)), time(utc), "{local}");
        }
        assert_eq!(berlin.to_utc(time("2024-03-31 02:30")), time("2024-03-31 01:30"), "is left out");
        assert_eq!(berlin.to_local(i64::MAX), i64::MAX);
        assert_eq!(berlin.to_utc(berlin.to_local(time("99999-07-01"))), time("99999-07-01"));
        assert_eq!(Zone::named("+02"), Some(Zone::Fixed(-7200)));
        assert_eq!(Zone::named("UTC-5"), Some(Zone::Fixed(18_000)));
        assert_eq!(Zone::named("Nowhere/Else"), None);
        assert!(all(0).contains(&("Europe/Berlin".to_owned(), "CET".to_owned(), 3600, false)));
    }
}
