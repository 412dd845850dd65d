//! Character classes and case folding, as each provider of locales defines them.

use regex_syntax::hir::{Class, ClassUnicodeRange, HirKind};
use std::sync::OnceLock;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::collation::Ctype;

pub(super) use regex_syntax::hir::ClassUnicode as Set;

/// The name of a class, and its members in libc and in ICU. Those in the C locale are the ASCII characters of libc.
const CLASSES: [(&str, &str, &str); 14] = [
    ("alnum", r"\p{Alphabetic}\p{Nd}", r"\p{L}\p{Nd}"),
    ("alpha", r"\p{Alphabetic}\p{Nd}--0-9", r"\p{L}"),
    ("ascii", r"\x00-\x7f", r"\x00-\x7f"),
    ("blank", r"\t ", r"\t "),
    ("cntrl", r"\p{Cc}", r"\p{Cc}"),
    ("digit", "0-9", r"\p{Nd}"),
    ("graph", r"[^\p{Cc}\p{Z}]\xa0\u2007\u202f", r"^\p{Cc}\p{Cf}\p{Z}"),
    ("lower", r"\p{Lowercase}ǅǈǋǲ", r"\p{Ll}"),
    ("print", r"^\p{Cc}\p{Zl}\p{Zp}", r"^\p{C}"),
    ("punct", r"[^\p{Cc}\p{Z}\p{Alphabetic}\p{Nd}]\xa0\u2007\u202f", r"\p{P}"),
    ("space", r"\t-\r\p{Z}--\xa0\u2007\u202f", r"\t-\r\x1c-\x1f\x85\p{Z}"),
    ("upper", r"\p{Uppercase}\p{Lt}", r"\p{Lu}"),
    ("word", r"\p{Alphabetic}\p{Nd}_", r"\p{L}\p{Nd}_"),
    ("xdigit", "0-9A-Fa-f", "0-9A-Fa-f"),
];

/// Later characters belong to no class, so that an update of the tables does not change what indexes store.
const KNOWN: &str = r"[\p{Age=15.0}--\p{Cn}]";

/// No later character has another case.
const LAST_CASED: char = '\u{1e943}';

pub(super) fn range(first: char, last: char) -> Set {
    Set::new([ClassUnicodeRange::new(first, last)])
}

pub(super) fn contains(set: &Set, character: char) -> bool {
    let at = set.ranges().partition_point(|range| range.end() < character);
    set.ranges().get(at).is_some_and(|range| range.start() <= character)
}

/// The class of this name.
pub(super) fn named(name: &str, ctype: Ctype) -> Option<&'static Set> {
    static SETS: [[OnceLock<Set>; 3]; CLASSES.len()] =
        [const { [const { OnceLock::new() }; 3] }; CLASSES.len()];
    let at = CLASSES.iter().position(|(known, ..)| *known == name)?;
    Some(SETS[at][ctype as usize].get_or_init(|| {
        let (_, libc, icu) = CLASSES[at];
        let text = match ctype {
            Ctype::Ascii if name == "cntrl" => format!("[{libc}]"),
            Ctype::Ascii => format!("[[{libc}]&&[:ascii:]]"),
            Ctype::Libc => format!("[[{libc}]&&{KNOWN}]"),
            Ctype::Icu => format!("[[{icu}]&&{KNOWN}]"),
        };
        match regex_syntax::parse(&text).map(regex_syntax::hir::Hir::into_kind) {
            Ok(HirKind::Class(Class::Unicode(set))) => set,
            _ => unreachable!("{text} is a class"),
        }
    }))
}

pub(super) fn word(ctype: Ctype) -> &'static Set {
    named("word", ctype).expect("is listed")
}

/// The lower and the upper case of a character, by Unicode's simple mappings.
fn cases(character: char, ctype: Ctype) -> [char; 2] {
    if ctype == Ctype::Ascii || character.is_ascii() {
        return [character.to_ascii_lowercase(), character.to_ascii_uppercase()];
    }
    let mut full = character.to_uppercase();
    let upper = match character {
        // The full mapping separates the iota subscript.
        'ᾀ'..='ᾇ' | 'ᾐ'..='ᾗ' | 'ᾠ'..='ᾧ' => char::from_u32(u32::from(character) + 8),
        'ᾳ' | 'ῃ' | 'ῳ' => char::from_u32(u32::from(character) + 9),
        _ => full.next().filter(|_| full.next().is_none()),
    };
    [character.to_lowercase().next(), upper].map(|case| case.unwrap_or(character))
}

pub(super) fn lower(character: char, ctype: Ctype) -> char {
    cases(character, ctype)[0]
}

/// The characters that a single one matches if case is ignored. As in PostgreSQL, a title-case digraph does not match itself.
pub(super) fn either_case(character: char, ctype: Ctype) -> Set {
    Set::new(cases(character, ctype).map(|case| ClassUnicodeRange::new(case, case)))
}

/// The same for a range.
pub(super) fn range_in_either_case(first: char, last: char, ctype: Ctype) -> Result<Set> {
    let cased = first..=last.min(if ctype == Ctype::Ascii { 'z' } else { LAST_CASED });
    spend(cased.size_hint().0 * STEP)?;
    let others = cased.flat_map(|member| cases(member, ctype)).filter(|case| !(first..=last).contains(case));
    let ranges = others.map(|case| ClassUnicodeRange::new(case, case));
    Ok(Set::new(ranges.chain([ClassUnicodeRange::new(first, last)])))
}
