//! Names, types, constants and options.

use super::Lowering;
use crate::ast::{Ident, NamedOption, QualifiedName, Span, TypeName};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::{literal, truncated};
use squawk_parser::SyntaxKind::*;

/// The reserved keywords of PostgreSQL 15, apart from those that name the current role.
const RESERVED: &str = "all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create \
    current_catalog current_date current_time current_timestamp default deferrable desc distinct do else end except false fetch \
    for foreign from grant group having in initially intersect into lateral leading limit localtime localtimestamp not null \
    offset on only or order placing primary references returning select some symmetric table then to trailing true union \
    unique user using variadic when where window with";

/// The keywords of PostgreSQL 15 that can name only a function or a type.
const FUNCTION_OR_TYPE_NAMES: &str = "authorization binary collation concurrently cross current_schema freeze full ilike inner is \
    isnull join left like natural notnull outer overlaps right similar tablesample verbose";

pub(super) fn is_string(token: Node<'_>) -> bool {
    matches!(token.kind(), STRING | ESC_STRING | UNICODE_ESC_STRING | DOLLAR_QUOTED_STRING | NATIONAL_STRING)
}

fn invalid(message: &'static str, node: Node<'_>) -> ParseError {
    match message {
        literal::INVALID_BYTES => ParseError::new("22021", message, node.offset()),
        _ => ParseError::syntax(message, node.offset()),
    }
}

/// Returns the character of a `UESCAPE` clause.
fn escape(node: Node<'_>) -> Result<Option<char>> {
    let Some(token) = node.tokens().skip(1).skip_while(|token| token.kind() != UESCAPE_KW).nth(1) else {
        return Ok(None);
    };
    let text = literal::string(&[token.text()], None).map_err(|message| invalid(message, token))?;
    let is_valid =
        |escape: &char| !(escape.is_ascii_hexdigit() || escape.is_whitespace() || "+'\"".contains(*escape));
    let escape = text.parse().ok().filter(is_valid);
    escape.map(Some).ok_or_else(|| invalid("invalid Unicode escape character", token))
}

/// Returns the value of a string constant.
pub(super) fn string(node: Node<'_>) -> Result<String> {
    let parts: Vec<Node<'_>> = node.tokens().take_while(|token| token.kind() != UESCAPE_KW).collect();
    if !parts
        .first()
        .is_some_and(|&first| is_string(first) || matches!(first.kind(), BIT_STRING | BYTE_STRING))
    {
        return Err(node.syntax_error());
    }
    for pair in parts.windows(2) {
        let gap = pair[0].span().range().end - node.offset()..pair[1].offset() - node.offset();
        if !node.text()[gap].contains(['\n', '\r']) {
            return Err(pair[1].syntax_error());
        }
    }
    let parts: Vec<&str> = parts.iter().map(|part| part.text()).collect();
    literal::string(&parts, escape(node)?).map_err(|message| invalid(message, node))
}

pub(super) fn number(token: Node<'_>) -> Result<String> {
    literal::number(token.text()).map_err(|message| invalid(message, token))
}

/// Returns the digits of a number that may have a sign.
fn signed_number(node: Node<'_>) -> Result<String> {
    let tokens: Vec<Node<'_>> = node.tokens().take(3).collect();
    let (sign, digits) = match tokens[..] {
        [digits] => ("", digits),
        [sign, digits] if sign.kind() == PLUS => ("", digits),
        [sign, digits] if sign.kind() == MINUS => ("-", digits),
        _ => return Err(node.syntax_error()),
    };
    match digits.kind() {
        INT_NUMBER | NUMERIC_NUMBER => Ok(format!("{sign}{}", number(digits)?)),
        _ => Err(digits.syntax_error()),
    }
}

pub(super) fn integer(node: Node<'_>) -> Result<i64> {
    let digits = signed_number(node)?;
    digits.parse().map_err(|_| match digits.contains(['.', 'e', 'E']) {
        true => ParseError::syntax(format!("{digits} is not an integer"), node.offset()),
        false => ParseError::new(
            "22003",
            format!("value \"{digits}\" is out of range for type bigint"),
            node.offset(),
        ),
    })
}

/// Returns the keywords of a node in lower case, separated by blanks.
pub(super) fn words(node: Node<'_>) -> String {
    node.tokens().map(|token| token.text().to_lowercase()).collect::<Vec<_>>().join(" ")
}

pub(super) fn require_boolean(option: &NamedOption, node: Node<'_>) -> Result<()> {
    let invalid = || ParseError::syntax(format!("{} requires a Boolean value", option.name), node.offset());
    option.is_on().map(drop).ok_or_else(invalid)
}

