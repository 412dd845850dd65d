//! `postgis_*version` and `postgis_typmod_*`.

use crate::functions::{Function, f, int_at};
use trandb_sql_catalog::definitions::extensions::POSTGIS;
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{Int4, Text};
use trandb_sql_types::data_types::spatial::SpatialModifier;
use trandb_sql_types::value::Value;

fn modifier(args: &[Value]) -> Option<SpatialModifier> {
    SpatialModifier::unpack(Modifier(int_at(args, 0) as i32))
}

/// Clients take the flags to mean that predicates and `ST_Transform` are available.
fn short_version() -> String {
    let (minor, _) = POSTGIS.version.rsplit_once('.').unwrap_or_default();
    format!("{minor} USE_GEOS=1 USE_PROJ=1 USE_STATS=1")
}

/// PostGIS's result for a library that it was built without.
const fn absent_library(name: &'static str) -> Function {
    f(name, &[], Text, |_, _| Ok(Value::Null))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("postgis_version", &[], Text, |_, _| Ok(short_version().into())),
    f("postgis_lib_version", &[], Text, |_, _| Ok(POSTGIS.version.into())),
    f("postgis_full_version", &[], Text, |_, _| {
        Ok(format!("POSTGIS=\"{}\" [EXTENSION] TRANDB=\"{}\"", POSTGIS.version, env!("CARGO_PKG_VERSION"))
            .into())
    }),
    absent_library("postgis_geos_version"),
    absent_library("postgis_proj_version"),
    absent_library("postgis_libjson_version"),
    absent_library("postgis_liblwgeom_version"),
    absent_library("postgis_libprotobuf_version"),
    absent_library("postgis_libxml_version"),
    absent_library("postgis_wagyu_version"),
    f("postgis_typmod_dims", &[Int4], Int4, |args, _| {
        Ok(modifier(args).map_or(Value::Null, |own| own.dimensions().into()))
    }),
    f("postgis_typmod_srid", &[Int4], Int4, |args, _| {
        Ok(Value::Int(modifier(args).unwrap_or_default().srid.into()))
    }),
    f("postgis_typmod_type", &[Int4], Text, |args, _| {
        Ok(modifier(args).unwrap_or_default().type_name().into())
    }),
];
