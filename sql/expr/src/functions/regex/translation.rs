//! Translates the patterns in a stored definition from the [legacy](super::legacy) syntax into PostgreSQL's.
//!
//! Definitions include the bodies of functions, so patterns are found by their tokens: a string constant in the operand of a match
//! operator, or in the pattern argument of a function.

use super::Regex;
use crate::functions::text::quote_text;
use std::collections::BTreeSet;
use std::ops::Range;
use trandb_sql_catalog::definitions::{Catalog, Object};
use trandb_sql_types::parse::token::{Kind, Token, significant};
use trandb_sql_types::value::collation::Ctype;

/// A definition after the translation of its patterns.
pub struct Translation {
    pub text: String,
    /// False if a pattern has no translation, or if a constant with a word boundary may reach a pattern indirectly.
    pub is_complete: bool,
    /// Whether a constant has a word boundary that the definition does not interpret, so that its caller may.
    has_loose_boundary: bool,
}

/// Translates the definitions of one database.
pub struct Translator<'c> {
    catalog: &'c Catalog,
    /// The names of the functions and views that may return a word boundary.
    sources: BTreeSet<String>,
}

/// The tokens of an expression that a function or an operator interprets.
struct Operand {
    tokens: Range<usize>,
    syntax: Syntax,
}

enum Syntax {
    /// A regular expression, with its flags if these are constant.
    Regex(String),
    Similar {
        escape: char,
    },
    Replacement,
    /// The arguments of a user's function that has a regular expression.
    Unknown,
}

impl<'c> Translator<'c> {
    pub fn new(catalog: &'c Catalog) -> Self {
        let plain = Self { catalog, sources: BTreeSet::new() };
        Self { catalog, sources: plain.names_reaching(|translation| translation.has_loose_boundary) }
    }

    /// The names of the functions and views that have a pattern without a translation, or may use one that has.
    pub fn untranslated_names(&self) -> BTreeSet<String> {
        self.names_reaching(|translation| !translation.is_complete)
    }

    /// Whether all patterns of a function or view have a translation. A parameter's default may reach a pattern in the body.
    pub fn translates_code(&self, object: &Object) -> bool {
        code(object).is_none_or(|(_, text)| self.translate(&text).is_complete)
    }

    /// The names of the functions and views whose translation has a property, and of those that may use them.
    fn names_reaching(&self, has_property: fn(Translation) -> bool) -> BTreeSet<String> {
        let all = Vec::from_iter(self.catalog.objects().filter_map(code));
        let origins = all.iter().filter(|(_, text)| has_property(self.translate(text)));
        let mut names = BTreeSet::from_iter(origins.map(|&(name, _)| name.clone()));
        while let Some(&(name, _)) = all.iter().find(|it| !names.contains(it.0) && mentions(&it.1, &names)) {
            names.insert(name.clone());
        }
        names
    }

    pub fn translate(&self, text: &str) -> Translation {
        let tokens = Vec::from_iter(significant(text));
        let operands =
            Vec::from_iter((0..tokens.len()).flat_map(|at| operands_of(&tokens, at, self.catalog)));
        let has_variable_pattern = operands.iter().any(|operand| {
            !matches!(operand.syntax, Syntax::Replacement) && is_variable(&tokens[operand.tokens.clone()])
        });

        let (mut out, mut done, mut is_complete, mut has_loose_boundary) = (String::new(), 0, true, false);
        for (at, token) in tokens.iter().enumerate() {
            let containing = operands.iter().filter(|operand| operand.tokens.contains(&at));
            let operand = containing.min_by_key(|operand| operand.tokens.len());
            let may_reach_pattern = has_variable_pattern || operand.is_some();
            is_complete &=
                !(may_reach_pattern && token.name().is_some_and(|name| self.sources.contains(&name)));
            let Some(old) = token.string() else { continue };
            let new = match operand {
                Some(Operand { syntax: Syntax::Regex(flags), .. }) if is_literal(&old, flags) => continue,
                Some(Operand { syntax: Syntax::Regex(flags), .. }) => {
                    let new = translate_pattern(&old);
                    let compiles = |pattern: &str, ctype| Regex::compile(pattern, flags, ctype).is_ok();
                    let is_array = old.starts_with('{') && old.contains(r"\\b");
                    is_complete &= !is_array && (compiles(&new, Some(Ctype::Libc)) || !compiles(&old, None));
                    new
                }
                Some(&Operand { syntax: Syntax::Similar { escape }, .. }) => {
                    map_escapes(&old, escape, word_boundary)
                }
                Some(Operand { syntax: Syntax::Replacement, .. }) => {
                    map_escapes(&old, '\\', |letter| (letter == '0').then_some('&'))
                }
                None if old.contains("like_regex") => old.replace(r"\\b", r"\\y").replace(r"\\B", r"\\Y"),
                _ => {
                    // The constant may be a statement of `EXECUTE`.
                    let inner = old.contains('\'').then(|| self.translate(&old));
                    is_complete &= inner.as_ref().is_none_or(|inner| inner.is_complete);
                    let new = inner.map_or_else(|| old.clone(), |inner| inner.text);
                    let has_boundary = map_escapes(&new, '\\', word_boundary) != new;
                    is_complete &= !(may_reach_pattern && has_boundary);
                    has_loose_boundary |= has_boundary;
                    new
                }
            };
            if new != old {
                out += &text[done..token.start];
                out += &format!(" {}", quote_text(&new));
                done = token.range().end;
            }
        }
        Translation { text: out + &text[done..], is_complete, has_loose_boundary }
    }
}

