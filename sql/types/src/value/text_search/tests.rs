//! Seeded fuzz tests of the parsers.

use super::{Configuration, Headline, Ranking, TsQuery, TsVector, configuration_oid, parser};
use crate::value::jsonpath::JsonPath;
use crate::value::{Json, Scalar};

/// Random concatenations of pieces, which are separated by `§`.
fn texts(pieces: &str, length_max: usize) -> impl Iterator<Item = String> {
    let (pieces, mut state): (Vec<&str>, u64) = (pieces.split('§').collect(), 46);
    let mut below = move |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    std::iter::repeat_with(move || (0..=below(length_max)).map(|_| pieces[below(pieces.len())]).collect())
        .take(5000)
}

/// Both formats of a valid text read back unchanged, and a damaged binary format causes no panic.
fn round_trips<T: Scalar + PartialEq>(text: &str) -> bool {
    let Ok(value) = T::parse(text) else { return false };
    assert_eq!(T::parse(&value.text()).expect(text).text(), value.text(), "{text}");
    let mut bytes = Vec::new();
    value.write_binary(&mut bytes);
    assert_eq!(T::read_binary(&bytes).expect(text), value, "{text}");
    for at in (0..bytes.len()).rev() {
        bytes[at] ^= 0x81;
        drop(T::read_binary(&bytes).map(|value| value.text()));
    }
    true
}

#[test]
fn literals_round_trip() {
    let pieces = "a§é§b§'§\\§ §:§1§,§A§*§&§|§!§(§)§<->§<2>§<";
    assert!(texts(pieces, 8).filter(|text| round_trips::<TsVector>(text)).count() > 100);
    assert!(texts(pieces, 8).filter(|text| round_trips::<TsQuery>(text)).count() > 100);
    let pieces =
        "$§$.a§.é§[0]§[last]§[§]§.*§.**{1}§?(@>1)§(§)§-§+1§*§1.5§==1§&&§\"§\\u§.type()§ like_regex \"a\"§ ";
    assert!(texts(pieces, 6).filter(|text| round_trips::<JsonPath>(text)).count() > 100);
}

#[test]
fn json_syntax_agrees_with_serde() {
    for text in texts("[§]§{§}§\"a\":§,§1§0§-§.§e§\"§\\§\\u00e9§é§null§ §\n", 6) {
        let expected = serde_json::from_str::<&serde_json::value::RawValue>(&text).is_ok();
        assert_eq!(
            (Json::parse(&text).is_ok(), Json::validate(&text).is_ok()),
            (expected, expected),
            "{text}"
        );
    }
}

#[test]
fn a_stored_member_equals_that_of_the_parsed_document() {
    let members =
        r#""a":1,§"b":{"a":[2,"}"]},§"\\":"\"a\":",§"\n":null,§"é":-1.50,§"":[],§"a\"":{},§"a":§{§"§\§}§,"#;
    let mut compared = 0;
    for members in texts(members, 5) {
        let text = format!(r#"{{{members}"z":true}}"#);
        for name in ["a", "b", "\\", "\n", "é", "", "a\"", "z", "absent"] {
            // Damaged text causes no panic.
            drop(Json::stored_member(&text, name));
            let Ok(document @ Json::Object(fields)) = &Json::parse(&text) else { continue };
            let stored = document.to_string();
            let found = Json::stored_member(&stored, name).unwrap().map(|text| Json::parse(text).unwrap());
            let expected = fields.iter().find(|(key, _)| key == name).map(|(_, value)| value);
            assert_eq!(found.as_ref(), expected, "{name} of {stored}");
            compared += usize::from(found.is_some());
        }
    }
    assert!(compared > 1000, "{compared}");
}

#[test]
fn any_text_is_tokenized_and_matches_its_own_phrase() {
    let english = Configuration::of(configuration_oid("english").unwrap(), true).unwrap();
    let headlines = ["MinWords=1,MaxWords=3", "MaxFragments=2,MinWords=1,MaxWords=2"]
        .map(|list| Headline::parse(list).unwrap());
    for text in texts("cats§the§é§\u{301}§1§e§ § §or§.§-§_§/§@§:§~§<§>§&§;§\"§=§.org", 14)
    {
        let simple = parser::tokens(&text).unwrap().into_iter().filter(|token| !token.kind.is_compound());
        assert_eq!(simple.map(|token| token.text).collect::<String>(), text);

        let vector = &TsVector::of_words(&english.words(&text).unwrap()).unwrap();
        let phrase = english.phrase_query(&text).unwrap();
        assert_eq!(vector.matches(&phrase).unwrap(), phrase.0.is_some(), "{text}");

        let web = english.web_query(&text).unwrap();
        drop(Headline::parse(&text));
        assert!(headlines.iter().all(|headline| headline.of(&text, english, &web).is_ok()));
        if let Some(query) = &web.0 {
            let ranking = Ranking { weights: [0.1; 4], vector, query, normalization: 63 };
            assert!(ranking.by_frequency().unwrap() + ranking.by_cover_density().unwrap() < 2.0, "{text}");
        }
    }
}
