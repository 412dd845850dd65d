//! Operator precedence, against the answers that `precedence.sql` recorded from PostgreSQL 15.

use crate::{Random, expression, shape};
use trandb_sql_parser::stored_expression;

/// Returns the text after a left operand for each operator, and for each text before a right operand the groupings.
fn recorded() -> (Vec<&'static str>, Vec<(&'static str, &'static str)>) {
    let mut lines = include_str!("precedence.txt").lines();
    let seconds = lines.next().expect("has a heading").split('\t').collect();
    (seconds, lines.map(|line| line.split_once('\t').expect("has two columns")).collect())
}

#[test]
fn every_pair_of_operators_groups_as_in_postgresql() {
    let (seconds, firsts) = recorded();
    let mut compared = 0;
    for (first, groupings) in firsts {
        assert_eq!(groupings.len(), seconds.len(), "{first}");
        for (second, grouping) in seconds.iter().zip(groupings.chars()) {
            let grouped = match grouping {
                // A chain of `AND` or `OR` is one node.
                _ if matches!((first, *second), ("x AND ", " AND z") | ("x OR ", " OR z")) => continue,
                'L' => format!("({first}y){second}"),
                'R' => format!("{first}(y{second})"),
                'E' => {
                    let text = format!("SELECT {first}y{second} AS e");
                    assert!(crate::statement(&text).is_err(), "{text}");
                    continue;
                }
                _ => continue,
            };
            assert_eq!(
                shape(&expression(&format!("{first}y{second}"))),
                shape(&expression(&grouped)),
                "{grouped}"
            );
            compared += 1;
        }
    }
    assert!(compared > 1200, "{compared}");
}

#[test]
fn a_printed_expression_means_the_same_in_both_dialects() {
    let (seconds, firsts) = recorded();
    let mut random = Random(1);
    for _ in 0..3000 {
        let mut text = String::from("y");
        for _ in 0..1 + random.below(4) {
            text = match random.below(3) {
                0 => format!("{}({text})", random.pick(&firsts).0),
                1 => format!("{}{text}", random.pick(&firsts).0),
                _ => format!("{text}{}", random.pick(&seconds)),
            };
        }
        if crate::statement(&format!("SELECT {text} AS e")).is_err() {
            continue;
        }
        let (written, printed) = (shape(&expression(&text)), expression(&text).to_string());
        assert_eq!(shape(&expression(&printed)), written, "{text} as {printed}");
        assert_eq!(stored_expression(&printed).map(|expr| shape(&expr)), Ok(written), "{text} as {printed}");
    }
}

#[test]
fn between_follows_a_cast_anywhere() {
    for (text, grouped) in [
        ("a::int BETWEEN 1 AND 2 AND c", "((a::int) BETWEEN 1 AND 2) AND c"),
        ("b + -a::int NOT BETWEEN 1 AND 2 OR c", "((b + (-(a::int))) NOT BETWEEN 1 AND 2) OR c"),
        ("f(a::int BETWEEN 1 AND 2, b)", "f((a::int) BETWEEN 1 AND 2, b)"),
        (
            "CASE WHEN a::int::text BETWEEN b::text AND c THEN 1 END",
            "CASE WHEN (a::int::text) BETWEEN b::text AND c THEN 1 END",
        ),
    ] {
        assert_eq!(shape(&expression(text)), shape(&expression(grouped)), "{text}");
    }
}

#[test]
fn or_ends_between_before_any_operator() {
    let (seconds, firsts) = recorded();
    let operands = firsts.iter().flat_map(|(first, _)| [format!("{first}z"), format!("{first}NOT z")]);
    for operand in operands.chain(seconds.iter().map(|second| format!("NOT y{second}"))) {
        if operand.starts_with("x OR")
            || operand.ends_with("OR z")
            || crate::statement(&format!("SELECT {operand} AS e")).is_err()
        {
            continue;
        }
        for between in ["a BETWEEN b AND c", "d OR a::int NOT BETWEEN b AND c + 1 or e"] {
            let grouped = format!("{between} OR ({operand})");
            assert_eq!(
                shape(&expression(&format!("{between} OR {operand}"))),
                shape(&expression(&grouped)),
                "{grouped}"
            );
        }
    }
}
