//! Parsing of durations, and the lifetimes (TTLs) of values.

pub use trandb_api::Lifetime;

/// Parses a duration into milliseconds: `500ms`, `2s`, `1.5s`, `3m`, `1h`, `7d`; a bare number is seconds.
///
/// # Errors
/// The reason why the text is invalid.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let number: f64 = number.parse().map_err(|_| format!("not a duration: {text:?}"))?;
    let unit_ms = match unit {
        "ms" => 1.0,
        "" | "s" => 1_000.0,
        "m" => 60_000.0,
        "h" => 3_600_000.0,
        "d" => 86_400_000.0,
        _ => return Err(format!("unknown unit of time: {unit} (ms, s, m, h, d)")),
    };
    // Rounded up, so that a tenth of a millisecond is not taken for no time at all.
    Ok((number * unit_ms).ceil() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed() {
        let good = [
            ("500ms", 500),
            ("2s", 2000),
            ("1.5s", 1500),
            ("3m", 180_000),
            ("1h", 3_600_000),
            ("7d", 604_800_000),
            ("7", 7000),
            ("0.1ms", 1),
        ];
        for (text, ms) in good {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "s", "1y", "1..2s", "-1s"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
    }
}
