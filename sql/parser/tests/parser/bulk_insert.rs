//! The fast path for long `INSERT` statements. A leading semicolon disables it.

#[test]
fn agrees_with_the_grammar() {
    let simple = [
        "1",
        "007",
        "-2.50",
        "99999999999999999999",
        "'é''\\'",
        "''",
        "NULL",
        "tRue",
        "-false",
        "$12",
        "$0",
        "\n 3 ",
    ];
    let odd = [
        "1e3", "1.", "--1", "'a'\n'b'", "'", "nullx", "1 2", "", ")", "(", "e'\\''", "DEFAULT", "$$", "1_0",
        "é", ";",
    ];
    let tails = ["", ",", " ON CONFLICT DO NOTHING RETURNING a; SELECT 1", " UNION VALUES (1)", " LIMIT 1"];
    let (mut state, mut valid) = (1_u64, 0);
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    for _ in 0..1000 {
        let mut value = || if below(10) == 0 { odd[below(odd.len())] } else { simple[below(simple.len())] };
        let rows: Vec<String> = (0..4).map(|_| format!("({},{})", value(), value())).collect();
        let text = format!(
            "{:512}VALUES{}{}",
            "INSERT INTO t (a, values)",
            rows.join(", "),
            tails[below(tails.len())]
        );
        let [fast, general] = [' ', ';'].map(|first| {
            let script = trandb_sql_parser::script(&format!("{first}{text}"), &|_| true);
            script.map(|script| script.statements).map_err(|error| (error.message, error.offset))
        });
        assert_eq!(fast, general, "{text}");
        valid += usize::from(fast.is_ok());
    }
    assert!(valid > 100, "{valid}");
}
