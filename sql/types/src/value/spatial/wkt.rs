//! Well-known text, in the ISO form and in PostGIS's extended form (EWKT).

use super::number::{POSITION_TEXT_BYTES, write_position};
use super::shape::check_depth;
use super::{Geometry, Kind, Position, Shape, spatial_error};
use crate::budget::reserve;
use crate::data_types::spatial::{checked_srid, measures_unsupported, split_dimensions};
use crate::error::{Result, SqlError};

fn invalid() -> SqlError {
    spatial_error("parse error - invalid geometry")
}

/// Splits off a prefix such as `SRID=4326;`.
pub(super) fn split_srid(text: &str) -> Result<(Option<i32>, &str)> {
    match text.trim_ascii_start().split_at_checked("SRID=".len()) {
        Some((prefix, rest)) if prefix.eq_ignore_ascii_case("SRID=") => {
            let (number, rest) = rest.split_once(';').ok_or_else(invalid)?;
            Ok((Some(checked_srid(number.trim_ascii_end().parse().map_err(|_| invalid())?)?), rest))
        }
        _ => Ok((None, text)),
    }
}

/// Reads either form.
pub fn read(text: &str) -> Result<Geometry> {
    let (srid, rest) = split_srid(text)?;
    let mut reader = Reader { rest, length: text.len(), has_z: None };
    let shape = reader.tagged(0)?;
    if !reader.rest.trim_ascii().is_empty() {
        return Err(reader.unexpected());
    }
    Geometry::new(shape, srid.unwrap_or(0), reader.has_z == Some(true))
}

struct Reader<'a> {
    rest: &'a str,
    length: usize,
    /// None until a tag or a vertex decides it.
    has_z: Option<bool>,
}

impl<'a> Reader<'a> {
    fn unexpected(&self) -> SqlError {
        invalid().hint(format!("The error is near position {} of the text.", self.length - self.rest.len()))
    }

    fn eat(&mut self, token: &str) -> bool {
        let split = self.rest.trim_ascii_start().split_at_checked(token.len());
        let found = split.filter(|(next, _)| next.eq_ignore_ascii_case(token));
        self.rest = found.map_or(self.rest, |(_, rest)| rest);
        found.is_some()
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.eat(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Takes a word or a number. It is empty before punctuation.
    fn token(&mut self) -> &'a str {
        let text = self.rest.trim_ascii_start();
        let length =
            text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
        self.rest = &text[length..];
        &text[..length]
    }

    fn number(&mut self) -> Result<Option<f64>> {
        match self.token() {
            "" => Ok(None),
            digits => digits.parse().map(Some).map_err(|_| self.unexpected()),
        }
    }

    fn set_dimensions(&mut self, has_z: bool) -> Result<()> {
        if *self.has_z.get_or_insert(has_z) != has_z {
            return Err(spatial_error("can not mix dimensionality in a geometry"));
        }
        Ok(())
    }

    fn position(&mut self) -> Result<Position> {
        let (Some(x), Some(y), z) = (self.number()?, self.number()?, self.number()?) else {
            return Err(self.unexpected());
        };
        if self.number()?.is_some() {
            return Err(measures_unsupported());
        }
        self.set_dimensions(z.is_some())?;
        Ok(Position { x, y, z: z.unwrap_or(0.0) })
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect("(")?;
        let mut items = vec![item(self)?];
        while self.eat(",") {
            reserve(size_of::<T>())?;
            items.push(item(self)?);
        }
        self.expect(")").map(|()| items)
    }

    fn tagged(&mut self, depth: usize) -> Result<Shape> {
        check_depth(depth)?;
        let (name, has_z, has_m) = split_dimensions(self.token());
        let kind = Kind::named(name)?.ok_or_else(|| self.unexpected())?;
        if has_z || self.eat("Z") {
            self.set_dimensions(true)?;
        }
        if has_m || self.eat("M") {
            return Err(measures_unsupported());
        }
        self.body(kind, depth)
    }

    fn body(&mut self, kind: Kind, depth: usize) -> Result<Shape> {
        Ok(match kind {
            _ if self.eat("EMPTY") => Shape::empty(kind),
            Kind::Point => {
                self.expect("(")?;
                let position = self.position()?;
                self.expect(")")?;
                Shape::Point(Some(position))
            }
            Kind::LineString => Shape::LineString(self.list(Self::position)?),
            Kind::Polygon => Shape::Polygon(self.list(|reader| reader.list(Self::position))?),
            _ => Shape::Collection(kind, self.list(|reader| reader.member(kind, depth + 1))?),
        })
    }

    fn member(&mut self, collection: Kind, depth: usize) -> Result<Shape> {
        match collection.member() {
            // The points of a `MULTIPOINT` need no parentheses.
            Some(Kind::Point) if !self.rest.trim_ascii_start().starts_with(['(', 'E', 'e']) => {
                Ok(Shape::Point(Some(self.position()?)))
            }
            Some(kind) => self.body(kind, depth),
            None => self.tagged(depth),
        }
    }
}

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Format {
    Iso,
    /// With the SRID, and without the tag `Z`.
    Extended,
}

impl Format {
    /// `digits` limits the digits after the decimal point.
    pub fn text(self, geometry: &Geometry, digits: usize) -> Result<String> {
        let out = if self == Self::Extended && geometry.srid() != 0 {
            format!("SRID={};", geometry.srid())
        } else {
            String::new()
        };
        let mut writer = Writer { format: self, has_z: geometry.has_z(), digits, out };
        writer.tagged(geometry.shape()).map(|()| writer.out)
    }
}

struct Writer {
    format: Format,
    has_z: bool,
    digits: usize,
    out: String,
}

impl Writer {
    fn position(&mut self, position: &Position) -> Result<()> {
        write_position(*position, self.has_z, self.digits, ' ', &mut self.out);
        reserve(POSITION_TEXT_BYTES)
    }

    fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T) -> Result<()>) -> Result<()> {
        if items.is_empty() {
            self.out.push_str(if self.out.ends_with([' ', ',', '(']) { "EMPTY" } else { " EMPTY" });
            return Ok(());
        }
        for (at, item) in items.iter().enumerate() {
            self.out.push(if at == 0 { '(' } else { ',' });
            write(self, item)?;
        }
        self.out.push(')');
        Ok(())
    }

    fn tagged(&mut self, shape: &Shape) -> Result<()> {
        self.out.push_str(&shape.kind().name().to_ascii_uppercase());
        self.out.extend((self.has_z && self.format == Format::Iso).then_some(" Z "));
        self.body(shape)
    }

    fn body(&mut self, shape: &Shape) -> Result<()> {
        match shape {
            Shape::Point(position) => self.list(position.as_slice(), Self::position),
            Shape::LineString(positions) => self.list(positions, Self::position),
            Shape::Polygon(rings) => self.list(rings, |writer, ring| writer.list(ring, Self::position)),
            Shape::Collection(Kind::GeometryCollection, members) => self.list(members, Self::tagged),
            Shape::Collection(_, members) => self.list(members, |writer, member| match member {
                Shape::Point(Some(position)) if writer.format == Format::Extended => {
                    writer.position(position)
                }
                _ => writer.body(member),
            }),
        }
    }
}
