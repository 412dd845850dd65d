//! The history of metrics, and the capacity forecast.

pub(crate) mod forecast;
mod history;
