//! The functions and operators that take a regular expression.
//!
//! Each has the character classes of the database's collation. For another collation, the binder replaces it by a variant. Without a [`Ctype`],
//! it has the meaning of cluster version 11.

use super::regex::{Match, Regex};
use super::{Environment, Function, RowsFunction, f, invalid, local, rows, similar, text_at};
use std::ops::Range;
use std::sync::Arc;
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Name, Text};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::value::collation::Ctype;
use trandb_sql_types::value::{Array, Value, size};

/// Translates an argument that is a pattern of `SIMILAR TO`. Its escape character follows.
fn similar(args: &[Value], at: usize, ctype: Option<Ctype>) -> Result<String> {
    let translate = if ctype.is_some() { similar::translate } else { similar::translate_legacy };
    translate(text_at(args, at), args.get(at + 1))
}

fn is_similar(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    Regex::compile(&similar(args, 1, ctype)?, "", ctype)?.is_match(text_at(args, 0)).map(Value::Bool)
}

fn matches(args: &[Value], flags: &str, ctype: Option<Ctype>) -> Result<bool> {
    Regex::compile(text_at(args, 1), flags, ctype)?.is_match(text_at(args, 0))
}

/// The matches of the second argument in the first, from a character position on.
fn search<'a>(
    args: &'a [Value],
    start: usize,
    flags: &str,
    ctype: Option<Ctype>,
) -> Result<impl Iterator<Item = Result<Match>> + use<'a>> {
    Regex::compile(text_at(args, 1), flags, ctype)?.matches(text_at(args, 0), start - 1)
}

/// The flags of a function that has no use for `g`.
fn flags_at(args: &[Value], at: usize) -> Result<&str> {
    Some(text_at(args, at))
        .filter(|flags| !flags.contains('g'))
        .ok_or_else(|| invalid("the function does not support the \"global\" option"))
}

/// An integer argument whose default is its minimum.
fn parameter(args: &[Value], at: usize, name: &str, min: i64) -> Result<usize> {
    match args.get(at).and_then(Value::as_int).unwrap_or(min) {
        number if number < min || name == "endoption" && number > 1 => {
            Err(invalid(format!("invalid value for parameter \"{name}\": {number}")))
        }
        number => Ok(number as usize),
    }
}

fn part(args: &[Value], range: Option<Range<usize>>) -> Value {
    range.map_or(Value::Null, |range| Value::text(&text_at(args, 0)[range]))
}

fn replace(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    let (text, with, flags) =
        (text_at(args, 0), text_at(args, 2), text_at(args, if args.len() == 4 { 3 } else { 5 }));
    // Zero stands for all matches.
    let wanted = if args.len() > 4 { parameter(args, 4, "n", 0)? } else { usize::from(!flags.contains('g')) };
    let (mut out, mut done) = (String::new(), 0);
    for (number, found) in (1..).zip(search(args, parameter(args, 3, "start", 1)?, flags, ctype)?) {
        let found = found?;
        if number >= wanted {
            out += &text[done..found.whole.start];
            substitute(with, text, &found, ctype.is_none(), &mut out)?;
            done = found.whole.end;
        }
        if number == wanted {
            break;
        }
    }
    Ok(Value::text(out + &text[done..]))
}

/// Appends a replacement, with `\1` and `\&` expanded.
fn substitute(mut with: &str, text: &str, found: &Match, is_legacy: bool, out: &mut String) -> Result<()> {
    spend(with.len())?;
    while let Some((before, after)) = with.split_once('\\') {
        let group = |number: u8| &text[found.group(number.into()).unwrap_or_default()];
        let (inserted, used) = match after.bytes().next() {
            Some(b'&') => (group(0), 1),
            Some(b'0') if is_legacy => (group(0), 1),
            Some(digit @ b'1'..=b'9') => (group(digit - b'0'), 1),
            Some(b'\\') => ("\\", 1),
            _ => ("\\", 0),
        };
        size::check(out.len()).and(size::announce(inserted.len()))?;
        out.extend([before, inserted]);
        with = &after[used..];
    }
    *out += with;
    size::check(out.len())
}

