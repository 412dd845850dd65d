//! `to_char` of numbers, and `to_number`, in the C locale.

mod read;
mod template;
mod write;

use super::arithmetic::decimal;
use super::{Function, f, float_at, int_at, text_at};
use trandb_sql_types::data_types::Type::{Float4, Float8, Int4, Int8, Numeric, Text};
use write::{Number, to_char};

pub(super) const FUNCTIONS: &[Function] = &[
    f("to_char", &[Numeric, Text], Text, |args, _| {
        to_char(Number::Exact(decimal(args, 0)), text_at(args, 1))
    }),
    f("to_char", &[Int8, Text], Text, |args, _| {
        to_char(Number::Exact(int_at(args, 0).into()), text_at(args, 1))
    }),
    f("to_char", &[Int4, Text], Text, |args, _| {
        to_char(Number::Exact(int_at(args, 0).into()), text_at(args, 1))
    }),
    f("to_char", &[Float8, Text], Text, |args, _| {
        to_char(Number::Float(float_at(args, 0), f64::DIGITS), text_at(args, 1))
    }),
    f("to_char", &[Float4, Text], Text, |args, _| {
        to_char(Number::Float(float_at(args, 0), f32::DIGITS), text_at(args, 1))
    }),
    f("to_number", &[Text, Text], Numeric, |args, _| read::to_number(text_at(args, 0), text_at(args, 1))),
];
