//! Bounding boxes: `box2d` and `box3d`.

use super::number::{DEFAULT_DIGITS, write_position};
use super::{Geometry, Position, Shape, spatial_error};
use crate::data_types::Type;
use crate::data_types::spatial::checked_srid;
use crate::error::{Result, SqlError};
use crate::value::{Scalar, binary};

/// The first byte of the binary formats, which PostGIS does not have for these types.
const FORMAT_VERSION: u8 = 1;

/// A rectangle that includes its edges.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bounds {
    pub min_x: f64,
    pub min_y: f64,
    pub max_x: f64,
    pub max_y: f64,
}

impl Bounds {
    #[inline]
    pub fn of_point(x: f64, y: f64) -> Self {
        Self { min_x: x, min_y: y, max_x: x, max_y: y }
    }

    #[inline]
    pub fn union(self, other: Self) -> Self {
        Self {
            min_x: self.min_x.min(other.min_x),
            min_y: self.min_y.min(other.min_y),
            max_x: self.max_x.max(other.max_x),
            max_y: self.max_y.max(other.max_y),
        }
    }

    #[inline]
    pub fn intersects(self, other: Self) -> bool {
        self.min_x <= other.max_x
            && other.min_x <= self.max_x
            && self.min_y <= other.max_y
            && other.min_y <= self.max_y
    }

    #[inline]
    pub fn contains(self, other: Self) -> bool {
        self.min_x <= other.min_x
            && other.max_x <= self.max_x
            && self.min_y <= other.min_y
            && other.max_y <= self.max_y
    }

    /// Rounds outward to single precision, as PostGIS's box operators do.
    pub fn rounded(self) -> Self {
        let up = |exact: f64| {
            let nearest = exact as f32;
            f64::from(
                if f64::from(nearest) < exact { nearest.next_up() } else { nearest }
                    .clamp(f32::MIN, f32::MAX),
            )
        };
        Self {
            min_x: -up(-self.min_x),
            min_y: -up(-self.min_y),
            max_x: up(self.max_x),
            max_y: up(self.max_y),
        }
    }

    fn corners(self) -> [Position; 2] {
        [Position::xy(self.min_x, self.min_y), Position::xy(self.max_x, self.max_y)]
    }

    /// A polygon, even if it has no area.
    pub fn to_polygon(self) -> Shape {
        let [min, max] = self.corners();
        Shape::Polygon(vec![vec![min, Position::xy(min.x, max.y), max, Position::xy(max.x, min.y), min]])
    }

    /// A point, a line or a polygon.
    pub fn to_shape(self) -> Shape {
        match self.corners() {
            [min, max] if min == max => Shape::Point(Some(min)),
            [min, max] if min.x == max.x || min.y == max.y => Shape::LineString(vec![min, max]),
            _ => self.to_polygon(),
        }
    }
}

/// A value of `box2d`. It has no SRID.
#[derive(Debug, Clone, Copy)]
pub struct Box2d {
    pub bounds: Bounds,
}

/// A value of `box3d`.
#[derive(Debug, Clone, Copy)]
pub struct Box3d {
    pub min: Position,
    pub max: Position,
    srid: i32,
}

impl Box3d {
    fn including(self, Position { x, y, z }: Position) -> Self {
        let Self { min, max, srid } = self;
        Self {
            min: Position { x: min.x.min(x), y: min.y.min(y), z: min.z.min(z) },
            max: Position { x: max.x.max(x), y: max.y.max(y), z: max.z.max(z) },
            srid,
        }
    }

    /// None unless the corners are finite.
    fn between(first: Position, second: Position, srid: i32) -> Option<Self> {
        let is_finite = first.ordinates(true).chain(second.ordinates(true)).all(f64::is_finite);
        is_finite.then(|| Self { min: first, max: first, srid }.including(second))
    }

    /// None if the geometry is empty.
    #[inline]
    pub fn around(geometry: &Geometry) -> Option<Self> {
        let mut found = None;
        geometry.shape().for_each(&mut |&vertex| {
            found = Some(
                found.unwrap_or(Self { min: vertex, max: vertex, srid: geometry.srid() }).including(vertex),
            );
        });
        found
    }

