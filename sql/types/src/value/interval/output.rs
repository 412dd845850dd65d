//! The output formats of intervals.

use super::arithmetic::Interval;
use crate::value::datetime::{HOUR, MINUTE, SECOND, seconds_text, time_text};
use crate::value::style::IntervalStyle;
use std::fmt;

fn minus(number: i64) -> &'static str {
    if number < 0 { "-" } else { "" }
}

fn plural(is_one: bool) -> &'static str {
    if is_one { "" } else { "s" }
}

impl Interval {
    pub(crate) fn styled(self, style: IntervalStyle) -> String {
        match style {
            IntervalStyle::Postgres => self.to_string(),
            IntervalStyle::Verbose => self.verbose(),
            IntervalStyle::SqlStandard => self.sql_standard(),
            IntervalStyle::Iso8601 => self.iso_8601(),
        }
    }

    /// Returns the years, months, days, hours, minutes and microseconds.
    fn parts(self) -> [i64; 6] {
        let (months, micros) = (i64::from(self.months), self.micros);
        [months / 12, months % 12, self.days.into(), micros / HOUR, micros / MINUTE % 60, micros % MINUTE]
    }

    fn verbose(self) -> String {
        let Some(sign) = self.parts().into_iter().find(|part| *part != 0).map(i64::signum) else {
            return "@ 0".to_owned();
        };
        let parts = self
            .parts()
            .map(|part| part * sign)
            .into_iter()
            .zip(["year", "mon", "day", "hour", "min", "sec"]);
        let words = parts.filter(|(number, _)| *number != 0).map(|(number, unit)| match unit {
            "sec" => format!(
                " {}{} sec{}",
                minus(number),
                seconds_text(number.unsigned_abs(), 1),
                plural(number.abs() == SECOND)
            ),
            _ => format!(" {number} {unit}{}", plural(number == 1)),
        });
        format!("@{}{}", words.collect::<String>(), if sign < 0 { " ago" } else { "" })
    }

    fn sql_standard(self) -> String {
        let [years, months, days, hours, minutes, micros] = self.parts().map(i64::unsigned_abs);
        let time = format!("{hours}:{minutes:02}:{}", seconds_text(micros, 2));
        match [self.months.into(), self.days.into(), self.micros].map(i64::signum) {
            [0, 0, 0] => "0".to_owned(),
            [sign, 0, 0] => format!("{}{years}-{months}", minus(sign)),
            [0, 0, sign] => format!("{}{time}", minus(sign)),
            [0, sign, other] if other != -sign => format!("{}{days} {time}", minus(sign)),
            signs => {
                let [first, second, third] = signs.map(|sign| if sign < 0 { '-' } else { '+' });
                format!("{first}{years}-{months} {second}{days} {third}{time}")
            }
        }
    }

    fn iso_8601(self) -> String {
        let part = |(number, unit): (i64, char)| match unit {
            _ if number == 0 => String::new(),
            'S' => format!("{}{}S", minus(number), seconds_text(number.unsigned_abs(), 1)),
            _ => format!("{number}{unit}"),
        };
        let parts: Vec<String> = self.parts().into_iter().zip("YMDHMS".chars()).map(part).collect();
        match (&*parts[..3].concat(), &*parts[3..].concat()) {
            ("", "") => "PT0S".to_owned(),
            (date, "") => format!("P{date}"),
            (date, time) => format!("P{date}T{time}"),
        }
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A positive part has a sign if it follows a negative one.
        let before = |previous: i64, number: i64| match previous {
            0 => "",
            ..0 if number > 0 => " +",
            _ => " ",
        };
        let mut previous = 0;
        for (number, unit) in
            self.parts().into_iter().zip(["year", "mon", "day"]).filter(|(number, _)| *number != 0)
        {
            write!(f, "{}{number} {unit}{}", before(previous, number), plural(number == 1))?;
            previous = number;
        }
        if self.micros != 0 || previous == 0 {
            write!(f, "{}{}{}", before(previous, self.micros), minus(self.micros), time_text(self.micros))?;
        }
        Ok(())
    }
}
