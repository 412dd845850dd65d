//! Splits a line into words.
//!
//! Whitespace separates words. A word is literal, including backslashes and braces, unless all of it is quoted; then the quotes are
//! removed. Double quotes support the escapes `\n`, `\r`, `\t`, `\"` and `\\`. Within single quotes a backslash is literal.

/// A word and its byte range in the line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) text: String,
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) is_quoted: bool,
}

/// The words of a line.
pub(super) fn words(line: &str) -> Vec<Word> {
    let mut words = Vec::new();
    let mut at = 0;
    while let Some(blanks) = line[at..].find(|c: char| !c.is_whitespace()) {
        let start = at + blanks;
        let word = word(line, start);
        at = word.end;
        words.push(word);
    }
    words
}

fn word(line: &str, start: usize) -> Word {
    let rest = &line[start..];
    // The value after `--option=` may also be quoted.
    let option = if rest.starts_with("--") { rest.find('=').map_or(0, |at| at + 1) } else { 0 };
    let option = if rest[..option].contains(char::is_whitespace) { 0 } else { option };
    if let Some((inner, length)) = quoted(&rest[option..]) {
        let text = format!("{}{inner}", &rest[..option]);
        return Word { text, start, end: start + option + length, is_quoted: true };
    }
    let length = rest.find(char::is_whitespace).unwrap_or(rest.len());
    Word { text: rest[..length].to_owned(), start, end: start + length, is_quoted: false }
}

/// Parses a leading quoted string into its contents and its length with the quotes. None unless whitespace or the end follows it.
fn quoted(text: &str) -> Option<(String, usize)> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let mut inner = String::new();
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == quote {
            let length = at + 1;
            let ends = text[length..].chars().next().is_none_or(char::is_whitespace);
            return ends.then_some((inner, length));
        }
        if c != '\\' || quote != '"' {
            inner.push(c);
            continue;
        }
        match chars.next()?.1 {
            'n' => inner.push('\n'),
            'r' => inner.push('\r'),
            't' => inner.push('\t'),
            same @ ('"' | '\\') => inner.push(same),
            other => inner.extend(['\\', other]),
        }
    }
    None
}

/// Returns a value literally, or unquoted if all of it is one quoted string.
pub(super) fn value(text: &str) -> String {
    match quoted(text) {
        Some((inner, length)) if length == text.len() => inner,
        _ => text.to_owned(),
    }
}

/// Formats `text` as one word, quoted only if necessary. Returns none if it contains control characters.
pub(super) fn typed(text: &str) -> Option<String> {
    if text.contains(char::is_control) {
        return None;
    }
    let needs_quotes = text.is_empty() || text.starts_with(['"', '\'']) || text.contains(char::is_whitespace);
    Some(match needs_quotes {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        false => text.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_literal_unless_quoted() {
        let cases: [(&str, &[&str]); 14] = [
            ("", &[]),
            ("  get  a ", &["get", "a"]),
            (r#"put j {"a":1}"#, &["put", "j", r#"{"a":1}"#]),
            (r"get a\b\", &["get", r"a\b\"]),
            ("get 'two words'", &["get", "two words"]),
            (r#"get "a \"b\"\n\d""#, &["get", "a \"b\"\n\\d"]),
            (r"get 'a\n'", &["get", r"a\n"]),
            ("get ''", &["get", ""]),
            ("get it's 'tis", &["get", "it's", "'tis"]),
            (r#"get "a"b"#, &["get", r#""a"b"#]),
            ("get a#b #c", &["get", "a#b", "#c"]),
            ("scan --prefix='a b' x", &["scan", "--prefix=a b", "x"]),
            ("scan --all a='b c'", &["scan", "--all", "a='b", "c'"]),
            ("get ключ 'ü b'", &["get", "ключ", "ü b"]),
        ];
        for (line, expected) in cases {
            let found = words(line);
            let texts: Vec<_> = found.iter().map(|word| word.text.as_str()).collect();
            assert_eq!(texts, expected, "{line}");
            assert!(found.iter().all(|word| word.is_quoted || line[word.start..word.end] == word.text));
        }
    }

    #[test]
    fn quoted_words_round_trip() {
        for text in ["", "a", "a b", r#"{"a":1}"#, r#""a""#, r"a\b c", "'", "ü ü"] {
            let line = typed(text).expect("can be typed");
            assert_eq!(words(&line)[0].text, text, "{line}");
            assert_eq!(words(&line).len(), 1);
        }
        assert_eq!(typed("a\nb"), None);
    }

    #[test]
    fn value_is_unquoted_only_if_entirely_quoted() {
        for (text, expected) in [
            ("'a b'", "a b"),
            (r#""a" "b""#, r#""a" "b""#),
            (r#"["a", "b"]"#, r#"["a", "b"]"#),
            ("\"open", "\"open"),
        ] {
            assert_eq!(value(text), expected);
        }
    }
}
