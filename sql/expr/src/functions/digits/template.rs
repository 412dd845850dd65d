//! Templates of numbers.

use trandb_sql_types::error::{Result, SqlError, state};

/// The longest template. Beyond it: `54000`.
const TEMPLATE_BYTES_MAX: usize = 1000;

/// See [`PATTERNS`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Part {
    Nine,
    Zero,
    Point,
    Comma,
    Sign,
    Minus,
    Plus,
    Either,
    Angles,
    Currency,
    Shift,
    Fill,
    Exponent,
    Ignored,
    Roman { is_upper: bool },
    Ordinal { is_upper: bool },
    Literal(char),
}

/// Each is also recognized in lower case. The first match counts.
const PATTERNS: &[(&str, Part)] = &[
    ("9", Part::Nine),
    ("0", Part::Zero),
    (".", Part::Point),
    ("D", Part::Point),
    (",", Part::Comma),
    ("G", Part::Comma),
    ("MI", Part::Minus),
    ("PL", Part::Plus),
    ("SG", Part::Either),
    ("SP", Part::Ignored),
    ("S", Part::Sign),
    ("PR", Part::Angles),
    ("L", Part::Currency),
    ("V", Part::Shift),
    ("FM", Part::Fill),
    ("EEEE", Part::Exponent),
    ("B", Part::Ignored),
    ("C", Part::Ignored),
    ("rn", Part::Roman { is_upper: false }),
    ("RN", Part::Roman { is_upper: true }),
    ("th", Part::Ordinal { is_upper: false }),
    ("TH", Part::Ordinal { is_upper: true }),
];

impl Part {
    pub(super) fn is_digit(self) -> bool {
        matches!(self, Self::Nine | Self::Zero)
    }
}

pub(super) struct Template {
    pub(super) parts: Vec<Part>,
}

impl Template {
    pub(super) fn parse(text: &str) -> Result<Self> {
        if text.len() > TEMPLATE_BYTES_MAX {
            return Err(SqlError::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a format has at most {TEMPLATE_BYTES_MAX} bytes"),
            ));
        }
        let (mut parts, mut rest, mut is_quoted) = (Vec::new(), text.chars(), false);
        loop {
            let text = rest.as_str();
            let is_next = |pattern: &str| {
                text.starts_with(pattern)
                    || text
                        .bytes()
                        .take(pattern.len())
                        .eq(pattern.bytes().map(|byte| byte.to_ascii_lowercase()))
            };
            if !is_quoted && let Some((pattern, part)) = PATTERNS.iter().find(|(pattern, _)| is_next(pattern))
            {
                parts.push(*part);
                rest = text[pattern.len()..].chars();
                continue;
            }
            match rest.next() {
                None => return Self { parts }.checked(),
                Some('"') => is_quoted = !is_quoted,
                Some('\\') if is_quoted || text.starts_with("\\\"") => {
                    parts.push(Part::Literal(rest.next().unwrap_or('\\')))
                }
                Some(other) => parts.push(Part::Literal(other)),
            }
        }
    }

    fn checked(self) -> Result<Self> {
        use Part::{Angles, Either, Exponent, Fill, Literal, Minus, Plus, Point, Shift, Sign};
        let has_any = |parts: &[Part]| parts.iter().any(|part| self.has(*part));
        let problems = [
            (self.after(Point).contains(&Point), "multiple decimal points"),
            (self.has(Point) && self.has(Shift), "cannot use \"V\" and decimal point together"),
            (self.after(Sign).contains(&Sign), "cannot use \"S\" twice"),
            (
                self.has(Sign) && has_any(&[Plus, Minus, Either, Angles]),
                "cannot use \"S\" and another sign together",
            ),
            (
                self.has(Angles) && has_any(&[Plus, Minus, Either]),
                "cannot use \"PR\" and another sign together",
            ),
            (self.digits_after(Angles) > 0, "digits must be ahead of \"PR\""),
            (
                self.after(Exponent).iter().any(|part| !matches!(part, Literal(_))),
                "\"EEEE\" must be the last pattern used",
            ),
            (
                self.has(Exponent) && has_any(&[Sign, Plus, Minus, Either, Angles, Fill, Shift]),
                "\"EEEE\" is incompatible with other formats",
            ),
        ];
        match problems.into_iter().find(|(applies, _)| *applies) {
            Some((_, message)) => Err(SqlError::new(state::SYNTAX_ERROR, message)),
            None => Ok(self),
        }
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(super) fn is_roman(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Roman { .. }))
    }

    fn after(&self, wanted: Part) -> &[Part] {
        self.parts.iter().position(|part| *part == wanted).map_or(&[], |at| &self.parts[at + 1..])
    }

    pub(super) fn digits_after(&self, wanted: Part) -> usize {
        self.after(wanted).iter().filter(|part| part.is_digit()).count()
    }

    pub(super) fn digits(&self) -> Vec<Part> {
        self.parts.iter().copied().filter(|part| part.is_digit()).collect()
    }
}
