//! The PostGIS functions that compute with geometries.
//!
//! | file | contents |
//! |---|---|
//! | `planar` | the algorithms in the plane |
//! | `operands`, `elevation` | conversion between values and those algorithms; Z for their results |
//! | `predicates` | bounding box operators, relationships and validity |
//! | `measures`, `geodesic` | distance, length and area in the plane; on the ellipsoid |
//! | `constructions`, `buffer`, `overlay` | geometries derived from one or two others |
//! | `aggregates` | geometries made of many others |
//! | `transform`, `inaccurate_srids` | conversion between reference systems |

mod aggregates;
mod buffer;
mod constructions;
mod elevation;
mod geodesic;
mod inaccurate_srids;
mod measures;
mod operands;
mod overlay;
mod planar;
mod predicates;
mod transform;

use trandb_sql_expr::functions::Function;

/// Overloads for `geometry` precede those for `geography`, so untyped literals are planar.
pub(super) const TABLES: &[&[Function]] = &[
    predicates::FUNCTIONS,
    measures::FUNCTIONS,
    geodesic::FUNCTIONS,
    constructions::FUNCTIONS,
    buffer::FUNCTIONS,
    overlay::FUNCTIONS,
    aggregates::FUNCTIONS,
    transform::FUNCTIONS,
];
