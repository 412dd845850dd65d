//! The built-in configurations and dictionaries. Their OIDs are stored in columns, so they are fixed.

use super::literal::LEXEME_BYTES_MAX;
use super::parser::{Kind, Token, tokens};
use super::stemmers::{legacy_stem, stem};
use super::trigram::lower;
use super::vector::{Position, TsVector, VectorBuilder};
use crate::budget::{STEP, spend};
use crate::error::{Result, SqlError, state};
use frostem::Algorithm;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use unicode_normalization::char::{decompose_canonical, decompose_compatible};

const SIMPLE_CONFIGURATION: u32 = 3748;
const SIMPLE_DICTIONARY: u32 = 3765;
const UNACCENT_DICTIONARY: u32 = 13300;

/// A longer word is not stemmed.
const STEMMED_BYTES_MAX: usize = 1000;

/// The OID of a configuration, its name and its stemmer. Its dictionary has the OID before.
type Language = (u32, &'static str, Algorithm);

const ENGLISH: Language = (13164, "english", Algorithm::English);

const LANGUAGES: &[Language] = &[
    (13160, "danish", Algorithm::Danish),
    (13162, "dutch", Algorithm::DutchPorter),
    ENGLISH,
    (13166, "finnish", Algorithm::Finnish),
    (13168, "french", Algorithm::French),
    (13170, "german", Algorithm::German),
    (13176, "hungarian", Algorithm::Hungarian),
    (13182, "italian", Algorithm::Italian),
    (13188, "norwegian", Algorithm::Norwegian),
    (13190, "portuguese", Algorithm::Portuguese),
    (13192, "romanian", Algorithm::Romanian),
    (13194, "russian", Algorithm::Russian),
    (13198, "spanish", Algorithm::Spanish),
    (13200, "swedish", Algorithm::Swedish),
    (13204, "turkish", Algorithm::Turkish),
];

/// Each line of the file has the name of a language and some of its stop words.
static STOP_WORDS: LazyLock<BTreeMap<&str, BTreeSet<&str>>> = LazyLock::new(|| {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for (language, words) in include_str!("stop_words.txt").lines().filter_map(|line| line.split_once(' ')) {
        all.entry(language).or_default().extend(words.split(' '));
    }
    all
});

/// The OIDs and names of all configurations.
pub fn configurations() -> impl Iterator<Item = (u32, String)> {
    let languages = LANGUAGES.iter().map(|(oid, name, _)| (*oid, *name));
    [(SIMPLE_CONFIGURATION, "simple")].into_iter().chain(languages).map(|(oid, name)| (oid, name.to_owned()))
}

/// The OIDs and names of all dictionaries.
pub fn dictionaries() -> impl Iterator<Item = (u32, String)> {
    let stemmers = LANGUAGES.iter().map(|(oid, name, _)| (oid - 1, format!("{name}_stem")));
    [(SIMPLE_DICTIONARY, "simple".into()), (UNACCENT_DICTIONARY, "unaccent".into())]
        .into_iter()
        .chain(stemmers)
}

fn missing(kind: &str, name: impl std::fmt::Display) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("text search {kind} \"{name}\" does not exist"))
}

fn oid_of(text: &str, kind: &str, mut all: impl Iterator<Item = (u32, String)>) -> Result<u32> {
    let folded = text.trim().to_lowercase().replace('"', "");
    let name =
        ["pg_catalog.", "public."].iter().find_map(|schema| folded.strip_prefix(schema)).unwrap_or(&folded);
    text.parse()
        .ok()
        .or_else(|| all.find(|(_, known)| known == name).map(|(oid, _)| oid))
        .ok_or_else(|| missing(kind, text))
}

pub fn configuration_oid(name: &str) -> Result<u32> {
    oid_of(name, "configuration", configurations())
}

pub fn dictionary_oid(name: &str) -> Result<u32> {
    oid_of(name, "dictionary", dictionaries())
}

pub fn configuration_name(oid: u32) -> Option<String> {
    configurations().find(|(known, _)| *known == oid).map(|(_, name)| name)
}

pub fn dictionary_name(oid: u32) -> Option<String> {
    dictionaries().find(|(known, _)| *known == oid).map(|(_, name)| name)
}

/// A dictionary that recognizes every word. Without a language it only folds the case.
#[derive(Clone, Copy)]
pub struct Dictionary {
    language: Option<&'static Language>,
    /// It stems as PostgreSQL 15 does, and not as cluster version 11.
    is_corrected: bool,
}

impl Dictionary {
    pub fn oid(self) -> u32 {
        self.language.map_or(SIMPLE_DICTIONARY, |(oid, ..)| oid - 1)
    }

    /// None for a stop word.
    pub fn lexeme(self, word: &str) -> Option<String> {
        let word: String =
            if word.is_ascii() { word.to_ascii_lowercase() } else { word.chars().map(lower).collect() };
        let lexeme = match self.language {
            Some((_, name, _)) if STOP_WORDS.get(name).is_some_and(|words| words.contains(&*word)) => {
                return None;
            }
            Some((.., algorithm)) if word.len() <= STEMMED_BYTES_MAX => {
                if self.is_corrected {
                    stem(&word, *algorithm)
                } else {
                    legacy_stem(&word, *algorithm)
                }
            }
            _ => word,
        };
        Some(lexeme).filter(|lexeme| (1..=LEXEME_BYTES_MAX).contains(&lexeme.len()))
    }
}

