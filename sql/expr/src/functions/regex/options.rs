//! The flags of a function, and the options that an expression begins with.

use super::{invalid, invalid_flag};
use trandb_sql_types::error::Result;

#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flavor {
    #[default]
    Advanced,
    Extended,
    Basic,
    Literal,
}

#[derive(Default, Clone, Copy)]
pub(super) struct Options {
    pub(super) flavor: Flavor,
    pub(super) ignores_case: bool,
    /// White space and comments are skipped.
    pub(super) is_expanded: bool,
    /// `.` and negated brackets do not match a newline.
    pub(super) stops_at_lines: bool,
    /// `^` and `$` match at each line.
    pub(super) anchors_at_lines: bool,
}

impl Options {
    /// Returns the options, and the rest of the expression.
    pub(super) fn of<'a>(mut pattern: &'a str, flags: &str) -> Result<(Self, &'a str)> {
        let mut options = Self::default();
        for flag in flags.chars().filter(|flag| *flag != 'g') {
            // As a flag of a function, PostgreSQL treats `e` like `b`.
            options.set(if flag == 'e' { 'b' } else { flag }).ok_or_else(|| invalid_flag(flag))?;
        }
        if options.flavor == Flavor::Literal {
            return Ok((options.literal(), pattern));
        }

        if let Some(rest) = pattern.strip_prefix("***=") {
            return Ok((options.literal(), rest));
        }
        if let Some(rest) = pattern.strip_prefix("***:") {
            (options.flavor, pattern) = (Flavor::Advanced, rest);
        }

        let embedded = pattern.strip_prefix("(?").filter(|rest| rest.starts_with(char::is_alphabetic));
        if let Some(embedded) = embedded.filter(|_| options.flavor == Flavor::Advanced) {
            let bad_option = || invalid("invalid embedded option");
            let (letters, rest) = embedded.split_once(')').ok_or_else(bad_option)?;
            letters.chars().try_for_each(|letter| options.set(letter)).ok_or_else(bad_option)?;
            pattern = rest;
        }
        Ok((if options.flavor == Flavor::Literal { options.literal() } else { options }, pattern))
    }

    fn literal(self) -> Self {
        Self { flavor: Flavor::Literal, ignores_case: self.ignores_case, ..Self::default() }
    }

    fn set(&mut self, letter: char) -> Option<()> {
        match letter {
            'b' => self.flavor = Flavor::Basic,
            'e' => self.flavor = Flavor::Extended,
            'q' => self.flavor = Flavor::Literal,
            'i' | 'c' => self.ignores_case = letter == 'i',
            'x' | 't' => self.is_expanded = letter == 'x',
            'n' | 'm' | 'p' | 'w' | 's' => {
                self.stops_at_lines = !matches!(letter, 'w' | 's');
                self.anchors_at_lines = !matches!(letter, 'p' | 's');
            }
            _ => return None,
        }
        Some(())
    }
}
