//! `ST_Buffer` and its options.

use super::elevation::elevated;
use super::operands::{assemble, check_magnitude, flat, operand, parts};
use super::planar::Prepared;
use super::planar::buffer::{Cap, Join, Style, buffer};
use trandb_sql_expr::functions::{Function, f, float_at, int_at, text_at};
use trandb_sql_types::data_types::Type::{Float8, Geometry, Int4, Text};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::spatial_error;

fn quadrant_segments(count: i64) -> u32 {
    u32::try_from(count.max(1)).unwrap_or(u32::MAX)
}

fn parse_style(options: &str) -> Result<Style> {
    let mut style = Style::default();
    for option in options.split_ascii_whitespace() {
        let invalid = || spatial_error(format!("invalid buffer parameter \"{option}\""));
        match option.split_once('=').ok_or_else(invalid)? {
            ("quad_segs", count) => {
                style.quadrant_segments = quadrant_segments(count.parse().map_err(|_| invalid())?)
            }
            ("endcap", "round") => style.cap = Cap::Round,
            ("endcap", "flat" | "butt") => style.cap = Cap::Flat,
            ("endcap", "square") => style.cap = Cap::Square,
            ("join", "round") => style.join = Join::Round,
            ("join", "mitre" | "miter") => style.join = Join::Mitre,
            ("join", "bevel") => style.join = Join::Bevel,
            ("mitre_limit" | "miter_limit", limit) => {
                style.mitre_limit = limit
                    .parse()
                    .ok()
                    .filter(|limit| (0.0..=MITRE_LIMIT_MAX).contains(limit))
                    .ok_or_else(invalid)?;
            }
            ("side", "both") => {}
            ("side", "left" | "right") => {
                return Err(SqlError::unsupported(format!("st_buffer with {option}")));
            }
            _ => return Err(invalid()),
        }
    }
    Ok(style)
}

/// A longer mitre could not be computed accurately, and is refused.
const MITRE_LIMIT_MAX: f64 = 1e6;

fn run(args: &[Value], style: Style) -> Result<Value> {
    let (geometry, distance) = (operand(&args[0])?, float_at(args, 1));
    check_magnitude(distance)?;
    let shape = assemble(buffer(&Prepared::new(parts(geometry)?)?, distance, style)?.into(), Some(2));
    if distance == 0.0 { elevated(shape, &[geometry]) } else { flat(shape, geometry) }
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_buffer", &[Geometry, Float8], Geometry, |args, _| run(args, Style::default())),
    f("st_buffer", &[Geometry, Float8, Text], Geometry, |args, _| run(args, parse_style(text_at(args, 2))?)),
    f("st_buffer", &[Geometry, Float8, Int4], Geometry, |args, _| {
        run(args, Style { quadrant_segments: quadrant_segments(int_at(args, 2)), ..Style::default() })
    }),
];
