//! Parses ICU locales, and computes sort keys.

use super::VERSION;
use crate::error::{Result, SqlError, state};
use icu_collator::CollatorBorrowed;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_locale_core::{LanguageIdentifier, Locale};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::fmt;

/// The longest language with a script and a region.
const LANGUAGE_BYTES: usize = "kok-Deva-001".len();
/// The collators that a thread keeps loaded. Beyond this, the oldest is dropped.
const LOADED_MAX: usize = 16;

/// The supported keywords: the name in BCP 47, the name after `@`, and the values.
const KEYWORDS: [(&str, &str, &[&str]); 7] = [
    (
        "co",
        "collation",
        &[
            "standard", "compat", "dict", "emoji", "eor", "phonebk", "phonetic", "pinyin", "stroke", "trad",
            "unihan", "zhuyin",
        ],
    ),
    ("ka", "colalternate", &["noignore", "shifted"]),
    ("kc", "colcaselevel", &["false", "true"]),
    ("kf", "colcasefirst", &["false", "lower", "upper"]),
    ("kn", "colnumeric", &["false", "true"]),
    ("ks", "colstrength", &["level1", "level2", "level3", "level4", "identic"]),
    ("kv", "maxvariable", &["space", "punct", "symbol", "currency"]),
];

thread_local! {
    static LOADED: RefCell<Vec<(Collator, CollatorBorrowed<'static>)>> = const { RefCell::new(Vec::new()) };
}

/// A linguistic order of strings. Equal collators have equal sort keys.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(String, bool)", into = "(String, bool)")]
pub struct Collator {
    /// Padded with zeros.
    language: [u8; LANGUAGE_BYTES],
    /// For each of [`KEYWORDS`], the position of its value from one on. Zero is the language's default.
    options: [u8; KEYWORDS.len()],
    /// Strings are equal only if their bytes are.
    pub is_deterministic: bool,
}

/// The BCP 47 spelling of a keyword's value.
fn canonical(value: &str) -> &str {
    match value {
        "" | "yes" => "true",
        "no" => "false",
        "primary" => "level1",
        "secondary" => "level2",
        "tertiary" => "level3",
        "quaternary" => "level4",
        "identical" => "identic",
        "non-ignorable" => "noignore",
        "dictionary" => "dict",
        "phonebook" => "phonebk",
        "traditional" => "trad",
        other => other,
    }
}

fn chosen<T: Copy>(option: u8, values: &[T]) -> Option<T> {
    values.get(usize::from(option).checked_sub(1)?).copied()
}

impl Collator {
    /// Parses a language tag such as `de-u-co-phonebk`, or an ICU locale ID such as `de_DE@collation=phonebook`.
    ///
    /// # Errors
    /// `22023` for an invalid locale, `0A000` for a keyword that ICU4X lacks.
    pub fn new(locale: &str, is_deterministic: bool) -> Result<Self> {
        let invalid =
            || SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid ICU locale \"{locale}\""));
        let normalized = locale.to_ascii_lowercase().replace('_', "-");
        let (tag, attributes) = normalized.split_once('@').unwrap_or((&normalized, ""));
        let tag = tag.trim_end_matches(".utf-8").trim_end_matches(".utf8").trim_end_matches("-x-icu");
        let (language, extension) = tag.split_once("-u-").unwrap_or((tag, ""));

        let language = if matches!(language, "" | "root") { "und" } else { language };
        let language = LanguageIdentifier::try_from_str(language).map_err(|_| invalid())?;
        if !language.variants.is_empty() {
            return Err(SqlError::unsupported(format!("the variant in the ICU locale \"{locale}\"")));
        }
        let language = language.to_string();
        let mut collator =
            Self { language: [0; LANGUAGE_BYTES], options: [0; KEYWORDS.len()], is_deterministic };
        collator.language.get_mut(..language.len()).ok_or_else(invalid)?.copy_from_slice(language.as_bytes());

        let mut subtags = extension.split_terminator('-').peekable();
        while let Some(keyword) = subtags.next() {
            collator.set(keyword, subtags.next_if(|value| value.len() > 2).unwrap_or_default())?;
        }
        for attribute in attributes.split_terminator(';') {
            let (keyword, value) = attribute.split_once('=').ok_or_else(invalid)?;
            collator.set(keyword, value)?;
        }
        collator.load().map(|_| collator).ok_or_else(invalid)
    }

    fn set(&mut self, keyword: &str, value: &str) -> Result<()> {
        // ICU4X always normalizes.
        if matches!(keyword, "kk" | "colnormalization") {
            return Ok(());
        }
        let unsupported =
            || SqlError::unsupported(format!("the collation setting {keyword}={}", canonical(value)));
        let at = KEYWORDS
            .iter()
            .position(|(short, long, _)| [*short, *long].contains(&keyword))
            .ok_or_else(unsupported)?;
        let position =
            KEYWORDS[at].2.iter().position(|known| *known == canonical(value)).ok_or_else(unsupported)?;
        self.options[at] = position as u8 + 1;
        Ok(())
    }

    fn load(self) -> Option<CollatorBorrowed<'static>> {
        use MaxVariable::{Currency, Punctuation, Space, Symbol};
        use Strength::{Identical, Primary, Quaternary, Secondary, Tertiary};

        // ICU4X reads the other keywords from the locale.
        let [_, alternate, case_level, _, _, strength, max_variable] = self.options;
        let mut options = CollatorOptions::default();
        options.alternate_handling =
            chosen(alternate, &[AlternateHandling::NonIgnorable, AlternateHandling::Shifted]);
        options.case_level = chosen(case_level, &[CaseLevel::Off, CaseLevel::On]);
        options.strength = chosen(strength, &[Primary, Secondary, Tertiary, Quaternary, Identical]);
        options.max_variable = chosen(max_variable, &[Space, Punctuation, Symbol, Currency]);
        CollatorBorrowed::try_new(Locale::try_from_str(&self.to_string()).ok()?.into(), options).ok()
    }

    /// See [`Collated::key`](super::Collated::key).
    pub(super) fn sort_key(self, text: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(2 * text.len() + 16);
        LOADED.with_borrow_mut(|loaded| {
            let position = loaded.iter().position(|(known, _)| *known == self).unwrap_or_else(|| {
                loaded.truncate(LOADED_MAX - 1);
                loaded.insert(0, (self, self.load().expect("it was loaded when it was parsed")));
                0
            });
            let Ok(()) = loaded[position].1.write_sort_key_to(text, &mut key);
        });

        if self.is_deterministic {
            key.push(0);
            key.extend_from_slice(text.as_bytes());
        }
        key
    }

    /// The collator that equality needs. None if comparing bytes gives the same result.
    pub fn for_equality(self) -> Option<Self> {
        (!self.is_deterministic).then_some(self)
    }

    /// Its form in a plan.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.language[..], &self.options, &[u8::from(self.is_deterministic)], VERSION.as_bytes()].concat()
    }

    /// The inverse of [`Self::to_bytes`].
    ///
    /// # Errors
    /// `55000` if the bytes come from a node with other sort keys.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let decode = || {
            let (language, rest) = bytes.split_first_chunk()?;
            let (options, rest) = rest.split_first_chunk()?;
            let (flag, version) = rest.split_first()?;
            (version == VERSION.as_bytes()).then_some(Self {
                language: *language,
                options: *options,
                is_deterministic: *flag == 1,
            })
        };
        decode().ok_or_else(|| {
            SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the nodes have different collation versions",
            )
            .hint("Upgrade all nodes.")
        })
    }
}

/// Its language tag.
impl fmt::Display for Collator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(String::from_utf8_lossy(&self.language).trim_end_matches('\0'))?;
        let mut prefix = "-u";
        for (option, (keyword, _, values)) in self.options.into_iter().zip(KEYWORDS) {
            if let Some(value) = chosen(option, values) {
                write!(f, "{}-{keyword}-{value}", std::mem::take(&mut prefix))?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Collator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}{}", if self.is_deterministic { "" } else { " (nondeterministic)" })
    }
}

impl From<Collator> for (String, bool) {
    fn from(collator: Collator) -> Self {
        (collator.to_string(), collator.is_deterministic)
    }
}

impl TryFrom<(String, bool)> for Collator {
    type Error = SqlError;

    fn try_from((locale, is_deterministic): (String, bool)) -> Result<Self> {
        Self::new(&locale, is_deterministic)
    }
}
