//! The parser of PL/pgSQL on mutated bodies.

use trandb_sql_parser::plpgsql::{Header, Returns, parse};

const BODY: &str = "<< l >> declare a int := 1 ; r record ; c cursor ( p int ) for select p ; b a % type ; begin \
        for i in reverse 9..1 by 2 loop continue when i > a ; end loop ; open c ( p := 1 ) ; fetch last from c into r ; \
        case a when 1 , 2 then r . x [ 1 ] := 'é' ; else exit l ; end case ; select 1 into strict l . a from t ; \
        execute 'x' into a using b ; raise notice '% %%' , a using hint = 'h' ; return a ; \
        exception when others then get stacked diagnostics a = message_text ; end l";

#[test]
fn mutated_bodies_do_not_panic() {
    let header = Header {
        name: "f",
        variables: &[],
        returns: Returns::Value,
        returns_set: false,
        dialect: trandb_sql_parser::Dialect::Postgres,
    };
    parse(BODY, &header).expect("the body is valid");

    let words: Vec<&str> = BODY.split(' ').collect();
    let mut seed = 1_u64;
    let mut below = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    for _ in 0..2000 {
        let mut mutated = words.clone();
        mutated[below(words.len())] = words[below(words.len())];
        mutated.truncate(below(3 * words.len()));
        drop(parse(&mutated.join(" "), &header));
    }
}