/// The name and the text of a view, or of a function with its defaults.
fn code(object: &Object) -> Option<(&String, String)> {
    match object {
        Object::Function(routine) => {
            let defaults = routine.declared.iter().filter_map(|parameter| parameter.default.as_deref());
            Some((&routine.name, defaults.fold(routine.body.clone(), |text, default| text + "\n;" + default)))
        }
        Object::View(view) => Some((&view.name, view.query.clone())),
        _ => None,
    }
}

/// Whether a definition has one of the names.
pub fn mentions(text: &str, names: &BTreeSet<String>) -> bool {
    !names.is_empty() && significant(text).filter_map(|token| token.name()).any(|name| names.contains(&name))
}

fn is(tokens: &[Token<'_>], at: usize, text: &str) -> bool {
    tokens.get(at).is_some_and(|token| token.text.eq_ignore_ascii_case(text))
}

/// Whether a part of an operand is not a constant, as in `'^' || word`.
fn is_variable(operand: &[Token<'_>]) -> bool {
    let is_reference = |(at, token): (usize, &Token<'_>)| {
        let is_type = [":", "as"].iter().any(|before| is(operand, at.wrapping_sub(1), before))
            || is(operand, at.wrapping_sub(2), "pg_catalog")
            || operand.get(at + 1).is_some_and(|next| next.kind == Kind::String);
        let is_syntax = is(operand, at + 1, "(")
            || ["array", "as", "pg_catalog"].iter().any(|word| is(operand, at, word));
        token.kind == Kind::Symbol && token.text.starts_with('$')
            || token.name().is_some() && !is_type && !is_syntax
    };
    operand.iter().all(|token| token.kind != Kind::String) || operand.iter().enumerate().any(is_reference)
}

/// The operands that the operator or the function call at a position interprets.
fn operands_of(tokens: &[Token<'_>], at: usize, catalog: &Catalog) -> Vec<Operand> {
    let skip = |at: usize, text: &str| at + usize::from(is(tokens, at, text));
    if is(tokens, at, "~") && !is(tokens, at + 1, "~") && !is(tokens, at.wrapping_sub(1), "~") {
        // The parenthesis ends `OPERATOR(pg_catalog.~)`.
        let tokens = operand(tokens, skip(skip(at + 1, "*"), ")"));
        return vec![Operand { tokens, syntax: Syntax::Regex(String::new()) }];
    }
    if is(tokens, at, "similar") {
        let pattern = operand(tokens, skip(at + 1, "to"));
        let escape = match is(tokens, pattern.end, "escape") {
            true => tokens.get(pattern.end + 1).and_then(|token| token.string()?.chars().next()),
            false => Some('\\'),
        };
        return Vec::from_iter(
            escape.map(|escape| Operand { tokens: pattern, syntax: Syntax::Similar { escape } }),
        );
    }

    let Some(name) = tokens[at].name().filter(|_| is(tokens, at + 1, "(")) else { return Vec::new() };
    let arguments = arguments(tokens, at + 1);
    let constant = |argument: &Range<usize>| tokens.get(argument.start)?.string();
    let syntaxes = match &*name {
        "substring" => match arguments.get(2).and_then(constant).and_then(|escape| escape.chars().next()) {
            Some(escape) => vec![Syntax::Similar { escape }],
            None => vec![Syntax::Regex(String::new())],
        },
        _ if name.starts_with("regexp_") => {
            let replaces = name == "regexp_replace";
            let flags =
                arguments.iter().skip(2 + usize::from(replaces)).find_map(constant).unwrap_or_default();
            [Syntax::Regex(flags)].into_iter().chain(replaces.then_some(Syntax::Replacement)).collect()
        }
        _ if catalog.has_function_with_patterns(&name) => {
            return arguments.into_iter().map(|tokens| Operand { tokens, syntax: Syntax::Unknown }).collect();
        }
        _ => Vec::new(),
    };
    arguments.into_iter().skip(1).zip(syntaxes).map(|(tokens, syntax)| Operand { tokens, syntax }).collect()
}

/// The arguments in the parentheses or brackets that open at a position.
fn arguments(tokens: &[Token<'_>], open: usize) -> Vec<Range<usize>> {
    let (mut all, mut start, mut depth) = (Vec::new(), open + 1, 0);
    for (at, token) in tokens.iter().enumerate().skip(open) {
        depth += i32::from(matches!(token.text, "(" | "[")) - i32::from(matches!(token.text, ")" | "]"));
        if depth == 0 || depth == 1 && [",", "from", "for"].iter().any(|separator| is(tokens, at, separator))
        {
            all.push(start..at);
            start = at + 1;
        }
        if depth == 0 {
            break;
        }
    }
    all
}

/// The constant, name, call or parenthesized expression that begins at a position.
fn operand(tokens: &[Token<'_>], start: usize) -> Range<usize> {
    let mut at = start;
    while is(tokens, at + 1, ".") {
        at += 2;
    }
    // A word precedes its arguments, or a constant of its type.
    let is_prefix = tokens.get(at).is_some_and(|token| token.kind == Kind::Word)
        && tokens.get(at + 1).is_some_and(|next| next.kind == Kind::String || next.text == "(");
    at += usize::from(is_prefix);
    let last =
        if is(tokens, at, "(") { arguments(tokens, at).last().map_or(at, |last| last.end) } else { at };
    start.min(tokens.len())..(last + 1).min(tokens.len())
}

fn is_literal(pattern: &str, flags: &str) -> bool {
    flags.contains('q') || pattern.starts_with("***=") || pattern.starts_with("(?q)")
}

fn word_boundary(letter: char) -> Option<char> {
    match letter {
        'b' => Some('y'),
        'B' => Some('Y'),
        _ => None,
    }
}

/// Replaces characters that follow an escape character.
fn map_escapes(text: &str, escape: char, map: impl Fn(char) -> Option<char>) -> String {
    let mut is_escaped = false;
    let next = |character: char| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && character == escape;
        map(character).filter(|_| was_escaped).unwrap_or(character)
    };
    text.chars().map(next).collect()
}

/// Translates word boundaries, `\z`, character codes and named groups. The pattern may be a fragment.
fn translate_pattern(pattern: &str) -> String {
    let (mut out, mut rest) = (String::new(), pattern);
    let code = |digits: &str| u32::from_str_radix(digits, 16).ok();
    while let Some(first) = rest.chars().next() {
        let braced = ["\\x{", "\\u{"].iter().find_map(|start| rest.strip_prefix(start)?.split_once('}'));
        let named = ["(?P<", "(?<"].iter().find_map(|start| rest.strip_prefix(start)?.split_once('>'));
        if let Some((number, after)) = braced.and_then(|(digits, after)| Some((code(digits)?, after))) {
            out += &format!("\\U{number:08x}");
            rest = after;
        } else if let Some((_, after)) =
            named.filter(|(name, _)| name.chars().all(|letter| letter.is_alphanumeric() || letter == '_'))
        {
            out.push('(');
            rest = after;
        } else if rest.strip_prefix("\\x").and_then(|digits| code(digits.get(..3)?)).is_some() {
            // PostgreSQL would read more than two digits.
            out += "\\u00";
            rest = &rest[2..];
        } else {
            let escaped = rest[first.len_utf8()..].chars().next().filter(|_| first == '\\');
            out.push(first);
            out.extend(
                escaped
                    .map(|letter| if letter == 'z' { 'Z' } else { word_boundary(letter).unwrap_or(letter) }),
            );
            rest = &rest[first.len_utf8() + escaped.map_or(0, char::len_utf8)..];
        }
    }
    out
}
