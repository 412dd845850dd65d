//! The field order of `DateStyle`, for the running statement. Like the [time zone](super::zone), it is set around each poll.
//!
//! Defaults, checks and views are stored as text and parsed by every session. Their dates are normalized when they are
//! defined, and always read as `MDY`.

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

/// The output format of `DateStyle`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DateFormat {
    #[default]
    Iso,
    Sql {
        is_day_first: bool,
    },
    Postgres {
        is_day_first: bool,
    },
    German,
}

impl DateFormat {
    /// Parses a value of `DateStyle`. The parts that it leaves out are `self` and `order`.
    pub(super) fn of_style(self, order: DateOrder, style: &str) -> Option<(Self, DateOrder)> {
        let (mut format, mut given) = (None, None);
        for word in style.split(',') {
            match &*word.trim().to_lowercase() {
                "iso" => format = Some(Self::Iso),
                "sql" => format = Some(Self::Sql { is_day_first: false }),
                "postgres" => format = Some(Self::Postgres { is_day_first: false }),
                "german" => format = Some(Self::German),
                "mdy" | "us" | "noneuro" | "noneuropean" => given = Some(DateOrder::Mdy),
                "dmy" | "euro" | "european" => given = Some(DateOrder::Dmy),
                "ymd" => given = Some(DateOrder::Ymd),
                _ => return None,
            }
        }
        let order = given.unwrap_or(if format == Some(Self::German) { DateOrder::Dmy } else { order });
        let mut format = format.unwrap_or(self);
        if let Self::Sql { is_day_first } | Self::Postgres { is_day_first } = &mut format {
            *is_day_first = order == DateOrder::Dmy;
        }
        Some((format, order))
    }

    /// Returns the value of `DateStyle`.
    pub(super) fn style(self, order: DateOrder) -> String {
        let format = match self {
            Self::Iso => "ISO",
            Self::Sql { .. } => "SQL",
            Self::Postgres { .. } => "Postgres",
            Self::German => "German",
        };
        let order = match order {
            DateOrder::Mdy => "MDY",
            DateOrder::Dmy => "DMY",
            DateOrder::Ymd => "YMD",
        };
        format!("{format}, {order}")
    }
}

impl DateOrder {
    /// Returns the order in a value of `DateStyle`, or `self` if it has none.
    pub fn of_style(self, style: &str) -> Option<Self> {
        DateFormat::Iso.of_style(self, style).map(|(_, order)| order)
    }

    /// That of the running statement.
    pub fn current() -> Self {
        CURRENT.get()
    }

    /// Makes it the current one.
    pub(super) fn make_current(self) {
        CURRENT.set(self);
    }

    /// Runs `inner` with this order.
    pub fn within<T>(self, inner: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(self);
        let result = inner();
        CURRENT.set(before);
        result
    }
}
