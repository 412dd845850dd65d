//! Mutates the statements of the SQL scripts. `FUZZ_SEED` and `FUZZ_CASES` choose another or a longer run.

use crate::{Random, shape};
use std::path::Path;
use trandb_sql_parser::ast::{Ddl, Statement};
use trandb_sql_parser::token::significant;
use trandb_sql_parser::{script, stored_query};

/// Returns the statements of the scripts in `sql/tests`.
pub(crate) fn corpus() -> Vec<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/scripts");
    let mut paths: Vec<_> =
        folder.read_dir().expect("exists").map(|entry| entry.expect("is readable").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "sql"));
    paths.sort();
    let texts = paths.iter().map(|path| std::fs::read_to_string(path).expect("is readable"));
    texts.flat_map(|text| text.split(";\n").map(str::to_owned).collect::<Vec<_>>()).collect()
}

/// Returns whether the text is a query. A query must print as a text that parses to the same tree.
fn check(text: &str) -> bool {
    let query = match script(text, &|_| true).map(|mut script| script.statements.pop()) {
        Ok(Some((Statement::Query(query), _))) => query,
        Ok(Some((Statement::Ddl(ref ddl), _))) if let Ddl::CreateView(view) = &**ddl => view.query.clone(),
        Ok(_) => return false,
        Err(error) => {
            assert!(error.offset.is_none_or(|offset| text.is_char_boundary(offset)), "{text}: {error:?}");
            return false;
        }
    };
    // A stored query has neither `DEFAULT`, nor statements that change rows, nor one locking clause twice.
    let (written, printed) = (shape(&query), query.to_string());
    if written.contains("Default") || written.contains("Dml(") || written.matches("LockingClause").count() > 1
    {
        return false;
    }
    let stored = stored_query(&printed).unwrap_or_else(|error| panic!("{text}\nas {printed}\n{error}"));
    assert_eq!(stored.to_string(), printed, "{text}");
    assert!(shape(&stored) == written, "{text}\nas {printed}");
    true
}

#[test]
fn a_keyword_after_table_is_refused_or_prints_as_a_name() {
    for (word, is_name) in
        [("full", false), ("LEFT", false), ("verbose", false), ("\"full\"", true), ("value", true)]
    {
        for form in ["TABLE ?", "TABLE ONLY ?", "TABLE ?.t"] {
            assert_eq!(check(&form.replace('?', word)), is_name, "{form} with {word}");
        }
    }
}

#[test]
fn operators_that_the_stored_format_splits_print_as_one() {
    for operator in ["=~", "=@", "+~", "+@", "*~", "*@", "/~", "/@", "^-", "^+", "^~"] {
        for form in ["1 ? 2", "1 ? 2 ? 3 || 4", "1 + 2 ? 3 LIKE 4", "1 ? ANY (a)", "1 = (? 2)"] {
            assert!(check(&format!("SELECT {}", form.replace('?', operator))), "{form} with {operator}");
        }
    }
}

#[test]
fn mutated_statements_never_panic_and_print_what_they_mean() {
    let corpus = &corpus();
    let setting =
        |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("is a number"));
    assert!(corpus.iter().filter(|text| check(text)).count() > 500);

    let mut random = Random(setting("FUZZ_SEED", 1));
    for _ in 0..setting("FUZZ_CASES", 10_000) {
        let mut tokens: Vec<&str> =
            significant(random.pick(corpus).as_str()).map(|token| token.text).collect();
        for _ in 0..1 + random.below(2) {
            let other: Vec<&str> =
                significant(random.pick(corpus).as_str()).map(|token| token.text).collect();
            let [replaced, inserted] = [tokens.len(), other.len()].map(|length| {
                let start = random.below(length + 1);
                start..length.min(start + random.below(4))
            });
            tokens.splice(replaced, other[inserted].iter().copied());
        }
        // The characters of an operator are tokens of their own.
        let is_sign = |token: &str| token.len() == 1 && ":<>=|-#@~!".contains(token);
        let spaced = tokens
            .iter()
            .map(|token| if is_sign(token) { (*token).to_owned() } else { format!(" {token} ") });
        check(&spaced.collect::<String>());
    }
}