/// The groups of a match, or all of it if there are none.
fn groups(args: &[Value], found: Match) -> Result<Value> {
    let ranges = if found.groups.is_empty() { vec![Some(found.whole)] } else { found.groups };
    size::collect(ranges.into_iter().map(|range| Ok(part(args, range)))).map(array)
}

fn array(elements: Vec<Value>) -> Value {
    Value::Array(Arc::new(Array::of(elements)))
}

/// All matches, or the first one unless `g` is among the flags.
fn all_groups(args: &[Value], ctype: Option<Ctype>) -> Result<Vec<Value>> {
    if args.iter().any(Value::is_null) {
        return Ok(Vec::new());
    }
    let flags = text_at(args, 2);
    let count = if flags.contains('g') { usize::MAX } else { 1 };
    size::collect(search(args, 1, flags, ctype)?.take(count).map(|found| groups(args, found?)))
}

/// The parts of a text between matches.
fn split(args: &[Value], ctype: Option<Ctype>) -> Result<Vec<Value>> {
    let (text, mut start) = (text_at(args, 0), 0);
    // An empty match does not split at either end of the text, or right after another match.
    let mut before = |Match { whole, .. }| {
        let splits = whole.start < text.len() && whole.end > start;
        splits.then(|| Value::text(&text[std::mem::replace(&mut start, whole.end)..whole.start]))
    };
    let mut parts = size::collect(
        search(args, 1, flags_at(args, 2)?, ctype)?.filter_map(|found| found.map(&mut before).transpose()),
    )?;
    parts.push(Value::text(&text[start..]));
    Ok(parts)
}

fn first_match(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    search(args, 1, flags_at(args, 2)?, ctype)?.next().map_or(Ok(Value::Null), |found| groups(args, found?))
}

fn substring(args: &[Value], pattern: &str, ctype: Option<Ctype>) -> Result<Value> {
    let found = Regex::compile(pattern, "", ctype)?.matches(text_at(args, 0), 0)?.next().transpose()?;
    Ok(part(args, found.and_then(|found| found.group(found.groups.len().min(1)))))
}

fn count(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    search(args, parameter(args, 2, "start", 1)?, flags_at(args, 3)?, ctype)?
        .try_fold(0, |count, found| found.map(|_| count + 1))
        .map(Value::Int)
}

/// The group of the match that `regexp_substr` and `regexp_instr` ask for. Its number follows the flags.
fn occurrence(args: &[Value], flags: usize, ctype: Option<Ctype>) -> Result<Option<Range<usize>>> {
    let (wanted, group) = (parameter(args, 3, "n", 1)?, parameter(args, flags + 1, "subexpr", 0)?);
    for (number, found) in
        (1..).zip(search(args, parameter(args, 2, "start", 1)?, flags_at(args, flags)?, ctype)?)
    {
        let found = found?;
        if number == wanted {
            return Ok(found.group(if group == 1 && found.groups.is_empty() { 0 } else { group }));
        }
    }
    Ok(None)
}

fn position(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    let is_end = parameter(args, 4, "endoption", 0)? == 1;
    let offset = occurrence(args, 5, ctype)?.map(|range| if is_end { range.end } else { range.start });
    Ok(Value::Int(offset.map_or(0, |offset| text_at(args, 0)[..offset].chars().count() as i64 + 1)))
}

fn matched_text(args: &[Value], ctype: Option<Ctype>) -> Result<Value> {
    Ok(part(args, occurrence(args, 4, ctype)?))
}

const TEXTS: Type = Type::Array(&Text);

/// A variant is a position in [`Ctype::ALL`], or this one for the database's collation.
const DEFAULT: usize = Ctype::ALL.len();