/// `ts_lexize`. None if the dictionary does not recognize the word.
pub fn lexize(oid: u32, word: &str, is_corrected: bool) -> Result<Option<Vec<String>>> {
    match (oid, LANGUAGES.iter().find(|(configuration, ..)| configuration - 1 == oid)) {
        (UNACCENT_DICTIONARY, _) => Ok(Some(vec![unaccent(word)]).filter(|plain| plain[0] != word)),
        (SIMPLE_DICTIONARY, language) | (_, language @ Some(_)) => {
            Ok(Some(Dictionary { language, is_corrected }.lexeme(word).into_iter().collect()))
        }
        _ => Err(missing("dictionary", oid)),
    }
}

/// Maps each kind of token to a dictionary.
#[derive(Clone, Copy)]
pub struct Configuration(Dictionary);

impl Configuration {
    /// Unless `is_corrected`, it has the stemmers of cluster version 11.
    pub fn of(oid: u32, is_corrected: bool) -> Result<Self> {
        match LANGUAGES.iter().find(|(known, ..)| *known == oid) {
            None if oid != SIMPLE_CONFIGURATION => Err(missing("configuration", oid)),
            language => Ok(Self(Dictionary { language, is_corrected })),
        }
    }

    /// None for a token that takes up no position.
    pub fn dictionary(self, token: Token<'_>) -> Option<Dictionary> {
        let is_cyrillic = matches!(self.0.language, Some((.., Algorithm::Russian)));
        let language = match token.kind {
            _ if token.text.len() > LEXEME_BYTES_MAX => return None,
            Kind::Blank | Kind::Tag | Kind::Protocol | Kind::Entity => return None,
            Kind::AsciiWord | Kind::AsciiPart | Kind::AsciiHyphenated if is_cyrillic => Some(&ENGLISH),
            Kind::AsciiWord
            | Kind::AsciiPart
            | Kind::AsciiHyphenated
            | Kind::Word
            | Kind::Part
            | Kind::Hyphenated => self.0.language,
            _ => None,
        };
        Some(Dictionary { language, ..self.0 })
    }

    /// The lexeme at each position of a text. None for a stop word.
    pub fn words(self, text: &str) -> Result<Vec<Option<String>>> {
        let known = tokens(text)?.into_iter().filter_map(|token| Some((self.dictionary(token)?, token.text)));
        known.map(|(dictionary, word)| spend(8 * STEP).map(|()| dictionary.lexeme(word))).collect()
    }
}

impl TsVector {
    /// The vector of [`Configuration::words`].
    pub fn of_words(words: &[Option<String>]) -> Result<Self> {
        let mut builder = VectorBuilder::default();
        for (word, number) in words.iter().zip(1..) {
            if let Some(word) = word {
                builder.add(word.as_bytes(), [Position::new(number, 0)])?;
            }
        }
        builder.finish()
    }
}

/// Characters that no decomposition reduces to ASCII, each followed by its replacement.
const TRANSLITERATIONS: &str = "ÆAE æae ÐD ðd ØO øo ÞTH þth ßss ẞSS ĐD đd ĦH ħh ıi ĸq ĿL ŀl ŁL łl ŉ'n ŊN ŋn ŒOE œoe ŦT ŧt ƒf ƁB ɓb ƊD ɗd ƐE ɛe \
    ƘK ƙk ƳY ƴy ЁЕ ёе ¡! ¿? ©(C) ®(R) «<< »>> ‹< ›> ±+/- ×* ÷/ ¼1/4 ½1/2 ¾3/4 \u{ad}- ‐- ‑- ‒- –- —- ―- −- ‘' ’' ʻ' ʼ' ′' ‚, “\" ”\" ″\" „,, ⁄/";

/// Removes the diacritics of Latin and Greek letters, and replaces ligatures and typographic punctuation.
pub fn unaccent(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let unmarked = |part: char| Some(part).filter(|part| !('\u{300}'..='\u{362}').contains(part));
    for character in text.chars() {
        match character {
            '\0'..='\u{a0}' => out.push(character),
            _ if let Some(plain) =
                TRANSLITERATIONS.split(' ').find_map(|entry| entry.strip_prefix(character)) =>
            {
                out += plain
            }
            'À'..='ɏ' | '\u{1e00}'..='\u{1eff}' | '…' | 'ﬀ'..='ﬆ' | '！'..='～' => {
                decompose_compatible(character, |part| out.extend(unmarked(part)))
            }
            '\u{300}'..='\u{3ce}' | '\u{1f00}'..='\u{1ffc}' => {
                decompose_canonical(character, |part| out.extend(unmarked(part)))
            }
            _ => out.push(character),
        }
    }
    out
}
