//! The series and the history of metrics, and the capacity forecast.

pub(crate) mod forecast;
mod history;
mod series;
