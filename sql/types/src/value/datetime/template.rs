//! The templates of `to_char`, `to_date` and `to_timestamp`.

pub(super) const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// Patterns that stand for digits. Every pattern may also be written in lower case.
const NUMBERS: &[&str] = &[
    "HH24", "HH12", "HH", "MI", "SSSSS", "SSSS", "SS", "MS", "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6",
    "Y,YYY", "YYYY", "YYY", "YY", "Y", "IYYY", "IYY", "IY", "IDDD", "ID", "IW", "I", "MM", "DDD", "DD", "D",
    "WW", "W", "CC", "Q", "J", "TZM",
];

/// The other patterns. Their result takes their case.
const WORDS: &[&str] = &[
    "A.M.", "P.M.", "AM", "PM", "A.D.", "B.C.", "AD", "BC", "MONTH", "Month", "MON", "Mon", "DAY", "Day",
    "DY", "Dy", "RM", "TZ", "TZH", "OF", "FX",
];

/// A pattern with its modifiers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pattern {
    pub(super) name: &'static str,
    pub(super) is_lower: bool,
    /// `FM`: no padding.
    pub(super) is_trimmed: bool,
    /// `TH` or `th`, and whether it is in upper case.
    pub(super) ordinal: Option<bool>,
}

impl Pattern {
    pub(super) fn is_number(self) -> bool {
        NUMBERS.contains(&self.name)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Item {
    Pattern(Pattern),
    /// White space or punctuation.
    Separator(char),
    /// A letter or a digit that is no pattern.
    Other(char),
    Quoted(char),
}

/// The rest of a template.
#[derive(Clone)]
pub(super) struct Template<'a> {
    rest: &'a str,
    is_quoted: bool,
}

impl<'a> Template<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text, is_quoted: false }
    }

    fn eat(&mut self, spellings: &[&'static str]) -> Option<&'static str> {
        let found = spellings.iter().find(|spelling| self.rest.starts_with(**spelling))?;
        self.rest = &self.rest[found.len()..];
        Some(found)
    }

    fn character(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    /// Names are always English, so `TM` only suppresses their padding.
    fn pattern(&mut self) -> Option<Pattern> {
        let prefix = self.eat(&["FM", "fm", "TM", "tm"]);
        let found = NUMBERS.iter().chain(WORDS).filter_map(|&name| {
            let written = self.rest.get(..name.len()).filter(|written| written.eq_ignore_ascii_case(name))?;
            let is_lower = !written.contains(|letter: char| letter.is_ascii_uppercase());
            (is_lower || written == name).then_some((name, is_lower))
        });
        let (name, is_lower) = found.max_by_key(|(name, _)| name.len())?;
        self.rest = &self.rest[name.len()..];
        let ordinal =
            self.eat(&["TH", "th", "SP"]).filter(|suffix| *suffix != "SP").map(|suffix| suffix == "TH");
        let is_trimmed =
            prefix.is_some_and(|prefix| prefix.eq_ignore_ascii_case("fm") || WORDS.contains(&name));
        Some(Pattern { name, is_lower, is_trimmed, ordinal })
    }
}

impl Iterator for Template<'_> {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        loop {
            if !self.is_quoted
                && let Some(pattern) = self.pattern()
            {
                return Some(Item::Pattern(pattern));
            }
            return Some(match self.character()? {
                '"' => {
                    self.is_quoted = !self.is_quoted;
                    continue;
                }
                '\\' if self.is_quoted => Item::Quoted(self.character().unwrap_or('\\')),
                '\\' if self.eat(&["\""]).is_some() => Item::Separator('"'),
                other if self.is_quoted => Item::Quoted(other),
                other if is_separator(other) => Item::Separator(other),
                other => Item::Other(other),
            });
        }
    }
}

pub(super) fn is_separator(character: char) -> bool {
    character.is_ascii_whitespace() || character.is_ascii_punctuation()
}