    /// A box with a volume is refused, as it would be a polyhedral surface.
    pub fn to_geometry(self) -> Result<Geometry> {
        let Self { min, max, srid } = self;
        let rectangle = |second, fourth| Shape::Polygon(vec![vec![min, second, max, fourth, min]]);
        let shape = match [min.x == max.x, min.y == max.y, min.z == max.z] {
            [true, true, true] => Shape::Point(Some(min)),
            [false, false, false] => {
                return Err(SqlError::unsupported("the geometry type PolyhedralSurface"));
            }
            [false, false, true] => rectangle(Position { y: max.y, ..min }, Position { x: max.x, ..min }),
            [true, false, false] | [false, true, false] => {
                rectangle(Position { z: min.z, ..max }, Position { z: max.z, ..min })
            }
            _ => Shape::LineString(vec![min, max]),
        };
        Geometry::new(shape, srid, true)
    }

    fn read(text: &str, tag: &str, allows_z: bool) -> Result<Self> {
        let corner = |text: &str| {
            let numbers = text.split_ascii_whitespace().take(4).map(|number| number.parse().ok());
            match numbers.collect::<Option<Vec<f64>>>()?[..] {
                [x, y] => Some(Position::xy(x, y)),
                [x, y, z] if allows_z => Some(Position { x, y, z }),
                _ => None,
            }
        };
        let parse = || {
            let (_, corners) =
                text.trim_ascii().split_once('(').filter(|(word, _)| word.eq_ignore_ascii_case(tag))?;
            let (first, second) = corners.strip_suffix(')')?.split_once(',')?;
            Self::between(corner(first)?, corner(second)?, 0)
        };
        parse().ok_or_else(|| spatial_error(format!("invalid box: expected {tag}(xmin ymin,xmax ymax)")))
    }

    fn write(self, tag: &str, has_z: bool) -> String {
        let mut out = format!("{tag}(");
        for (corner, end) in [(self.min, ','), (self.max, ')')] {
            write_position(corner, has_z, DEFAULT_DIGITS, ' ', &mut out);
            out.push(end);
        }
        out
    }
}

impl From<Box2d> for Box3d {
    #[inline]
    fn from(flat: Box2d) -> Self {
        let [min, max] = flat.bounds.corners();
        Self { min, max, srid: 0 }
    }
}

impl From<Box3d> for Box2d {
    #[inline]
    fn from(Box3d { min, max, .. }: Box3d) -> Self {
        Self { bounds: Bounds { min_x: min.x, min_y: min.y, max_x: max.x, max_y: max.y } }
    }
}

impl Scalar for Box3d {
    const TYPE: Type = Type::Box3d;

    fn parse(text: &str) -> Result<Self> {
        Self::read(text, "BOX3D", true)
    }

    fn text(&self) -> String {
        self.write("BOX3D", true)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let read = || {
            let (numbers, srid) = bytes.strip_prefix(&[FORMAT_VERSION])?.as_chunks::<8>();
            let (&[min, max], []) = numbers.as_chunks::<3>() else { return None };
            let [min, max] =
                [min, max].map(|corner| corner.map(f64::from_be_bytes)).map(|[x, y, z]| Position { x, y, z });
            Self::between(min, max, checked_srid(i32::from_be_bytes(srid.try_into().ok()?).into()).ok()?)
        };
        read().ok_or_else(|| binary::invalid(Self::TYPE))
    }

    #[inline]
    fn write_binary(&self, out: &mut Vec<u8>) {
        out.push(FORMAT_VERSION);
        out.extend(self.min.ordinates(true).chain(self.max.ordinates(true)).flat_map(f64::to_be_bytes));
        out.extend(self.srid.to_be_bytes());
    }

    /// Boxes have no order in SQL.
    #[inline]
    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}

impl Scalar for Box2d {
    const TYPE: Type = Type::Box2d;

    fn parse(text: &str) -> Result<Self> {
        Box3d::read(text, "BOX", false).map(Self::from)
    }

    fn text(&self) -> String {
        Box3d::from(*self).write("BOX", false)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Box3d::read_binary(bytes).map(Self::from).map_err(|_| binary::invalid(Self::TYPE))
    }

    #[inline]
    fn write_binary(&self, out: &mut Vec<u8>) {
        Box3d::from(*self).write_binary(out);
    }

    #[inline]
    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
