//! The field order of `DateStyle`, for the running statement. Like the [time zone](super::zone), it is set around each poll.
//!
//! Defaults, checks and views are stored as text and parsed by every session. A date in them must not change its meaning
//! with the session, so under another order than `MDY` an ambiguous date is refused.

use serde::{Deserialize, Serialize};
use std::cell::Cell;

/// The order of day, month and year in a date that does not begin with a four-digit year.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DateOrder {
    /// Month, day, year.
    #[default]
    Mdy,
    /// Day, month, year.
    Dmy,
    /// Year, month, day.
    Ymd,
}

thread_local! {
    static CURRENT: Cell<DateOrder> = const { Cell::new(DateOrder::Mdy) };
}

impl DateOrder {
    /// Parses a value of `DateStyle`. An order that it leaves out is `self`. None for output formats other than `ISO`.
    pub(crate) fn of_style(self, style: &str) -> Option<Self> {
        style.split(',').try_fold(self, |order, word| match &*word.trim().to_lowercase() {
            "iso" => Some(order),
            "mdy" | "us" | "noneuro" | "noneuropean" => Some(Self::Mdy),
            "dmy" | "euro" | "european" => Some(Self::Dmy),
            "ymd" => Some(Self::Ymd),
            _ => None,
        })
    }

    /// The value of `DateStyle`.
    pub(crate) fn style(self) -> &'static str {
        match self {
            Self::Mdy => "ISO, MDY",
            Self::Dmy => "ISO, DMY",
            Self::Ymd => "ISO, YMD",
        }
    }

    /// That of the running statement.
    pub(crate) fn current() -> Self {
        CURRENT.get()
    }

    /// Makes it the current one.
    pub(super) fn make_current(self) {
        CURRENT.set(self);
    }

    /// Runs `inner` with this order.
    pub(crate) fn within<T>(self, inner: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(self);
        let result = inner();
        CURRENT.set(before);
        result
    }

    /// The month and day among the first two numbers of a date; none if they are ambiguous.
    pub(super) fn month_and_day(self, first: u32, second: u32) -> Option<(u32, u32)> {
        match self {
            Self::Mdy => Some((first, second)),
            Self::Dmy if first > 12 || first == second => Some((second, first)),
            Self::Dmy | Self::Ymd => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Type;
    use crate::value::{from_text, to_text};

    #[test]
    fn ambiguous_dates_are_refused_under_other_orders() {
        let parse = |order: DateOrder, text| {
            order.within(|| from_text(text, Type::Date).map(|date| to_text(&date, Type::Date)).ok())
        };
        assert_eq!(parse(DateOrder::Mdy, "01/02/2020").as_deref(), Some("2020-01-02"));
        assert_eq!(parse(DateOrder::Dmy, "31.12.2020").as_deref(), Some("2020-12-31"));
        assert_eq!(parse(DateOrder::Dmy, "01/02/2020"), None);
        assert_eq!(parse(DateOrder::Ymd, "01-Feb-03"), None);
        assert_eq!(parse(DateOrder::Ymd, "2020-01-02").as_deref(), Some("2020-01-02"));
    }
}
