//! Cursor declarations, `OPEN`, `FETCH` and `MOVE`.

use super::parser::Parser;
use super::tree::{BoundCursor, CursorSource, Direction, Slot, Sql, StatementKind, Variable};
use crate::ast::FetchDirection::{Absolute, Count, Relative};
use crate::ast::Scroll;
use crate::error::Result;

impl Parser<'_> {
    fn scroll(&mut self) -> Result<Scroll> {
        if self.take("no") {
            return self.expect("scroll").map(|()| Scroll::No);
        }
        Ok(if self.take("scroll") { Scroll::Yes } else { Scroll::Default })
    }

    pub(super) fn bound_cursor(&mut self, name: &str) -> Result<BoundCursor> {
        let (scroll, mut parameters) = (self.scroll()?, Vec::new());
        self.expect("cursor")?;
        self.enter(Some(name.to_owned()), false);
        if self.take("(") {
            parameters = self.list(",", |parser| {
                let (name, ty) = (parser.new_name()?, parser.variable_type()?);
                parser.declare(Variable { name, ty, ..Variable::default() })
            })?;
            self.expect(")")?;
        }
        self.expect_any(&["for", "is"])?;
        let text = self.until(&[])?;
        let query = self.sql(text.to_owned())?;
        self.leave();
        Ok(BoundCursor { parameters, scroll, query })
    }

    pub(super) fn cursor(&mut self) -> Result<Slot> {
        let (slot, fields) = self.variable()?;
        if !fields.is_empty() {
            return Err(
                self.error(super::control::DATATYPE_MISMATCH, "cursor variable must be a simple variable")
            );
        }
        Ok(slot)
    }

    pub(super) fn cursor_with_source(&mut self) -> Result<(Slot, CursorSource)> {
        let slot = self.cursor()?;
        if let Variable { name, cursor: Some(cursor), .. } = &self.variables[slot] {
            let (name, parameters) = (name.clone(), cursor.parameters.clone());
            return Ok((slot, CursorSource::Bound(self.cursor_arguments(&name, &parameters)?)));
        }
        let scroll = self.scroll()?;
        self.expect("for")?;
        Ok((slot, CursorSource::Query { scroll, query: self.query(&[])? }))
    }

    fn cursor_arguments(&mut self, cursor: &str, parameters: &[Slot]) -> Result<Vec<Sql>> {
        let mut given = Vec::new();
        if self.take("(") {
            given = self.list(",", |parser| {
                let name = (parser.peek(1).text == ":=").then(|| parser.name()).transpose()?;
                parser.take(":=");
                Ok((name, parser.expression(&[",", ")"])?))
            })?;
            self.expect(")")?;
        }
        if given.len() != parameters.len() {
            let amount = if given.len() < parameters.len() { "not enough" } else { "too many" };
            return Err(self.invalid(format!("{amount} arguments for cursor \"{cursor}\"")));
        }

        let mut args: Vec<Option<Sql>> = parameters.iter().map(|_| None).collect();
        for (position, (name, value)) in given.into_iter().enumerate() {
            let name = name.as_ref().unwrap_or(&self.variables[parameters[position]].name);
            let Some(position) = parameters.iter().position(|slot| self.variables[*slot].name == *name)
            else {
                return Err(self.invalid(format!("cursor \"{cursor}\" has no argument named \"{name}\"")));
            };
            if args[position].replace(value).is_some() {
                return Err(self.invalid(format!(
                    "value for parameter \"{name}\" of cursor \"{cursor}\" specified more than once"
                )));
            }
        }
        Ok(args.into_iter().flatten().collect())
    }

    /// Also returns whether it may pass several rows.
    fn direction(&mut self) -> Result<(Direction, bool)> {
        const FROM: &[&str] = &["from", "in"];
        if self.is(FROM) || self.peek(1).is_any(&["into", ";", "."]) {
            return Ok((Direction::Fixed(Count(1)), false));
        }
        let keyword =
            self.take_any(&["next", "prior", "first", "last", "absolute", "relative", "forward", "backward"]);
        let count: fn(i64) -> _ = match keyword {
            Some("backward" | "prior") => |count| Count(count.saturating_neg()),
            _ => Count,
        };
        Ok(match keyword {
            Some("first") => (Direction::Fixed(Absolute(1)), false),
            Some("last") => (Direction::Fixed(Absolute(-1)), false),
            Some("absolute") => (Direction::Computed(Absolute, self.expression(FROM)?), false),
            Some("relative") => (Direction::Computed(Relative, self.expression(FROM)?), false),
            _ if self.is(FROM) => (Direction::Fixed(count(1)), false),
            _ if self.take("all") => (Direction::Fixed(count(i64::MAX)), true),
            _ => (Direction::Computed(count, self.expression(FROM)?), true),
        })
    }

    pub(super) fn fetch(&mut self, has_targets: bool) -> Result<StatementKind> {
        let (direction, is_multiple) = self.direction()?;
        self.take_any(&["from", "in"]);
        let (cursor, mut targets) = (self.cursor()?, Vec::new());
        if has_targets {
            self.expect("into")?;
            targets = self.list(",", Self::target)?;
            if is_multiple {
                return Err(crate::ParseError::unsupported("FETCH of multiple rows", self.peek(0).start));
            }
        }
        Ok(StatementKind::Fetch { cursor, direction, targets })
    }
}
