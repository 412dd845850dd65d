//! Parses bracket expressions.

use super::classes::{self, Set};
use super::input::{Escape, Input, bad_escape};
use super::invalid;
use super::options::Flavor;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError};

/// The POSIX names of characters, for `[.name.]`: runs of consecutive ones, each after its first.
const NAMES: [(u8, &str); 5] = [
    (
        0,
        "NUL SOH STX ETX EOT ENQ ACK BEL/alert BS/backspace HT/tab LF/newline VT/vertical-tab FF/form-feed \
         CR/carriage-return SO SI DLE DC1 DC2 DC3 DC4 NAK SYN ETB CAN EM SUB ESC IS4/FS IS3/GS IS2/RS IS1/US",
    ),
    (
        b' ',
        "space exclamation-mark quotation-mark number-sign dollar-sign percent-sign ampersand apostrophe \
         left-parenthesis right-parenthesis asterisk plus-sign comma hyphen/hyphen-minus period/full-stop \
         slash/solidus zero one two three four five six seven eight nine colon semicolon less-than-sign \
         equals-sign greater-than-sign question-mark commercial-at",
    ),
    (b'[', "left-square-bracket backslash/reverse-solidus right-square-bracket circumflex/circumflex-accent"),
    (b'_', "underscore/low-line grave-accent"),
    (b'{', "left-brace/left-curly-bracket vertical-line right-brace/right-curly-bracket tilde DEL"),
];

enum Item {
    /// A character, which may begin or end a range.
    Code(u32),
    Class(Set),
    /// The hyphen of a range.
    Hyphen,
    End,
}

fn unbalanced() -> SqlError {
    invalid("brackets [] not balanced")
}

fn bad_range() -> SqlError {
    invalid("invalid character range")
}

/// Reads what follows the opening bracket.
pub(super) fn parse(input: &mut Input<'_>, group_count: usize) -> Result<Set> {
    let is_negated = input.skip("^");
    let mut all = Set::empty();
    let mut next = match input.rest.starts_with([']', '-']) {
        true => Item::Code(input.take().ok_or_else(unbalanced)?.into()),
        false => item(input, group_count)?,
    };
    loop {
        if let Item::End = next {
            return Ok(if is_negated { input.all_except(all) } else { all });
        }
        let members = match (std::mem::replace(&mut next, item(input, group_count)?), &next) {
            (Item::Code(first), Item::Hyphen) => {
                let last = match item(input, group_count)? {
                    Item::Code(last) => last,
                    Item::Hyphen => '-'.into(),
                    Item::Class(_) | Item::End => return Err(bad_range()),
                };
                next = item(input, group_count)?;
                range(input, first, last)?
            }
            (Item::Code(code), _) => input.literal(code),
            (Item::Class(set), _) => set,
            (Item::Hyphen | Item::End, _) => return Err(bad_range()),
        };
        spend(all.ranges().len() + members.ranges().len())?;
        all.union(&members);
    }
}

fn range(input: &Input<'_>, first: u32, last: u32) -> Result<Set> {
    const SURROGATES: std::ops::Range<u32> = 0xd800..0xe000;
    if first > last {
        return Err(bad_range());
    }
    let first = if SURROGATES.contains(&first) { SURROGATES.end } else { first };
    let last = if SURROGATES.contains(&last) { SURROGATES.start - 1 } else { last.min(char::MAX.into()) };
    match char::from_u32(first).zip(char::from_u32(last)).filter(|(first, last)| first <= last) {
        Some((first, last)) if input.options.ignores_case => {
            classes::range_in_either_case(first, last, input.ctype)
        }
        Some((first, last)) => Ok(classes::range(first, last)),
        None => Ok(Set::empty()),
    }
}

fn item(input: &mut Input<'_>, group_count: usize) -> Result<Item> {
    Ok(match input.take().ok_or_else(unbalanced)? {
        ']' => Item::End,
        '-' if !input.rest.starts_with(']') => Item::Hyphen,
        '[' if input.skip(".") => Item::Code(element(name(input, ".]")?)?),
        '[' if input.skip("=") => {
            let code = element(name(input, "=]")?)?;
            Item::Class(input.literal(code))
        }
        '[' if input.skip(":") => {
            let name = match name(input, ":]")? {
                "lower" | "upper" if input.options.ignores_case => "alpha",
                name => name,
            };
            Item::Class(
                classes::named(name, input.ctype).ok_or_else(|| invalid("invalid character class"))?.clone(),
            )
        }
        '\\' if input.options.flavor == Flavor::Advanced => match input.escape(group_count)? {
            Escape::Code(code) => Item::Code(code),
            Escape::Class(set) => Item::Class(set),
            Escape::Anchor(_) | Escape::BackReference(_) => {
                return Err(bad_escape());
            }
        },
        other => Item::Code(other.into()),
    })
}

fn name<'a>(input: &mut Input<'a>, end: &str) -> Result<&'a str> {
    let (name, rest) = input.rest.split_once(end).ok_or_else(unbalanced)?;
    input.rest = rest;
    Ok(name)
}

/// The character that a collating element stands for.
fn element(name: &str) -> Result<u32> {
    let mut all = NAMES.iter().flat_map(|(first, names)| names.split(' ').zip(u32::from(*first)..));
    let named = all.find(|(names, _)| names.split('/').any(|known| known == name)).map(|(_, code)| code);
    name.parse::<char>().ok().map(u32::from).or(named).ok_or_else(|| invalid("invalid collating element"))
}
