//! `geometry`.

use super::{Bounds, Geography, Kind, Position, Shape, geojson, order, spatial_error, wkb, wkt};
use crate::data_types::Type;
use crate::data_types::spatial::SpatialModifier;
use crate::error::{Result, SqlError, state};
use crate::value::{Scalar, Value};
use std::any::Any;
use std::sync::{Arc, OnceLock};

/// A shape in a spatial reference system.
#[derive(Debug, Clone)]
pub struct Geometry {
    shape: Shape,
    srid: i32,
    has_z: bool,
    bounds: Option<Bounds>,
    heap_bytes: usize,
    prepared: OnceLock<Arc<dyn Any + Send + Sync>>,
}

impl Geometry {
    /// Checks that the coordinates are finite, that lines have two vertices, and that rings are closed and have four.
    pub fn new(shape: Shape, srid: i32, has_z: bool) -> Result<Self> {
        let heap_bytes = shape.check(0)?;
        let (mut bounds, mut is_finite) = (None::<Bounds>, true);
        shape.for_each(&mut |&Position { x, y, z }| {
            is_finite &= x.is_finite() && y.is_finite() && z.is_finite();
            let own = Bounds::of_point(x, y);
            bounds = Some(bounds.map_or(own, |bounds| bounds.union(own)));
        });
        if !is_finite {
            return Err(SqlError::unsupported("a coordinate that is NaN or infinite"));
        }
        Ok(Self { shape, srid, has_z, bounds, heap_bytes, prepared: OnceLock::new() })
    }

    /// Returns a search structure for the shape, which is built once for each value. All callers must use the same type.
    pub fn prepared<T: Any + Send + Sync>(&self, build: impl FnOnce() -> T) -> &T {
        self.prepared
            .get_or_init(|| Arc::new(build()))
            .downcast_ref()
            .expect("there is one type of prepared geometry")
    }

    pub fn shape(&self) -> &Shape {
        &self.shape
    }

    pub fn kind(&self) -> Kind {
        self.shape.kind()
    }

    /// 0 if it is unknown.
    pub fn srid(&self) -> i32 {
        self.srid
    }

    pub fn has_z(&self) -> bool {
        self.has_z
    }

    /// The exact planar bounding box. None if the geometry is empty.
    #[inline]
    pub fn bounds(&self) -> Option<Bounds> {
        self.bounds
    }

    pub fn is_empty(&self) -> bool {
        self.bounds.is_none()
    }

    /// The position of a point that is not empty.
    pub fn as_point(&self) -> Option<Position> {
        if let Shape::Point(position) = self.shape { position } else { None }
    }

    pub fn vertex_count(&self) -> usize {
        let mut count = 0;
        self.shape.for_each(&mut |_| count += 1);
        count
    }

    pub fn with_srid(self, srid: i32) -> Self {
        Self { srid, ..self }
    }

    /// Another shape with the same SRID and dimensions.
    pub fn with_shape(&self, shape: Shape) -> Result<Self> {
        Self::new(shape, self.srid, self.has_z)
    }

    /// Returns the SRID of two operands, which must have the same one.
    pub fn common_srid(&self, other: &Self) -> Result<i32> {
        if self.srid != other.srid {
            let [left, right] = [self, other].map(|side| format!("({}, {})", side.kind().name(), side.srid));
            return Err(spatial_error(format!("Operation on mixed SRID geometries {left} != {right}")));
        }
        Ok(self.srid)
    }

    /// Applies a type modifier. Returns a new geometry only if that changes it.
    pub fn fitted(&self, column: SpatialModifier) -> Result<Option<Self>> {
        let mismatch = |message: String| Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
        // Some writers of WKB have no other way to express an empty point.
        let is_empty_point =
            column.kind == Some(Kind::Point) && self.kind() == Kind::MultiPoint && self.is_empty();
        let srid = if self.srid == 0 { column.srid } else { self.srid };

        if column.srid != 0 && srid != column.srid {
            return mismatch(format!("Geometry SRID ({srid}) does not match column SRID ({})", column.srid));
        }
        if column.kind.is_some_and(|kind| kind != self.kind()) && !is_empty_point {
            return mismatch(format!(
                "Geometry type ({}) does not match column type ({})",
                self.kind().name(),
                column.kind_name()
            ));
        }
        match (column.has_z, self.has_z) {
            (true, false) => mismatch("Column has Z dimension but geometry does not".to_owned()),
            (false, true) => mismatch("Geometry has Z dimension but column does not".to_owned()),
            _ if is_empty_point => Self::new(Shape::Point(None), srid, self.has_z).map(Some),
            _ => Ok((srid != self.srid).then(|| self.clone().with_srid(srid))),
        }
    }
}

impl Scalar for Geometry {
    const TYPE: Type = Type::Geometry;

    /// Accepts hexadecimal EWKB, EWKT and GeoJSON.
    fn parse(text: &str) -> Result<Self> {
        let (srid, rest) = wkt::split_srid(text)?;
        let geometry = match rest.as_bytes().first() {
            Some(b'0') => wkb::read_hex(rest)?,
            Some(b'{') if srid.is_none() => geojson::read(rest)?,
            _ => return wkt::read(text),
        };
        let srid = srid.filter(|srid| *srid != 0).unwrap_or(geometry.srid);
        Ok(geometry.with_srid(srid))
    }

    fn text(&self) -> String {
        wkb::Format::EXTENDED.hex(self)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        wkb::read(bytes)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        wkb::Format::EXTENDED.write(self, out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        order::write_key(self, out);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.heap_bytes
    }
}

impl Value {
    /// The geometry in a value of `geometry` or `geography`.
    pub fn as_geometry(&self) -> Option<&Geometry> {
        self.as_scalar().or_else(|| self.as_scalar().map(Geography::geometry))
    }
}