/// The variant for stored definitions with a pattern or flag that PostgreSQL rejects. Never pushed down.
const FALLBACK: usize = DEFAULT + 1;

fn run_variant<T>(
    (name, variant): (&str, usize),
    run: fn(&[Value], Option<Ctype>) -> Result<T>,
    args: &[Value],
    environment: &Environment,
) -> Result<T> {
    let ctype = Ctype::ALL.get(variant).copied().or_else(|| environment.semantics().regex_ctype);
    if variant != FALLBACK {
        return run(args, ctype);
    }
    let mut args = args.to_vec();
    if args.len() == 3 && !args[2].is_null() && (name == "regexp_match" || name.starts_with("regexp_split")) {
        args[2] = Value::text(text_at(&args, 2).replace('g', ""));
    }
    match run(&args, ctype) {
        Err(error) if error.state() == state::INVALID_REGULAR_EXPRESSION => run(&args, None).or(Err(error)),
        result => result,
    }
}

const fn functions<const VARIANT: usize>() -> [Function; 36] {
    macro_rules! f {
        ($name:literal, $args:expr, $returns:expr, $run:expr) => {
            Function {
                is_local: VARIANT == FALLBACK,
                ..f($name, $args, $returns, |args, environment| {
                    const RUN: fn(&[Value], Option<Ctype>) -> Result<Value> = $run;
                    run_variant(($name, VARIANT), RUN, args, environment)
                })
            }
        };
    }
    [
        f!("~", &[Text, Text], Bool, |args, ctype| matches(args, "", ctype).map(Value::Bool)),
        f!("~", &[Name, Text], Bool, |args, ctype| matches(args, "", ctype).map(Value::Bool)),
        f!("!~", &[Text, Text], Bool, |args, ctype| matches(args, "", ctype).map(|is| Value::Bool(!is))),
        f!("~*", &[Text, Text], Bool, |args, ctype| matches(args, "i", ctype).map(Value::Bool)),
        f!("!~*", &[Text, Text], Bool, |args, ctype| matches(args, "i", ctype).map(|is| Value::Bool(!is))),
        f!("similar_to", &[Text, Text], Bool, is_similar),
        f!("similar_to", &[Text, Text, Text], Bool, is_similar),
        f!("similar_to_escape", &[Text], Text, |args, ctype| similar(args, 0, ctype).map(Value::text)),
        f!("similar_to_escape", &[Text, Text], Text, |args, ctype| {
            similar(args, 0, ctype).map(Value::text)
        }),
        f!("regexp_replace", &[Text, Text, Text], Text, replace),
        f!("regexp_replace", &[Text, Text, Text, Text], Text, replace),
        f!("regexp_replace", &[Text, Text, Text, Int4], Text, replace),
        f!("regexp_replace", &[Text, Text, Text, Int4, Int4], Text, replace),
        f!("regexp_replace", &[Text, Text, Text, Int4, Int4, Text], Text, replace),
        f!("regexp_count", &[Text, Text], Int4, count),
        f!("regexp_count", &[Text, Text, Int4], Int4, count),
        f!("regexp_count", &[Text, Text, Int4, Text], Int4, count),
        f!("regexp_like", &[Text, Text], Bool, |args, ctype| matches(args, flags_at(args, 2)?, ctype)
            .map(Value::Bool)),
        f!("regexp_like", &[Text, Text, Text], Bool, |args, ctype| matches(args, flags_at(args, 2)?, ctype)
            .map(Value::Bool)),
        f!("regexp_instr", &[Text, Text], Int4, position),
        f!("regexp_instr", &[Text, Text, Int4], Int4, position),
        f!("regexp_instr", &[Text, Text, Int4, Int4], Int4, position),
        f!("regexp_instr", &[Text, Text, Int4, Int4, Int4], Int4, position),
        f!("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text], Int4, position),
        f!("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text, Int4], Int4, position),
        f!("regexp_substr", &[Text, Text], Text, matched_text),
        f!("regexp_substr", &[Text, Text, Int4], Text, matched_text),
        f!("regexp_substr", &[Text, Text, Int4, Int4], Text, matched_text),
        f!("regexp_substr", &[Text, Text, Int4, Int4, Text], Text, matched_text),
        f!("regexp_substr", &[Text, Text, Int4, Int4, Text, Int4], Text, matched_text),
        f!("regexp_match", &[Text, Text], TEXTS, first_match),
        f!("regexp_match", &[Text, Text, Text], TEXTS, first_match),
        f!("regexp_split_to_array", &[Text, Text], TEXTS, |args, ctype| split(args, ctype).map(array)),
        local(f!("regexp_split_to_array", &[Text, Text, Text], TEXTS, |args, ctype| split(args, ctype)
            .map(array))),
        f!("substring", &[Text, Text], Text, |args, ctype| substring(args, text_at(args, 1), ctype)),
        f!("substring", &[Text, Text, Text], Text, |args, ctype| {
            substring(args, &similar(args, 1, ctype)?, ctype)
        }),
    ]
}

const fn rows_functions<const VARIANT: usize>() -> [RowsFunction; 2] {
    const ARGS: &[Type] = &[Text, Text, Text];
    [
        rows::f("regexp_split_to_table", ARGS, 1, &[("regexp_split_to_table", Text)], |args, environment| {
            match args.iter().any(Value::is_null) {
                true => rows::one([]),
                false => {
                    rows::one(run_variant(("regexp_split_to_table", VARIANT), split, args, environment)?)
                }
            }
        }),
        rows::f("regexp_matches", ARGS, 1, &[("regexp_matches", TEXTS)], |args, environment| {
            rows::one(run_variant(("regexp_matches", VARIANT), all_groups, args, environment)?)
        }),
    ]
}

pub(super) static FUNCTIONS: &[Function] = &functions::<DEFAULT>();
static VARIANTS: [&[Function]; DEFAULT] = [&functions::<0>(), &functions::<1>(), &functions::<2>()];
static FALLBACKS: &[Function] = &functions::<FALLBACK>();

pub(super) static ROWS: &[RowsFunction] = &rows_functions::<DEFAULT>();
static ROWS_VARIANTS: [&[RowsFunction]; DEFAULT] =
    [&rows_functions::<0>(), &rows_functions::<1>(), &rows_functions::<2>()];
static ROWS_FALLBACKS: &[RowsFunction] = &rows_functions::<FALLBACK>();

impl Function {
    /// The variant that falls back to the legacy engine. None if the function takes no regular expression.
    pub fn with_fallback(&self) -> Option<&'static Self> {
        FALLBACKS.iter().find(|variant| (variant.name, variant.args) == (self.name, self.args))
    }

    /// Its variant with these character classes. None if it takes no regular expression.
    pub fn with_ctype(&self, ctype: Ctype) -> Option<&'static Self> {
        VARIANTS[ctype as usize].iter().find(|variant| (variant.name, variant.args) == (self.name, self.args))
    }

    /// The character classes of a variant.
    pub(super) fn ctype(&self) -> Option<Ctype> {
        Ctype::ALL
            .into_iter()
            .find(|ctype| VARIANTS[*ctype as usize].as_ptr_range().contains(&std::ptr::from_ref(self)))
    }
}

impl RowsFunction {
    /// See [`Function::with_fallback`].
    pub fn with_fallback(&self) -> Option<&'static Self> {
        ROWS_FALLBACKS.iter().find(|variant| variant.name == self.name)
    }

    /// See [`Function::with_ctype`].
    pub fn with_ctype(&self, ctype: Ctype) -> Option<&'static Self> {
        ROWS_VARIANTS[ctype as usize].iter().find(|variant| variant.name == self.name)
    }
}
