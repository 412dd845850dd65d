//! Statements that the parser does not know in every form, written in one that it knows.

use super::own::as_call;
use super::sequence::sequences;
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

/// The option that `WITH NO DATA` is written as.
pub const NO_DATA: &str = "no_data";

/// The longest number, in tokens, for which `WITH TIES` is refused by name. After a longer one it is a syntax error.
const REFUSED_MAX: usize = 64;

/// Rewrites all statements of a text.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut all = Vec::with_capacity(tokens.len());
    for statement in tokens.split_inclusive(|token| token.token == Token::SemiColon) {
        let first = statement.iter().position(|token| matches!(token.token, Token::Word(_)));
        let mut words = statement.to_vec();
        let is = |name: &str| first.is_some_and(|first| is_word(&statement[first].token, &[name]));
        match first {
            Some(_) if is("copy") => copy(&mut words),
            Some(_) if is("vacuum") => vacuum(&mut words),
            Some(first) if is("fetch") => fetch(&mut words, first),
            Some(_) if is("create") || is("alter") || is("drop") || is("refresh") => {
                user(&mut words);
                drop_concurrently(&mut words);
                sequences(&mut words);
                with_data(&mut words);
                as_call(&mut words);
            }
            Some(_) if is("set") => {
                deferrable(&mut words);
                as_call(&mut words);
            }
            Some(_) if is("grant") || is("revoke") => grant(&mut words),
            Some(_) if is("comment") => comment(&mut words),
            Some(_) if is("select") || is("declare") => lock_nothing(&mut words),
            Some(_) if is("begin") || is("start") => deferrable(&mut words),
            _ => {}
        }
        operators(&mut words);
        only(&mut words);
        limits(&mut words);
        lock_clauses(&mut words);
        all.append(&mut words);
    }
    all.iter_mut().for_each(|token| keep_quotes(&mut token.token));
    all
}

/// Statements are written down as text at times, where the parser takes some quotes within a text for written twice already. It does not in
/// texts of the form `E'…'`.
fn keep_quotes(token: &mut Token) {
    if let Token::SingleQuotedString(text) = token
        && (text.contains("''") || text.contains("\\'"))
    {
        *token = Token::EscapedStringLiteral(std::mem::take(text));
    }
}

/// A name that the parser would not write down as it is, for the same reason.
pub(super) fn odd_name(tokens: &[TokenWithSpan]) -> Option<&str> {
    tokens.iter().find_map(|token| match &token.token {
        Token::Word(word)
            if word.quote_style.is_some() && (word.value.contains("\"\"") || word.value.contains("\\\"")) =>
        {
            Some(&*word.value)
        }
        _ => None,
    })
}

/// Whether there is an `ON CONFLICT (f(a))` or `ON CONFLICT (a) WHERE`, which the parser takes for a syntax error.
pub(super) fn has_computed_conflict_target(tokens: &[TokenWithSpan]) -> bool {
    let mut text =
        tokens.iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_)));
    while text.any(|token| is_word(token, &["on"])) {
        if text.next().is_some_and(|token| is_word(token, &["conflict"]))
            && text.next() == Some(&Token::LParen)
        {
            let bracket = text.find(|token| matches!(token, Token::LParen | Token::RParen));
            if bracket == Some(&Token::LParen) || text.next().is_some_and(|token| is_word(token, &["where"]))
            {
                return true;
            }
        }
    }
    false
}

/// `OPERATOR(pg_catalog.=)` is `=`: tools write it so that nobody's own operator is meant.
fn operators(tokens: &mut Vec<TokenWithSpan>) {
    while let Some(place) = tokens.windows(6).position(|part| {
        is_word(&part[0].token, &["operator"])
            && part[1].token == Token::LParen
            && is_word(&part[2].token, &["pg_catalog"])
            && part[3].token == Token::Period
            && part[5].token == Token::RParen
    }) {
        tokens.drain(place + 5..place + 6);
        tokens.drain(place..place + 4);
    }
}

/// `DROP INDEX CONCURRENTLY` is `DROP INDEX`, which takes no lock on the table either.
fn drop_concurrently(tokens: &mut Vec<TokenWithSpan>) {
    if let [drop, index, how, ..] = places(tokens)[..]
        && [(drop, "drop"), (index, "index"), (how, "concurrently")]
            .iter()
            .all(|&(place, word)| is_word(&tokens[place].token, &[word]))
    {
        tokens.remove(how);
    }
}

