//! The functions, operators and casts of dates, times and intervals.

mod arguments;
mod arithmetic;
mod constructors;
mod conversions;
mod current;
mod extract;
mod truncate;

pub(super) use conversions::CASTS;

pub(super) const TABLES: &[&[super::Function]] = &[
    arithmetic::FUNCTIONS,
    constructors::FUNCTIONS,
    conversions::FUNCTIONS,
    current::FUNCTIONS,
    extract::FUNCTIONS,
    truncate::FUNCTIONS,
];
