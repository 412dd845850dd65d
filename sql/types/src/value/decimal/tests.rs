use super::*;

fn number(text: &str) -> Decimal {
    Decimal::parse(text).expect("is a number")
}

#[test]
fn quotients_have_as_many_digits_as_postgresql_gives_them() {
    for (left, right, quotient) in [
        ("1", "3", "0.33333333333333333333"),
        ("10", "4", "2.5000000000000000"),
        ("1", "7", "0.14285714285714285714"),
        ("100000", "3", "33333.333333333333"),
        ("2", "0.0003", "6666.6666666666666667"),
        ("-7.50", "2", "-3.7500000000000000"),
    ] {
        assert_eq!(number(left).divide(&number(right)).expect("not by zero").to_string(), quotient);
    }
}

#[test]
fn halves_round_away_from_zero() {
    for (text, scale, rounded) in
        [("2.5", 0, "3"), ("-2.5", 0, "-3"), ("1.005", 2, "1.01"), ("1249", -2, "1200"), ("1250", -2, "1300")]
    {
        assert_eq!(number(text).round(scale).to_string(), rounded);
    }
    assert_eq!(number("-1.5").floor().to_string(), "-2");
    assert_eq!(number("-1.5").ceil().to_string(), "-1");
    assert_eq!(number("-1.0").floor().to_string(), "-1");
}

#[test]
fn digit_groups_round_trip() {
    for text in ["0", "1", "-1.5", "12345.678", "0.00001", "100000000", "99999999.9999"] {
        let original = number(text);
        let (weight, groups) = original.groups();
        let back = Decimal::of_groups(original.signum() < 0, weight, original.scale() as u16, &groups);
        assert_eq!(back, original, "{text}");
    }
    assert_eq!(number("12345.678").groups(), (1, vec![1, 2345, 6780]));
}

#[test]
fn floats_convert_by_their_decimal_text() {
    assert_eq!(Decimal::from_f64(1.1, 15).expect("finite").to_string(), "1.1");
    assert_eq!(Decimal::from_f64(1e20, 15).expect("finite").to_string(), "100000000000000000000");
    assert_eq!(Decimal::from_f64(0.1 + 0.2, 15).expect("finite").to_string(), "0.3");
}

#[test]
fn overflow_error_states_the_limit() {
    let error = number("123.45").fit(4, 2).expect_err("too large");
    assert_eq!(error.state(), "22003");
    assert_eq!(number("12.345").fit(4, 2).expect("fits").to_string(), "12.35");
    assert_eq!(number("12345").fit(3, -2).expect("fits").to_string(), "12300");
}

#[test]
fn roots_and_powers() {
    assert_eq!(number("2").square_root().expect("positive").to_string(), "1.414213562373095");
    assert_eq!(number("2").power(&10.into()).expect("small").to_string(), "1024.0000000000000000");
    assert_eq!(number("2").power(&(-1).into()).expect("small").to_string(), "0.5000000000000000");
}

/// Whatever fits into a register must come to the same as with long numbers.
#[test]
fn short_numbers_are_computed_like_long_ones() {
    let texts = [
        "0",
        "0.00",
        "1",
        "-1",
        "0.05",
        "-0.5",
        "2.5",
        "9.995",
        "10",
        "-100.10",
        "12345678.9012",
        "999999999999999999",
        "-0.000000000000000001",
        "9223372036854775807",
        "-9223372036854775808",
        "92233720368547758.08",
        "9223372036854775808",
        "0.0000000000000000000001",
        "123456789012345678901234567890.5",
    ];
    let same = |short: Decimal, long: Long, what: String| {
        assert_eq!((short.to_string(), &short), (long.to_string(), &Decimal::from(long)), "{what}");
    };
    for text in texts {
        let (short, long) = (number(text), Long::parse(text).expect("is a number"));
        same(short.clone(), long.clone(), text.to_owned());
        assert_eq!(short.groups(), long.groups(), "{text}");
        assert_eq!(short.to_f64(), long.to_string().parse::<f64>().expect("is one"), "{text}");
        for scale in [0, 1, 2, 20, 30] {
            same(short.with_scale(scale), long.with_scale(scale), format!("{text} with {scale}"));
        }
        let fitted = |result: Result<String>| result.map_err(|error| error.to_string());
        assert_eq!(
            fitted(short.fit(5, 2).map(|number| number.to_string())),
            fitted(long.fit(5, 2).map(|number| number.to_string())),
            "{text}"
        );
        for other_text in texts {
            let what = format!("{text} and {other_text}");
            let (other, other_long) = (number(other_text), Long::parse(other_text).expect("is a number"));
            same(short.add(&other), long.add(&other_long), what.clone());
            same(short.subtract(&other), long.subtract(&other_long), what.clone());
            same(short.multiply(&other), long.multiply(&other_long), what.clone());
            assert_eq!(short.cmp(&other), long.cmp(&other_long), "{what}");
            if !other.is_zero() {
                let quotient = short.divide(&other).expect("a quotient");
                assert_eq!(short.first_group(), long.first_group(), "{what}");
                same(quotient.clone(), long.divide_to(&other_long, quotient.scale()), what.clone());
                same(
                    short.remainder(&other).expect("a rest"),
                    long.remainder(&other_long).expect("a rest"),
                    what.clone(),
                );
            }
            let hash = |number: &Decimal| {
                let mut hasher = std::hash::DefaultHasher::new();
                number.hash_into(&mut hasher);
                hasher.finish()
            };
            assert!(short.cmp(&other).is_ne() || hash(&short) == hash(&other), "{what}");
        }
    }
}
