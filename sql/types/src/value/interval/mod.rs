//! Intervals. Months, days and microseconds are kept apart, because months and days vary in length.

mod arithmetic;
mod input;
mod modifier;
mod output;

pub use arithmetic::Interval;
pub use modifier::typmod;
