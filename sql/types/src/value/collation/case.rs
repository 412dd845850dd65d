//! The case mappings of locales.

/// How regular expressions classify characters and fold their case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Ctype {
    /// The C locale, which knows only ASCII.
    Ascii,
    /// Any other locale of libc.
    Libc,
    Icu,
}

impl Ctype {
    /// In the order of their discriminants.
    pub const ALL: [Self; 3] = [Self::Ascii, Self::Libc, Self::Icu];
}

/// How `lower`, `upper`, `initcap` and `ILIKE` map letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseMapping {
    /// Unicode's full mapping, in which `ß` becomes `SS`.
    Full,
    /// One character for each, as in libc.
    Simple,
    /// Only `A` to `Z`.
    Ascii,
    /// The full mapping, with a dotted and a dotless `i`.
    Turkic,
}

impl CaseMapping {
    /// In the order of their discriminants.
    pub const ALL: [Self; 4] = [Self::Full, Self::Simple, Self::Ascii, Self::Turkic];

    pub fn lower(self, text: &str) -> String {
        match self {
            Self::Full => text.to_lowercase(),
            Self::Simple => text.chars().filter_map(|letter| letter.to_lowercase().next()).collect(),
            Self::Ascii => text.to_ascii_lowercase(),
            Self::Turkic => text.replace("I\u{307}", "i").replace('İ', "i").replace('I', "ı").to_lowercase(),
        }
    }

    pub fn upper(self, text: &str) -> String {
        let simple = |letter: char| {
            let mut upper = letter.to_uppercase();
            upper.next().filter(|_| upper.next().is_none()).unwrap_or(letter)
        };
        match self {
            Self::Full => text.to_uppercase(),
            Self::Simple => text.chars().map(simple).collect(),
            Self::Ascii => text.to_ascii_uppercase(),
            Self::Turkic => text.replace('i', "İ").to_uppercase(),
        }
    }

    pub fn initcap(self, text: &str) -> String {
        let mut in_word = false;
        let capitalize = |character: char| {
            let is_letter = character.is_alphanumeric() && (self != Self::Ascii || character.is_ascii());
            let map = if std::mem::replace(&mut in_word, is_letter) { Self::lower } else { Self::upper };
            map(self, character.encode_utf8(&mut [0; 4]))
        };
        text.chars().map(capitalize).collect()
    }
}
