//! Splits a text into tokens, like PostgreSQL's default parser. A hyphenated word or a URL is followed by its parts.

use crate::budget::{reserve, spend};
use crate::error::Result;
use regex::Regex;
use std::sync::LazyLock;

/// The longest host name, and the longest local part of an email address.
const HOST_BYTES_MAX: usize = 255;

/// The type of a token. Its number is the `tokid` of SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    AsciiWord = 1,
    Word,
    NumWord,
    Email,
    Url,
    Host,
    Scientific,
    Version,
    NumPart,
    Part,
    AsciiPart,
    Blank,
    Tag,
    Protocol,
    NumHyphenated,
    AsciiHyphenated,
    Hyphenated,
    UrlPath,
    File,
    Decimal,
    Signed,
    Unsigned,
    Entity,
}

/// The alias and description of each [`Kind`].
pub const KINDS: [(&str, &str); 23] = [
    ("asciiword", "Word, all ASCII"),
    ("word", "Word, all letters"),
    ("numword", "Word, letters and digits"),
    ("email", "Email address"),
    ("url", "URL"),
    ("host", "Host"),
    ("sfloat", "Scientific notation"),
    ("version", "Version number"),
    ("hword_numpart", "Hyphenated word part, letters and digits"),
    ("hword_part", "Hyphenated word part, all letters"),
    ("hword_asciipart", "Hyphenated word part, all ASCII"),
    ("blank", "Space symbols"),
    ("tag", "XML tag"),
    ("protocol", "Protocol head"),
    ("numhword", "Hyphenated word, letters and digits"),
    ("asciihword", "Hyphenated word, all ASCII"),
    ("hword", "Hyphenated word, all letters"),
    ("url_path", "URL path"),
    ("file", "File or path name"),
    ("float", "Decimal notation"),
    ("int", "Signed integer"),
    ("uint", "Unsigned integer"),
    ("entity", "XML entity"),
];

impl Kind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 23] = [
        Self::AsciiWord,
        Self::Word,
        Self::NumWord,
        Self::Email,
        Self::Url,
        Self::Host,
        Self::Scientific,
        Self::Version,
        Self::NumPart,
        Self::Part,
        Self::AsciiPart,
        Self::Blank,
        Self::Tag,
        Self::Protocol,
        Self::NumHyphenated,
        Self::AsciiHyphenated,
        Self::Hyphenated,
        Self::UrlPath,
        Self::File,
        Self::Decimal,
        Self::Signed,
        Self::Unsigned,
        Self::Entity,
    ];

    /// Whether its parts follow it as tokens of their own.
    pub(super) fn is_compound(self) -> bool {
        matches!(self, Self::Url | Self::NumHyphenated | Self::AsciiHyphenated | Self::Hyphenated)
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Token<'a> {
    pub kind: Kind,
    pub text: &'a str,
}

type Pattern = LazyLock<Regex>;

fn pattern(text: &str) -> Regex {
    Regex::new(&format!("^(?s:{text})")).expect("the patterns are valid")
}

static TAG: Pattern = Pattern::new(|| {
    let attributes = r#"(?:[A-Za-z0-9=\-_#/:.&?%~\s]|'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")*"#;
    pattern(&format!(
        r"<!--.*?-->|<(?:![dD]|\?x){attributes}>|<(?:/[A-Za-z]|[A-Za-z:_])[\w:.\-]*(?:/|\s{attributes})?>"
    ))
});
static ENTITY: Pattern = Pattern::new(|| pattern(r"&(?:#[0-9]+|#[xX][0-9A-Fa-f]+|[A-Za-z:_][\w:.\-]*);"));
static VERSION: Pattern = Pattern::new(|| pattern(r"[0-9]+(?:\.[0-9]+){2,}"));
static NUMBER: Pattern = Pattern::new(|| pattern(r"[+-]?[0-9]+(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?"));

fn matched(pattern: &Pattern, text: &str) -> Option<usize> {
    pattern.find(text).map(|found| found.end())
}

/// The length of the leading characters that pass a test.
fn span(text: &str, test: impl Fn(char) -> bool) -> usize {
    text.find(|next| !test(next)).unwrap_or(text.len())
}

pub(super) fn is_word_character(character: char) -> bool {
    character.is_ascii_digit() || character.is_alphabetic()
}

fn word_length(text: &str) -> usize {
    span(text, |next| {
        is_word_character(next) || !next.is_ascii() && unicode_normalization::char::is_combining_mark(next)
    })
}