/// `FROM ONLY t` leaves out the tables that inherit from `t`. None do here.
fn only(tokens: &mut Vec<TokenWithSpan>) {
    let mut is_behind = false;
    tokens.retain(|token| {
        let is_only = is_behind && is_word(&token.token, &["only"]);
        if !matches!(token.token, Token::Whitespace(_)) {
            is_behind = is_word(&token.token, &["from", "join", "update"]);
        }
        !is_only
    });
}

/// `FETCH FIRST (…) ROWS ONLY` is `LIMIT (…)`. The parser takes no more than a number there.
fn limits(tokens: &mut [TokenWithSpan]) {
    if !tokens.iter().any(|token| is_word(&token.token, &["fetch"])) {
        return;
    }
    let places = text_places(tokens);
    let mut open = Vec::new();
    for at in 0..places.len() {
        match tokens[places[at]].token {
            Token::LParen => open.push(at),
            Token::RParen => {
                let Some(begin) = open.pop() else { return };
                let is = |number: usize, names: &[&str]| {
                    places.get(number).is_some_and(|&place| is_word(&tokens[place].token, names))
                };
                if begin < 2
                    || !is(begin - 2, &["fetch"])
                    || !is(begin - 1, &["first", "next"])
                    || !is(at + 1, &["row", "rows"])
                {
                    continue;
                }
                let needless = if is(at + 2, &["only"]) {
                    tokens[places[begin - 2]].token = Token::make_keyword("LIMIT");
                    vec![begin - 1, at + 1, at + 2]
                } else {
                    // `WITH TIES` is refused, which needs no number.
                    (begin..=at).take(REFUSED_MAX).collect()
                };
                for number in needless {
                    tokens[places[number]].token = Token::Whitespace(Whitespace::Space);
                }
            }
            _ => {}
        }
    }
}

/// A transaction that is `DEFERRABLE` may wait before it begins. None has to here.
fn deferrable(tokens: &mut Vec<TokenWithSpan>) {
    let Some(place) = tokens.iter().position(|token| is_word(&token.token, &["deferrable"])) else { return };
    let is_before = |token: &TokenWithSpan| {
        matches!(token.token, Token::Whitespace(_) | Token::Comma) || is_word(&token.token, &["not"])
    };
    let first = tokens[..place].iter().rposition(|token| !is_before(token)).map_or(0, |last| last + 1);
    tokens.drain(first..=place);
}

pub(super) fn is_word(token: &Token, names: &[&str]) -> bool {
    matches!(token, Token::Word(word)
        if word.quote_style.is_none() && names.iter().any(|name| word.value.eq_ignore_ascii_case(name)))
}

/// Flags can be `ON` and `OFF`. The parser knows them as `TRUE` and `FALSE`.
fn copy(tokens: &mut [TokenWithSpan]) {
    let mut is_flag = false;
    for token in tokens {
        let is = |names: &[&str]| is_word(&token.token, names);
        let (is_on, is_off, is_next_flag) = (is(&["on"]), is(&["off"]), is(&["freeze", "header"]));
        if is_flag && (is_on || is_off) {
            token.token = Token::make_keyword(if is_on { "true" } else { "false" });
        }
        is_flag = is_next_flag || is_flag && matches!(token.token, Token::Whitespace(_));
    }
}

/// Options are left out: there is nothing that they could change. But `ANALYZE` stands as `BOOST` at the end, which the parser knows.
fn vacuum(tokens: &mut Vec<TokenWithSpan>) {
    let analyze = tokens.iter().find(|token| is_word(&token.token, &["analyze"])).map(|token| token.span);
    let mut depth = 0;
    tokens.retain(|token| match &token.token {
        Token::LParen => {
            depth += 1;
            false
        }
        Token::RParen => {
            depth -= 1;
            false
        }
        token => depth == 0 && !is_word(token, &["full", "freeze", "verbose", "analyze"]),
    });
    if let Some(span) = analyze {
        let end = tokens.iter().position(|token| matches!(token.token, Token::SemiColon | Token::EOF));
        let end = end.unwrap_or(tokens.len());
        let words = [Token::Whitespace(Whitespace::Space), Token::make_keyword("BOOST")];
        tokens.splice(end..end, words.map(|token| TokenWithSpan { token, span }));
    }
}