/// Returns a name that the text does not contain.
pub(super) fn implied(name: &str, span: Span) -> QualifiedName {
    Ident { name: name.to_owned(), is_quoted: false, span }.into()
}

impl Lowering<'_> {
    /// Lowers a node that consists of one name.
    pub(super) fn ident(&mut self, node: Node<'_>) -> Result<Ident> {
        let token = node.required(node.tokens().next())?;
        let is_quoted = token.text().ends_with('"');
        let escape = if is_quoted { escape(node)? } else { None };
        if token.kind() != IDENT && !token.kind().is_keyword() {
            return Err(token.syntax_error());
        }
        // The grammar takes any keyword for these names.
        if matches!(
            node.kind(),
            CHANNEL
                | CHANNEL_REF
                | CTE_NAME
                | CURSOR
                | CURSOR_REF
                | DATABASE
                | DATABASE_REF
                | POLICY
                | PREPARED_STATEMENT
                | PUBLICATION
                | SAVEPOINT
                | SAVEPOINT_REF
                | SCHEMA
                | SUBSCRIPTION
                | TRIGGER
        ) && token.kind() != IDENT
            && self.is_strict()
            && RESERVED.split(' ').any(|word| token.text().eq_ignore_ascii_case(word))
        {
            return Err(token.syntax_error());
        }
        if let Some(extra) = node.tokens().nth(1).filter(|_| escape.is_none()) {
            return Err(extra.syntax_error());
        }
        let mut name = literal::name(token.text(), escape).map_err(|message| invalid(message, token))?;
        if truncated(&name).len() < name.len() && !(self.keeps_name)(&name) {
            self.long_names.push(name.clone());
            name.truncate(truncated(&name).len());
        }
        // A reserved word that was accepted as a name is printed in quotes.
        Ok(Ident { name, is_quoted: is_quoted || token.is_masked(), span: node.span() })
    }

    /// Lowers the only child node, which is a name.
    pub(super) fn inner_ident(&mut self, clause: Node<'_>) -> Result<Ident> {
        self.ident(clause.single()?)
    }

    /// Lowers each child of a list of names.
    pub(super) fn idents(&mut self, list: Node<'_>) -> Result<Vec<Ident>> {
        let ident = |node: Node<'_>| match node.kind() {
            WITHOUT_OVERLAPS | PERIOD_COLUMN => Err(node.unsupported()),
            _ => self.ident(node),
        };
        list.nodes().map(ident).collect()
    }

    /// Lowers a node that consists of one name with or without qualifiers. The caller reads `ONLY`.
    pub(super) fn name(&mut self, node: Node<'_>) -> Result<QualifiedName> {
        let mut segments =
            node.descendants().filter(|part| matches!(part.kind(), PATH_SEGMENT | PATH_SEGMENT_REF));
        let mut name = QualifiedName::from(self.ident(segments.next().unwrap_or(node))?);
        for segment in segments {
            name.push(self.ident(segment)?);
        }
        Ok(name)
    }

    /// Lowers the name after `TABLE`, where the grammar accepts more keywords than after `FROM`.
    pub(super) fn relation_name(&mut self, node: Node<'_>) -> Result<QualifiedName> {
        let name = self.name(node)?;
        let first = name.qualifiers.first().unwrap_or(&name.last);
        if self.is_strict()
            && !first.is_quoted
            && FUNCTION_OR_TYPE_NAMES.split(' ').any(|word| word == first.name)
        {
            return Err(ParseError::near(&first.name, first.span.range().start));
        }
        Ok(name)
    }

    /// Lowers the name after `RENAME TO`, which cannot have a qualifier.
    pub(super) fn new_name(&mut self, node: Node<'_>) -> Result<Ident> {
        let name = self.name(node)?;
        match name.qualifiers.first() {
            Some(first) => Err(ParseError::syntax("syntax error at or near \".\"", first.span.range().end)),
            None => Ok(name.last),
        }
    }

    pub(super) fn names(&mut self, list: Node<'_>) -> Result<Vec<QualifiedName>> {
        list.nodes().map(|node| self.name(node)).collect()
    }

    /// `CURRENT_USER` and its synonyms become names.
    pub(super) fn role(&mut self, node: Node<'_>) -> Result<Ident> {
        self.ident(node.nodes().next().unwrap_or(node))
    }

    pub(super) fn type_name(&mut self, node: Node<'_>) -> Result<TypeName> {
        if node.starts_with(SETOF_KW) {
            return Err(ParseError::new(
                "42P16",
                "SETOF is allowed only for the result of a function",
                node.offset(),
            ));
        }
        self.type_after_setof(node)
    }

    /// Lowers a type. The caller reads `SETOF`.
    pub(super) fn type_after_setof(&mut self, node: Node<'_>) -> Result<TypeName> {
        if node.kind() == ARRAY_TYPE {
            if self.is_strict()
                && node.tokens().last().is_some_and(|last| last.kind() == ARRAY_KW)
                && node.text().ends_with(']')
            {
                return Err(ParseError::near("]", node.span().range().end - 1));
            }
            let mut parts = node.nodes().filter(|part| part.kind() != ARRAY_BOUND);
            return Ok(TypeName { is_array: true, ..self.type_after_setof(node.required(parts.next())?)? });
        }
        let keywords = match node.kind() {
            VARCHAR_TYPE => "character varying",
            CHARACTER_TYPE => "character",
            BIT_TYPE => "bit",
            BIT_VARYING_TYPE => "bit varying",
            DOUBLE_TYPE => "double precision",
            TIME_TYPE if node.has(WITH_TIMEZONE) => "time with time zone",
            TIME_TYPE => "time without time zone",
            TIMESTAMP_TYPE if node.has(WITH_TIMEZONE) => "timestamp with time zone",
            TIMESTAMP_TYPE => "timestamp without time zone",
            INTERVAL_TYPE => "interval",
            PATH_TYPE => "",
            _ => return Err(node.syntax_error()),
        };
        let mut ty = TypeName::named(implied(keywords, node.span()));
        for part in node.children() {
            match part.kind() {
                INTERVAL_YEAR | INTERVAL_MONTH | INTERVAL_DAY | INTERVAL_HOUR | INTERVAL_MINUTE
                | INTERVAL_SECOND => ty.interval_fields = Some(interval_fields(part, &mut ty)?),
                PATH_REF => ty.name = self.name(part)?,
                ARG_LIST => {
                    let modifier = |arg| integer(arg).map_err(|_| unsupported_type(node));
                    let mut args = part.children().peekable();
                    let label = args.next_if(|arg| node.kind() == PATH_TYPE && integer(*arg).is_err());
                    ty.label = label
                        .map(|label| self.option_value(label).map_err(|_| unsupported_type(node)))
                        .transpose()?;
                    ty.modifiers = args.map(modifier).collect::<Result<_>>()?;
                    // A number may be written as a string.
                    if let Some(number) = ty.label.as_ref().and_then(|label| label.parse().ok()) {
                        ty.label = None;
                        ty.modifiers.insert(0, number);
                    }
                }
                LITERAL => ty.modifiers.push(integer(part)?),
                WITH_TIMEZONE | WITHOUT_TIMEZONE => {}
                _ if part.is_token() => {}
                _ => return Err(unsupported_type(node)),
            }
        }
        Ok(ty)
    }

    /// Returns the text of a string, a number or a name.
    pub(super) fn option_value(&mut self, node: Node<'_>) -> Result<String> {
        let first = node.required(node.tokens().next())?;
        match first.kind() {
            _ if is_string(first) => string(node),
            PLUS | MINUS | INT_NUMBER | NUMERIC_NUMBER => signed_number(node),
            _ if first.kind() == STAR || node.text().starts_with('(') => Ok(node.text().to_owned()),
            _ => Ok(self.name(node)?.last.name),
        }
    }

    /// Lowers a list of options that each have a name, and perhaps a value.
    pub(super) fn options(&mut self, list: Node<'_>) -> Result<Vec<NamedOption>> {
        let option = |option: Node<'_>| {
            let mut parts = option.nodes();
            let mut name = words(option.required(parts.next())?).replace('"', "");
            if option.has(ATTRIBUTE_NAMESPACE) {
                name = format!("{name}.{}", words(option.required(parts.next())?));
            }
            Ok(NamedOption { name, value: parts.next().map(|value| self.option_value(value)).transpose()? })
        };
        list.nodes().map(option).collect()
    }
}

fn unsupported_type(node: Node<'_>) -> ParseError {
    ParseError::unsupported(format_args!("type {}", crate::error::shortened(node.text())), node.offset())
}

/// Returns the fields of an interval, and gives their precision to the type.
pub(super) fn interval_fields(node: Node<'_>, ty: &mut TypeName) -> Result<String> {
    ty.modifiers.extend(node.child(LITERAL).map(integer).transpose()?);
    Ok(node.children().filter(|part| part.is_token()).map(words).collect::<Vec<_>>().join(" "))
}
