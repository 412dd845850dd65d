//! `ST_AsText`, `ST_AsBinary`, `ST_AsGeoJSON` and their variants.

use super::geometry;
use crate::functions::to_json::to_json_text;
use crate::functions::{Environment, Function, call_types, f, invalid, local, stable, text_at, typed};
use trandb_sql_types::data_types::Type::{Bytea, Geography, Geometry, Int4, Record, Text};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::spatial::geojson::{LONG_CRS, SHORT_CRS};
use trandb_sql_types::value::spatial::{DEFAULT_DIGITS, WGS84, geojson, wkb, wkt};
use trandb_sql_types::value::{Value, write_json_string};

/// No coordinate has more digits after the decimal point.
const DIGITS_MAX: i64 = 25;
const GEOJSON_DIGITS: usize = 9;

/// The options of `ST_AsGeoJSON`.
const WITH_BBOX: i64 = 1;
const WITH_SHORT_CRS: i64 = 2;
const WITH_LONG_CRS: i64 = 4;
const WITH_CRS_UNLESS_WGS84: i64 = 8;

fn digits(given: Option<&Value>, default: usize) -> usize {
    given.and_then(Value::as_int).map_or(default, |digits| digits.clamp(0, DIGITS_MAX) as usize)
}

fn as_wkt(format: wkt::Format, args: &[Value]) -> Result<Value> {
    format.text(geometry(&args[0]), digits(args.get(1), DEFAULT_DIGITS)).map(Value::from)
}

fn as_wkb(format: wkb::Format, args: &[Value]) -> Result<Value> {
    let format = if text_at(args, 1).eq_ignore_ascii_case("xdr") { format.big_endian() } else { format };
    Ok(Value::Bytes(format.bytes(geometry(&args[0])).into()))
}

fn geojson_text(value: &Value, digits: usize, options: i64) -> Result<String> {
    let has = |option| options & option != 0;
    let is_short = has(WITH_SHORT_CRS) || has(WITH_CRS_UNLESS_WGS84) && geometry(value).srid() != WGS84;
    let crs = if has(WITH_LONG_CRS) { Some(LONG_CRS) } else { is_short.then_some(SHORT_CRS) };
    geojson::Format { digits, has_bbox: has(WITH_BBOX), crs }.text(geometry(value))
}

/// A geometry as `to_json` and the casts to JSON write it.
pub(in crate::functions) fn json_text(value: &Value) -> Result<String> {
    geojson_text(value, DEFAULT_DIGITS, WITH_SHORT_CRS)
}

fn as_geojson(args: &[Value], default_options: i64) -> Result<Value> {
    let options = args.get(2).and_then(Value::as_int).unwrap_or(default_options);
    geojson_text(&args[0], digits(args.get(1), GEOJSON_DIGITS), options).map(Value::from)
}

/// Writes a row as a GeoJSON feature. The further arguments are the name of its geometry column and the number of digits.
fn as_feature(args: &[Value], environment: &Environment) -> Result<Value> {
    let (args, types) = call_types(args);
    let (Value::Record(values), Some(columns)) = (&args[0], types.args[0].attributes()) else {
        return Err(SqlError::unsupported("GeoJSON of a record whose row type is unknown"));
    };
    let (mut shape, mut properties) = (None, String::new());
    for (value, column) in values.iter().zip(columns.iter()) {
        let is_wanted =
            matches!(column.ty, Geometry | Geography) && ["", &column.name].contains(&text_at(args, 1));
        if is_wanted && shape.is_none() {
            shape = Some(value);
            continue;
        }
        properties.extend((!properties.is_empty()).then_some(", "));
        write_json_string(&column.name, &mut properties);
        properties
            .extend([": ", to_json_text(value, column.ty, ",", environment)?.as_text().unwrap_or("null")]);
    }

    let shape = match shape.ok_or_else(|| invalid("geometry column is missing"))? {
        Value::Null => "null".to_owned(),
        value => geojson_text(value, digits(args.get(2), GEOJSON_DIGITS), WITH_CRS_UNLESS_WGS84)?,
    };
    Ok(format!(r#"{{"type": "Feature", "geometry": {shape}, "properties": {{{properties}}}}}"#).into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_astext", &[Geometry], Text, |args, _| as_wkt(wkt::Format::Iso, args)),
    f("st_astext", &[Geometry, Int4], Text, |args, _| as_wkt(wkt::Format::Iso, args)),
    f("st_astext", &[Geography], Text, |args, _| as_wkt(wkt::Format::Iso, args)),
    f("st_astext", &[Geography, Int4], Text, |args, _| as_wkt(wkt::Format::Iso, args)),
    f("st_asewkt", &[Geometry], Text, |args, _| as_wkt(wkt::Format::Extended, args)),
    f("st_asewkt", &[Geometry, Int4], Text, |args, _| as_wkt(wkt::Format::Extended, args)),
    f("st_asewkt", &[Geography], Text, |args, _| as_wkt(wkt::Format::Extended, args)),
    f("st_asewkt", &[Geography, Int4], Text, |args, _| as_wkt(wkt::Format::Extended, args)),
    f("st_asbinary", &[Geometry], Bytea, |args, _| as_wkb(wkb::Format::ISO, args)),
    f("st_asbinary", &[Geometry, Text], Bytea, |args, _| as_wkb(wkb::Format::ISO, args)),
    f("st_asbinary", &[Geography], Bytea, |args, _| as_wkb(wkb::Format::ISO, args)),
    f("st_asbinary", &[Geography, Text], Bytea, |args, _| as_wkb(wkb::Format::ISO, args)),
    f("st_asewkb", &[Geometry], Bytea, |args, _| as_wkb(wkb::Format::EXTENDED, args)),
    f("st_asewkb", &[Geometry, Text], Bytea, |args, _| as_wkb(wkb::Format::EXTENDED, args)),
    f("st_asgeojson", &[Geometry], Text, |args, _| as_geojson(args, WITH_CRS_UNLESS_WGS84)),
    f("st_asgeojson", &[Geometry, Int4], Text, |args, _| as_geojson(args, WITH_CRS_UNLESS_WGS84)),
    f("st_asgeojson", &[Geometry, Int4, Int4], Text, |args, _| as_geojson(args, 0)),
    f("st_asgeojson", &[Geography], Text, |args, _| as_geojson(args, 0)),
    f("st_asgeojson", &[Geography, Int4], Text, |args, _| as_geojson(args, 0)),
    f("st_asgeojson", &[Geography, Int4, Int4], Text, |args, _| as_geojson(args, 0)),
    local(stable(typed(f("st_asgeojson", &[Record], Text, as_feature)))),
    local(stable(typed(f("st_asgeojson", &[Record, Text], Text, as_feature)))),
    local(stable(typed(f("st_asgeojson", &[Record, Text, Int4], Text, as_feature)))),
];
