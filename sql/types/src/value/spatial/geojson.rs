//! The geometry objects of GeoJSON (RFC 7946), with the member `crs` of its 2008 edition.

use super::number::{POSITION_TEXT_BYTES, write_position};
use super::shape::check_depth;
use super::{Box3d, Geometry, Kind, Position, Shape, reference_system, spatial_error};
use crate::budget::reserve;
use crate::data_types::spatial::WGS84;
use crate::error::{Result, SqlError};
use crate::value::{Json, JsonParts};

/// The two ways to name an EPSG code.
pub const SHORT_CRS: &str = "EPSG:";
pub const LONG_CRS: &str = "urn:ogc:def:crs:EPSG::";

fn invalid(expected: &str) -> SqlError {
    spatial_error(format!("invalid GeoJSON representation: expected {expected}"))
}

/// Reads a geometry. Without a member `crs`, its SRID is 0.
pub fn read(text: &str) -> Result<Geometry> {
    Json::validate(text)?;
    let (object, mut reader) = (JsonParts::of(text)?, Reader { has_z: false });
    let srid = member(&object, "crs").ok().filter(|crs| *crs != "null").map_or(Ok(0), srid_of)?;
    Geometry::new(reader.object(&object, 0)?, srid, reader.has_z)
}

/// As in PostGIS, names match in any case.
fn member<'a>(object: &JsonParts<'a>, name: &str) -> Result<&'a str> {
    let JsonParts::Object(members) = object else { return Err(invalid("an object")) };
    let found = members.iter().rfind(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map(|(_, text)| *text).ok_or_else(|| invalid(&format!("the member \"{name}\"")))
}

fn elements(text: &str) -> Result<Vec<&str>> {
    let JsonParts::Array(elements) = JsonParts::of(text)? else { return Err(invalid("an array")) };
    reserve(elements.len() * size_of::<Shape>()).map(|()| elements)
}

fn list<T>(text: &str, item: impl FnMut(&str) -> Result<T>) -> Result<Vec<T>> {
    elements(text)?.into_iter().map(item).collect()
}

fn srid_of(crs: &str) -> Result<i32> {
    let properties = JsonParts::of(member(&JsonParts::of(crs)?, "properties")?)?;
    let name = Json::unquoted(member(&properties, "name")?)?.unwrap_or_default().to_ascii_uppercase();
    match name.rsplit_once(':') {
        Some((_, "CRS84")) => Ok(WGS84),
        Some((authority, code))
            if authority.contains("EPSG")
                && let Ok(srid) = code.parse() =>
        {
            reference_system(srid).map(|_| srid)
        }
        _ => Err(invalid("an EPSG code in \"crs\"")),
    }
}

struct Reader {
    /// Whether any position has a third number. The others then get 0.
    has_z: bool,
}

impl Reader {
    fn position(&mut self, text: &str) -> Result<Option<Position>> {
        let numbers: Vec<f64> = list(text, |number| number.parse().map_err(|_| invalid("a number")))?;
        self.has_z |= numbers.len() > 2;
        match numbers[..] {
            [] => Ok(None),
            [_] => Err(invalid("at least two coordinates")),
            [x, y] => Ok(Some(Position::xy(x, y))),
            [x, y, z, ..] => Ok(Some(Position { x, y, z })),
        }
    }

    fn path(&mut self, text: &str) -> Result<Vec<Position>> {
        list(text, |position| self.position(position)?.ok_or_else(|| invalid("at least two coordinates")))
    }

    fn coordinates(&mut self, kind: Kind, text: &str) -> Result<Shape> {
        Ok(match (kind, kind.member()) {
            (_, Some(inner)) => {
                Shape::Collection(kind, list(text, |member| self.coordinates(inner, member))?)
            }
            (Kind::Point, _) => Shape::Point(self.position(text)?),
            (Kind::LineString, _) => Shape::LineString(self.path(text)?),
            _ => {
                let rings = list(text, |ring| self.path(ring))?;
                Shape::Polygon(if rings.iter().all(Vec::is_empty) { Vec::new() } else { rings })
            }
        })
    }

    fn object(&mut self, object: &JsonParts<'_>, depth: usize) -> Result<Shape> {
        check_depth(depth)?;
        let name = Json::unquoted(member(object, "type")?)?.unwrap_or_default();
        let kind = Kind::named(&name)?.ok_or_else(|| invalid("the type of a geometry"))?;
        if kind != Kind::GeometryCollection {
            return self.coordinates(kind, member(object, "coordinates")?);
        }
        let members =
            list(member(object, "geometries")?, |text| self.object(&JsonParts::of(text)?, depth + 1))?;
        Ok(Shape::Collection(kind, members))
    }
}

/// An output format.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    /// The most digits after the decimal point.
    pub digits: usize,
    pub has_bbox: bool,
    /// The prefix of the SRID in the member `crs`. None omits the member.
    pub crs: Option<&'static str>,
}

impl Format {
    pub fn text(self, geometry: &Geometry) -> Result<String> {
        let (srid, has_z, digits) = (geometry.srid(), geometry.has_z(), self.digits);
        let mut extras = String::new();
        if let Some(prefix) = self.crs.filter(|_| srid != 0) {
            reference_system(srid)?;
            extras += &format!(r#""crs":{{"type":"name","properties":{{"name":"{prefix}{srid}"}}}},"#);
        }
        if self.has_bbox
            && let Some(Box3d { min, max, .. }) = Box3d::around(geometry)
        {
            let numbers =
                min.ordinates(has_z).chain(max.ordinates(has_z)).map(|number| format!("{number:.digits$}"));
            extras += &format!(r#""bbox":[{}],"#, numbers.collect::<Vec<_>>().join(","));
        }
        let mut writer = Writer { has_z, digits, out: String::new() };
        writer.object(geometry.shape(), &extras).map(|()| writer.out)
    }
}

struct Writer {
    has_z: bool,
    digits: usize,
    out: String,
}

impl Writer {
    fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T) -> Result<()>) -> Result<()> {
        self.out.push('[');
        for (at, item) in items.iter().enumerate() {
            self.out.extend((at > 0).then_some(','));
            write(self, item)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn numbers(&mut self, position: &Position) -> Result<()> {
        write_position(*position, self.has_z, self.digits, ',', &mut self.out);
        reserve(POSITION_TEXT_BYTES)
    }

    fn path(&mut self, positions: &[Position]) -> Result<()> {
        self.list(positions, |writer, position| writer.list(&[*position], Self::numbers))
    }

    fn contents(&mut self, shape: &Shape) -> Result<()> {
        match shape {
            Shape::Point(position) => self.list(position.as_slice(), Self::numbers),
            Shape::LineString(positions) => self.path(positions),
            Shape::Polygon(rings) => self.list(rings, |writer, ring| writer.path(ring)),
            Shape::Collection(Kind::GeometryCollection, members) => {
                self.list(members, |writer, member| writer.object(member, ""))
            }
            Shape::Collection(_, members) => self.list(members, Self::contents),
        }
    }

    fn object(&mut self, shape: &Shape, extras: &str) -> Result<()> {
        let key = if shape.kind() == Kind::GeometryCollection { "geometries" } else { "coordinates" };
        self.out += &format!(r#"{{"type":"{}",{extras}"{key}":"#, shape.kind().name());
        self.contents(shape).map(|()| self.out.push('}'))
    }
}