/// Chooses the kind of a word by its characters.
fn classify(word: &str, [ascii, letters, with_digits]: [Kind; 3]) -> Kind {
    match word {
        _ if word.bytes().any(|byte| byte.is_ascii_digit()) => with_digits,
        _ if word.is_ascii() => ascii,
        _ => letters,
    }
}

/// The length of labels joined by `.`, `-` or `_`, and of the longest host name with a port that they begin with.
fn labels(text: &str) -> (usize, Option<usize>) {
    let label = |start: usize| span(&text[start..], |next| next.is_ascii_alphanumeric());
    let (mut end, mut host) = (label(0), None);
    while (1..HOST_BYTES_MAX).contains(&end) && text[end..].starts_with(['.', '-', '_']) && label(end + 1) > 0
    {
        let next = &text[end..=end + label(end + 1)];
        end += next.len();
        if next
            .strip_prefix('.')
            .is_some_and(|name| name.len() > 1 && name.bytes().all(|byte| byte.is_ascii_alphabetic()))
        {
            host = Some(end);
        }
    }
    let port = |end: usize| {
        text[end..]
            .strip_prefix(':')
            .map(|rest| span(rest, |next| next.is_ascii_digit()))
            .filter(|digits| *digits > 0)
    };
    (end, host.map(|end| end + port(end).map_or(0, |digits| digits + 1)))
}

/// The length of an email address whose local part has this length.
fn email(text: &str, local: usize) -> Option<(Kind, usize)> {
    Some((Kind::Email, local + 1 + labels(text[local..].strip_prefix('@')?).1?))
}

fn address(text: &str) -> Option<(Kind, usize)> {
    let (end, host) = labels(text);
    email(text, end).or_else(|| {
        let (host, rest) = (host?, &text[host?..]);
        let is_of_url = |next: char| next.is_ascii_graphic() && !"\"<>\\^`{|}".contains(next);
        let path = if rest.starts_with('/') { span(rest, is_of_url) } else { 0 };
        Some(if path > 1 { (Kind::Url, host + path) } else { (Kind::Host, host) })
    })
}

/// What the last characters of a path were.
#[derive(Clone, Copy)]
enum InPath {
    Name,
    Extension,
    Slash,
    Tilde,
    LeadingDot,
    Dot,
    Parent,
}

/// The longest path that continues from an offset.
fn file(text: &str, start: usize, mut state: InPath) -> Option<(Kind, usize)> {
    use InPath::{Dot, Extension, LeadingDot, Name, Parent, Slash, Tilde};
    let mut end = None;
    for (byte, after) in text[start..].bytes().zip(start + 1..) {
        state = match (state, byte) {
            (Name | Extension | Slash | Tilde | Dot, _) if byte.is_ascii_alphanumeric() || byte == b'_' => {
                Name
            }
            (Name, b'-') => Name,
            (Name, b'.') => Extension,
            (Slash, b'.') => Dot,
            (Slash, b'~') => Tilde,
            (LeadingDot | Dot, b'.') => Parent,
            (Name | Tilde | LeadingDot | Dot | Parent, b'/') => Slash,
            _ => break,
        };
        let ends_name =
            || text[after..].chars().next().is_none_or(|next| next == '/' || next.is_whitespace());
        if matches!(state, Name) || matches!(state, Parent) && ends_name() {
            end = Some((Kind::File, after));
        } else if after - end.map_or(start, |(_, end)| end) > HOST_BYTES_MAX {
            break;
        }
    }
    end
}

fn hyphenated(text: &str, first: usize) -> Option<(Kind, usize)> {
    let mut end = first;
    while let Some(rest) = text[end..].strip_prefix('-').filter(|rest| rest.starts_with(is_word_character))
        && !rest[..word_length(rest)].bytes().all(|byte| byte.is_ascii_digit())
    {
        end += 1 + word_length(rest);
    }
    (end > first).then(|| {
        (classify(&text[..end], [Kind::AsciiHyphenated, Kind::Hyphenated, Kind::NumHyphenated]), end)
    })
}

fn word(text: &str) -> (Kind, usize) {
    let end = word_length(text);
    let kind = classify(&text[..end], [Kind::AsciiWord, Kind::Word, Kind::NumWord]);
    let longer = match (text.as_bytes().get(end), kind) {
        (Some(b'-'), _) => address(text).or_else(|| hyphenated(text, end)),
        (_, Kind::Word) => None,
        (Some(b'.' | b'/'), _) => address(text).or_else(|| file(text, end, InPath::Name)),
        (Some(b'_'), _) => address(text),
        (Some(b'@'), _) => email(text, end),
        (Some(b':'), Kind::AsciiWord) => text[end..].starts_with("://").then_some((Kind::Protocol, end + 3)),
        _ => None,
    };
    longer.unwrap_or((kind, end))
}