/// Where the words of a statement stand.
pub(super) fn places(tokens: &[TokenWithSpan]) -> Vec<usize> {
    (0..tokens.len()).filter(|&place| matches!(tokens[place].token, Token::Word(_))).collect()
}

/// Where the tokens are that are not white space.
fn text_places(tokens: &[TokenWithSpan]) -> Vec<usize> {
    (0..tokens.len()).filter(|&place| !matches!(tokens[place].token, Token::Whitespace(_))).collect()
}

/// Where the name that begins there ends.
pub(super) fn end_of_name(tokens: &[TokenWithSpan], begin: usize) -> usize {
    let mut end = begin + 1;
    while tokens.get(end).is_some_and(|token| token.token == Token::Period) {
        end += 2;
    }
    end
}

/// `… AS query WITH NO DATA` is an option in front of the query: the parser knows none behind it.
fn with_data(tokens: &mut Vec<TokenWithSpan>) {
    let places = places(tokens);
    let is = |place: usize, names: &[&str]| is_word(&tokens[place].token, names);
    let (Some(begin), Some(end)) = (
        places.iter().rposition(|&place| is(place, &["with"])).map(|with| &places[with..]),
        places.iter().find(|&&place| is(place, &["as"])).copied(),
    ) else {
        return;
    };
    let is_without = match *begin {
        [_, data] if is(data, &["data"]) => false,
        [_, no, data] if is(no, &["no"]) && is(data, &["data"]) => true,
        _ => return,
    };
    let (first, last, span) = (begin[0], begin[begin.len() - 1], tokens[end].span);
    tokens.drain(first..=last);
    if is_without {
        let words = [
            Token::make_keyword("WITH"),
            Token::LParen,
            Token::make_word(NO_DATA, None),
            Token::Eq,
            Token::make_keyword("TRUE"),
            Token::RParen,
            Token::Whitespace(Whitespace::Space),
        ];
        tokens.splice(end..end, words.map(|token| TokenWithSpan { token, span }));
    }
}

/// `CREATE USER name` is `CREATE ROLE name LOGIN`, and passwords are encrypted anyway.
fn user(tokens: &mut Vec<TokenWithSpan>) {
    let places = places(tokens);
    let is = |number: usize, names: &[&str]| {
        places.get(number).is_some_and(|&place| is_word(&tokens[place].token, names))
    };
    if !is(1, &["user", "role"]) || is(2, &["mapping"]) {
        return;
    }
    let is_new_user = is(0, &["create"])
        && is(1, &["user"])
        && !tokens.iter().any(|token| is_word(&token.token, &["login", "nologin"]));
    let behind = if is(3, &["with"]) { places.get(3) } else { places.get(2) }.copied();
    tokens[places[1]].token = Token::make_keyword("ROLE");
    if let Some(behind) = behind.filter(|_| is_new_user) {
        let span = tokens[behind].span;
        let login = [Token::Whitespace(Whitespace::Space), Token::make_keyword("LOGIN")];
        tokens.splice(behind + 1..behind + 1, login.map(|token| TokenWithSpan { token, span }));
    }
    tokens.retain(|token| !is_word(&token.token, &["encrypted"]));
}

/// `GRANT a, b TO c` is `GRANT ROLE a, ROLE b TO c`.
fn grant(tokens: &mut Vec<TokenWithSpan>) {
    if tokens.iter().any(|token| is_word(&token.token, &["on"])) {
        return;
    }
    let end = tokens.iter().position(|token| is_word(&token.token, &["to", "from"]));
    let names: Vec<usize> = places(&tokens[..end.unwrap_or(0)]).into_iter().skip(1).collect();
    for place in names.into_iter().rev() {
        let span = tokens[place].span;
        let role = [Token::make_keyword("ROLE"), Token::Whitespace(Whitespace::Space)];
        tokens.splice(place..place, role.map(|token| TokenWithSpan { token, span }));
    }
}

