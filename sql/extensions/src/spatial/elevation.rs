//! Z for a geometry that was computed in the plane.

use super::operands::{coord, parts};
use super::planar::{Parts, Prepared, fraction_along, key};
use std::collections::BTreeMap;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Geometry, Position, Shape};

/// A result that has Z if a source has. Each vertex takes it from the closest point on the segments of those sources.
pub(super) fn elevated(shape: Shape, sources: &[&Geometry]) -> Result<Value> {
    let srid = sources.first().map_or(0, |source| source.srid());
    let (mut heights, mut all) = (BTreeMap::new(), Parts::default());
    for source in sources.iter().filter(|source| source.has_z()) {
        all.extend(parts(source)?);
        source.shape().for_each(&mut |at| {
            heights.entry(key(coord(*at))).or_insert(at.z);
        });
    }
    if heights.is_empty() || shape.is_empty() {
        return Geometry::new(shape, srid, false).map(Value::scalar);
    }

    let (all, height) = (Prepared::new(all)?, |at| heights.get(&key(at)).copied());
    let shape = shape.try_map(&mut |at| {
        if let Some(z) = height(coord(at)) {
            return Ok(Position { z, ..at });
        }
        let z = all.nearest_edge(coord(at))?.and_then(|(edge, _)| {
            let (from, to) = (height(edge.from)?, height(edge.to)?);
            Some(from + (to - from) * fraction_along(edge.from, edge.to, coord(at)))
        });
        Ok(Position { z: z.unwrap_or_default(), ..at })
    })?;
    Geometry::new(shape, srid, true).map(Value::scalar)
}