fn number(text: &str, integer: Kind) -> Option<(Kind, usize)> {
    let number = &text[..matched(&NUMBER, text)?];
    let kind = match number {
        _ if number.contains(['e', 'E']) => Kind::Scientific,
        _ if number.contains('.') => Kind::Decimal,
        _ => integer,
    };
    Some((kind, number.len()))
}

/// The token that starts with a digit.
fn unsigned(text: &str) -> Option<(Kind, usize)> {
    let digits = span(text, |next| next.is_ascii_digit());
    let longer = match text.as_bytes().get(digits) {
        Some(b'.') => address(text)
            .or_else(|| Some((Kind::Version, matched(&VERSION, text)?)))
            .or_else(|| number(text, Kind::Unsigned)),
        Some(b'-' | b'_' | b'@') => address(text),
        Some(b'/') => file(text, digits, InPath::Name),
        Some(b'e' | b'E') if let found @ Some((Kind::Scientific, _)) = number(text, Kind::Unsigned) => found,
        _ => (word_length(text) > digits).then(|| word(text)),
    };
    longer.or(Some((Kind::Unsigned, digits)))
}

/// The kind and length of the first token of a text that begins with `first`. Within a script or a style sheet only tags count.
fn first_token(text: &str, first: char, is_in_script: bool) -> (Kind, usize) {
    let rest = &text[first.len_utf8()..];
    let found = match first {
        '<' => matched(&TAG, text).map(|end| (Kind::Tag, end)),
        _ if is_in_script => None,
        '&' => matched(&ENTITY, text).map(|end| (Kind::Entity, end)),
        '-' | '+' => number(text, Kind::Signed).filter(|_| matched(&VERSION, rest).is_none()),
        '/' => file(text, 1, InPath::Slash),
        '~' => file(text, 1, InPath::Tilde),
        '.' => file(text, 1, InPath::LeadingDot),
        '0'..='9' => unsigned(text),
        _ => first.is_alphabetic().then(|| word(text)),
    };
    let is_blank = |next| {
        next != '<' && (is_in_script || !is_word_character(next) && !matches!(next, '-' | '+' | '&' | '/'))
    };
    found.unwrap_or_else(|| (Kind::Blank, first.len_utf8() + span(rest, is_blank)))
}

/// Whether a tag opens or closes a script or a style sheet.
fn opens_script(tag: &str) -> Option<bool> {
    match &*tag[..span(tag, |next| next != '>' && !next.is_whitespace())].to_ascii_lowercase() {
        "<script" | "<style" => Some(true),
        "</script" | "</style" => Some(false),
        _ => None,
    }
}

/// All tokens of a text. Without the compound ones, they add up to the text.
pub fn tokens(mut rest: &str) -> Result<Vec<Token<'_>>> {
    const HYPHEN: Token<'_> = Token { kind: Kind::Blank, text: "-" };
    let (mut tokens, mut is_in_script) = (Vec::new(), false);
    while let Some(first) = rest.chars().next() {
        let (kind, length) = first_token(rest, first, is_in_script);
        let text;
        (text, rest) = rest.split_at(length);
        reserve((1 + length) * size_of::<Token<'_>>())?;
        tokens.push(Token { kind, text });
        match kind {
            Kind::Tag => is_in_script = opens_script(text).unwrap_or(is_in_script),
            // The search for the end of a tag may have read the whole text.
            Kind::Blank if first == '<' => spend(rest.len())?,
            Kind::Url => {
                let (host, path) = text.split_at(span(text, |next| next != '/'));
                tokens.extend([
                    Token { kind: Kind::Host, text: host },
                    Token { kind: Kind::UrlPath, text: path },
                ]);
            }
            _ if kind.is_compound() => {
                let part =
                    |text| Token { kind: classify(text, [Kind::AsciiPart, Kind::Part, Kind::NumPart]), text };
                tokens.extend(text.split('-').flat_map(|text| [HYPHEN, part(text)]).skip(1));
                // This hyphen is no minus sign.
                if let Some(after) =
                    rest.strip_prefix('-').filter(|after| after.starts_with(is_word_character))
                {
                    tokens.push(HYPHEN);
                    rest = after;
                }
            }
            _ => {}
        }
    }
    Ok(tokens)
}