/// `FOR NO KEY UPDATE` is `FOR UPDATE` twice, and `FOR KEY SHARE` is `FOR SHARE` twice. `OF a, b` is one clause for each table.
fn lock_clauses(tokens: &mut Vec<TokenWithSpan>) {
    if !tokens.iter().any(|token| is_word(&token.token, &["for"])) {
        return;
    }
    let places = text_places(tokens);
    let token = |number: usize| places.get(number).map(|&place| &tokens[place].token);
    let is = |number: usize, names: &[&str]| token(number).is_some_and(|token| is_word(token, names));
    let mut replaced = Vec::new();
    for first in (1..places.len()).filter(|&number| is(number - 1, &["for"])) {
        let modes: [&[&str]; 4] = [&["update"], &["share"], &["key", "share"], &["no", "key", "update"]];
        let stands = |words: &&[&str]| (first..).zip(*words).all(|(number, word)| is(number, &[word]));
        let Some(mode) = modes.into_iter().find(stands).map(|words| first + words.len() - 1) else {
            continue;
        };
        let (mut clauses, mut last) = (Vec::new(), mode);
        while is(mode + 1, &["of"])
            && (last == mode || token(last + 1) == Some(&Token::Comma))
            && token(last + 2).is_some()
            && !is(last + 2, &["for"])
        {
            last += 2;
            clauses.extend([first - 1, mode, mode + 1, last]);
        }
        if clauses.is_empty() {
            clauses.extend([first - 1, mode]);
        }
        let clauses = clauses.repeat(if mode > first { 2 } else { 1 }).into_iter();
        let clauses: Vec<_> = clauses.map(|number| tokens[places[number]].clone()).collect();
        replaced.push((places[first - 1]..=places[last], clauses));
    }
    let old = std::mem::take(tokens);
    let mut done = 0;
    for (range, clauses) in replaced {
        tokens.extend(old[done..*range.start()].iter().cloned().chain(clauses));
        done = range.end() + 1;
    }
    tokens.extend_from_slice(&old[done..]);
}

/// `SELECT 1 FOR UPDATE` locks nothing. The parser would take `FOR` for the name of the column.
fn lock_nothing(tokens: &mut Vec<TokenWithSpan>) {
    let places = places(tokens);
    let is = |place: usize, names: &[&str]| is_word(&tokens[place].token, names);
    if places.iter().any(|&place| is(place, &["from"])) {
        return;
    }
    let locks = |pair: &&[usize]| is(pair[0], &["for"]) && is(pair[1], &["update", "share", "no", "key"]);
    if let Some(begin) = places.windows(2).find(locks).map(|pair| pair[0]) {
        let end = places.last().map_or(begin, |last| last + 1);
        tokens.drain(begin..end);
    }
}

/// `COMMENT ON CONSTRAINT name ON table` is `COMMENT ON COLLATION table.name`: collations nobody can make.
fn comment(tokens: &mut Vec<TokenWithSpan>) {
    let places = places(tokens);
    let is = |number: usize, name: &str| {
        places.get(number).is_some_and(|&place| is_word(&tokens[place].token, &[name]))
    };
    let Some(end) = (5..places.len()).find(|&number| is(number, "is")) else { return };
    if is(2, "constraint") && is(4, "on") {
        let name = tokens[places[3]].clone();
        let dot = TokenWithSpan { token: Token::Period, span: name.span };
        let behind = places[end - 1] + 1;
        tokens.splice(behind..behind, [dot, name]);
        tokens.drain(places[3]..=places[4]);
        tokens[places[2]].token = Token::make_keyword("COLLATION");
    }
}

/// `FETCH name` is `FETCH NEXT FROM name`, `FETCH 2 name` is `FETCH 2 FROM name`, and numbers can be negative.
fn fetch(tokens: &mut Vec<TokenWithSpan>, first: usize) {
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    let first = first.min(tokens.len().saturating_sub(1));
    let first =
        tokens[..=first].iter().position(|token| matches!(token.token, Token::Word(_))).unwrap_or(first);
    if let Some(at) = tokens.iter().position(|token| token.token == Token::Minus)
        && let Some(Token::Number(digits, _)) = tokens.get(at + 1).map(|token| &token.token)
    {
        tokens[at].token = Token::Number(format!("-{digits}"), false);
        tokens.remove(at + 1);
    }
    let behind = tokens.get(first + 2).map(|token| &token.token);
    if matches!(tokens.get(first + 1).map(|token| &token.token), Some(Token::Word(_)))
        && matches!(behind, None | Some(Token::SemiColon | Token::EOF))
    {
        let span = tokens[first].span;
        let words = ["next", "from"].map(|word| TokenWithSpan { token: Token::make_keyword(word), span });
        tokens.splice(first + 1..first + 1, words);
    } else if let [.., before, name] = places(tokens)[..]
        && !is_word(&tokens[before].token, &["from", "in"])
    {
        tokens.insert(name, TokenWithSpan::new(Token::make_keyword("from"), tokens[name].span));
    }
}
