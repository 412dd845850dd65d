//! `to_char`. The number is first laid out in cells, one for each digit and point of the template.

use super::template::{Part, Template};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::datetime::ordinal_suffix;
use trandb_sql_types::value::{Decimal, Value};

pub(super) enum Number {
    Exact(Decimal),
    /// With the number of significant digits of its type.
    Float(f64, u32),
}

impl Number {
    /// A float shows only its significant digits.
    fn scale_max(&self) -> usize {
        match self {
            Self::Exact(_) => usize::MAX,
            Self::Float(number, digits) => (*digits as usize)
                .saturating_sub(format!("{:.0}", number.abs()).replace("inf", "Infinity").len()),
        }
    }

    /// Multiplied by `10 ^ shift`, with `scale` digits after the point.
    fn fixed(&self, shift: usize, scale: usize) -> Result<String> {
        Ok(match self {
            Self::Exact(number) => {
                number.multiply(&Decimal::input(&format!("1e{shift}"))?).with_scale(scale as u32).to_string()
            }
            Self::Float(number, _) => {
                let number = number * 10_f64.powi(shift as i32);

                format!("{number:.scale$}").replace("inf", "Infinity")
            }
        })
    }

    /// The mantissa and the exponent of a finite number.
    fn scientific(&self, scale: usize) -> Option<(String, i64)> {
        match self {
            Self::Exact(number) => {
                let (exponent, digits) = (number.magnitude(), number.abs().to_string().replace('.', ""));
                let leading: String = digits.trim_start_matches('0').chars().take(scale + 2).collect();
                let mantissa = Decimal::parse(&format!("0.{leading}0e1"))?.multiply(&number.signum().into());
                Some((mantissa.with_scale(scale as u32).to_string(), exponent))
            }
            Self::Float(number, _) => {
                let text = format!("{number:.scale$e}");
                let (mantissa, exponent) = text.split_once('e')?;
                Some((mantissa.to_owned(), exponent.parse().ok()?))
            }
        }
    }
}

pub(super) fn to_char(number: Number, template: &str) -> Result<Value> {
    let template = Template::parse(template)?;
    let scale = template.digits_after(Part::Point);
    if template.has(Part::Exponent) {
        return Ok(Value::text(match number.scientific(scale) {
            Some((mantissa, exponent)) => {
                format!("{}{mantissa}e{exponent:+03}", if mantissa.starts_with('-') { "" } else { " " })
            }
            None => format!(" {}.{}", "#".repeat(template.digits().len() - scale), "#".repeat(scale + 4)),
        }));
    }

    let scale = scale.min(number.scale_max());
    let text = number.fixed(template.digits_after(Part::Shift), scale)?;
    let (is_negative, blank) = (text.starts_with('-'), if template.has(Part::Fill) { "" } else { " " });
    let mut cells = cells(text.trim_start_matches('-'), scale, &template, blank);
    let has_ordinal = !is_negative && !template.has(Part::Point) && !cells.iter().any(|cell| cell == "#");
    attach_sign(&mut cells, is_negative, &template, blank);

    let (mut out, mut cells, mut has_begun) = (String::new(), cells.into_iter(), false);
    for part in &template.parts {
        match *part {
            Part::Nine | Part::Zero | Part::Point => {
                let cell = cells.next().unwrap_or_default();
                has_begun = cell.contains(|shown: char| shown.is_alphanumeric() || shown == '#');
                out += &cell;
            }
            Part::Comma if has_begun => out.push(','),
            Part::Minus | Part::Either if is_negative => out.push('-'),
            Part::Plus | Part::Either if !is_negative => out.push('+'),
            Part::Comma | Part::Minus | Part::Plus => out += blank,
            Part::Currency => out.push(' '),
            Part::Roman { is_upper } => {
                out += &cased(&format!("{:>1$}", roman(&text), ROMAN_WIDTH * blank.len()), is_upper)
            }
            Part::Ordinal { is_upper } if has_ordinal => out += &cased(ordinal_suffix(&text), is_upper),
            Part::Literal(character) => out.push(character),
            _ => {}
        }
    }
    Ok(Value::text(out))
}

fn cells(magnitude: &str, scale: usize, template: &Template, blank: &str) -> Vec<String> {
    let digits = template.digits();
    let (before, after) = digits.split_at(digits.len() - template.digits_after(Part::Point));
    let (mut whole, mut fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let filler = "#".repeat(digits.len());
    let overflows = whole.len() > before.len();
    if overflows {
        (whole, fraction) = (&filler[..before.len()], &filler[..scale]);
    }
    let has_point = template.has(Part::Point) && (overflows || !fraction.is_empty());
    if template.has(Part::Fill) {
        let forced = after.iter().rposition(|digit| *digit == Part::Zero).map_or(0, |at| at + 1);
        fraction = &fraction[..fraction.trim_end_matches('0').len().max(forced).min(fraction.len())];
    }
    if whole == "0" && !fraction.is_empty() {
        whole = "";
    }

    let padding = (0..before.len() - whole.len())
        .map(|at| if before[..=at].contains(&Part::Zero) { "0" } else { blank });
    let shown = whole.chars().chain(has_point.then_some('.')).chain(fraction.chars());
    padding.map(String::from).chain(shown.map(String::from)).collect()
}

/// Adds the signs that stand directly beside the number.
fn attach_sign(cells: &mut [String], is_negative: bool, template: &Template, blank: &str) {
    let sign = if is_negative { "-" } else { "+" };
    let (prefix, suffix) = match is_negative {
        _ if template.has(Part::Sign)
            && template.digits_after(Part::Sign) > template.digits_after(Part::Point) =>
        {
            (sign, "")
        }
        _ if template.has(Part::Sign) => ("", sign),
        _ if template.has(Part::Minus) || template.has(Part::Either) => return,
        true if template.has(Part::Angles) => ("<", ">"),
        false if template.has(Part::Angles) => (blank, blank),
        true => ("-", ""),
        false => (blank, ""),
    };
    if let Some(first) = cells.iter_mut().find(|cell| *cell != blank) {
        first.insert_str(0, prefix);
    }
    if let Some(last) = cells.last_mut() {
        *last += suffix;
    }
}

fn cased(text: &str, is_upper: bool) -> String {
    if is_upper { text.to_uppercase() } else { text.to_owned() }
}

/// The length of the longest Roman numeral.
const ROMAN_WIDTH: usize = 15;

fn roman(digits: &str) -> String {
    let Ok(mut rest @ 1..4000) = digits.parse::<usize>() else { return "#".repeat(ROMAN_WIDTH) };
    let numerals = "m cm d cd c xc l xl x ix v iv i"
        .split(' ')
        .zip([1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1]);
    numerals
        .map(|(numeral, value)| {
            let times = rest / value;
            rest %= value;
            numeral.repeat(times)
        })
        .collect()
}
