//! The current date and time.

use super::arguments::day;
use crate::functions::{Environment, Function, f, stable, volatile};
use trandb_sql_types::data_types::Type::{Date, Int4, Text, Time, Timestamp, Timestamptz, Timetz};
use trandb_sql_types::value::datetime::{TimeTz, format_timestamp, rounded_micros};
use trandb_sql_types::value::zone::present;
use trandb_sql_types::value::{DAY, Value};

/// Returns the start of the transaction, rounded to an optional precision.
fn now(args: &[Value], environment: &Environment) -> i64 {
    let precision = args.first().and_then(Value::as_int).unwrap_or(6);
    rounded_micros(environment.now, precision as u32).unwrap_or(environment.now)
}

fn local_now(args: &[Value], environment: &Environment) -> i64 {
    present().to_local(now(args, environment))
}

pub(super) const FUNCTIONS: &[Function] = &[
    stable(f("now", &[], Timestamptz, |_, environment| Ok(Value::Timestamp(environment.now)))),
    stable(f("transaction_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.now))
    })),
    stable(f("statement_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.statement_time))
    })),
    stable(f("current_timestamp", &[], Timestamptz, |args, environment| {
        Ok(Value::Timestamp(now(args, environment)))
    })),
    stable(f("current_timestamp", &[Int4], Timestamptz, |args, environment| {
        Ok(Value::Timestamp(now(args, environment)))
    })),
    stable(f("localtimestamp", &[], Timestamp, |args, environment| {
        Ok(Value::Timestamp(local_now(args, environment)))
    })),
    stable(f("localtimestamp", &[Int4], Timestamp, |args, environment| {
        Ok(Value::Timestamp(local_now(args, environment)))
    })),
    stable(f("localtime", &[], Time, |args, environment| {
        Ok(Value::Time(local_now(args, environment).rem_euclid(DAY)))
    })),
    stable(f("localtime", &[Int4], Time, |args, environment| {
        Ok(Value::Time(local_now(args, environment).rem_euclid(DAY)))
    })),
    stable(f("current_date", &[], Date, |args, environment| {
        day(local_now(args, environment).div_euclid(DAY))
    })),
    stable(f("current_time", &[Int4], Timetz, |args, environment| {
        Ok(Value::scalar(TimeTz::at(now(args, environment), present().ahead(environment.now))))
    })),
    // `LOCALTIME` in plan fragments below cluster version 13. The binder always passes a precision.
    stable(f("current_time", &[], Time, |args, environment| {
        Ok(Value::Time(local_now(args, environment).rem_euclid(DAY)))
    })),
    volatile(f("clock_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.clock()))
    })),
    volatile(f("timeofday", &[], Text, |_, environment| {
        format_timestamp(environment.clock(), Some(&present()), "Dy Mon DD HH24:MI:SS.US YYYY TZ")
            .map(Value::text)
    })),
];
