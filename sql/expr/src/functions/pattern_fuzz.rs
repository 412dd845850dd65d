//! Random input for the parsers of patterns and templates.

use crate::functions::{Environment, resolve};
use trandb_sql_catalog::definitions::Semantics;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::collation::Ctype;
use trandb_sql_types::value::{Decimal, Value};

/// Calls a function with a last argument made of random tokens. It may fail, but must not panic.
fn fuzz(name: &str, first: Option<(Value, Type)>, tokens: &str) {
    let known_semantics = Semantics { regex_ctype: Some(Ctype::Libc), ..Semantics::default() }.into();
    let environment = Environment { known_semantics, ..Environment::of_times((0, 0)) };
    let tokens = Vec::from_iter(tokens.split(' '));
    let types: Vec<Type> = first.iter().map(|(_, ty)| *ty).chain([Type::Text]).collect();
    let function = resolve(name, &types).expect("is built in");
    for round in 0..600 {
        let text: String =
            (0..round % 8).map(|_| tokens[environment.random() as usize % tokens.len()]).collect();
        let args: Vec<Value> = first.iter().map(|(value, _)| value.clone()).chain([text.into()]).collect();
        drop((function.run)(&args, &environment));
    }
}

#[test]
fn random_patterns_do_not_panic() {
    for name in ["regexp_split_to_array", "similar_to"] {
        fuzz(
            name,
            Some(("aé-1".into(), Type::Text)),
            r#"a é [ ] ^ - \ ( ) (?= (?# (?x) (?b) (?e) (?<! [. .] \1 , } { 1 0 } * | % " [: m"#,
        );
    }
}

#[test]
fn random_templates_do_not_panic() {
    let tokens = r#"9 9 0 . , S MI PL PR FM V th RN EEEE " \ é"#;
    for number in [Decimal::NAN, Decimal::new(0, 0), Decimal::new(-12_345, 2)] {
        fuzz("to_char", Some((Value::Float(number.to_f64()), Type::Float8)), tokens);
        fuzz("to_char", Some((Value::Numeric(number), Type::Numeric)), tokens);
    }
    fuzz("to_number", Some(("é-1,2.3".into(), Type::Text)), tokens);
    fuzz("format", None, "% % $ * - 0 1 99999999999 s é");
    fuzz("parse_ident", None, r#"" " . a é 1"#);
    fuzz("unistr", None, r"\ \ u U + d800 dc00 00 é");
}
