//! Round trips of random geometries, and fuzzing of the parsers.

use super::{Box2d, Box3d, Geography, Geometry, Kind, Position, Shape, Spheroid, geojson, wkb, wkt};
use crate::error::Result;
use crate::value::{AnyScalar, Scalar};

const GEOJSON: geojson::Format =
    geojson::Format { digits: 25, has_bbox: false, crs: Some(geojson::LONG_CRS) };

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }

    fn number(&mut self) -> f64 {
        (self.below(2001) as f64 - 1000.0) / 7.0 * 10_f64.powi(self.below(40) as i32 - 20)
    }

    fn path(&mut self, length: usize, has_z: bool) -> Vec<Position> {
        (0..length)
            .map(|_| Position {
                x: self.number(),
                y: self.number(),
                z: if has_z { self.number() } else { 0.0 },
            })
            .collect()
    }

    fn shape(&mut self, kind: Option<Kind>, has_z: bool) -> Shape {
        let kind = kind.or_else(|| Kind::of_code(1 + self.below(7) as u32).ok()?).expect("is a code");
        let count = self.below(4);
        match kind {
            Kind::Point => Shape::Point(self.path(count, has_z).pop()),
            Kind::LineString => Shape::LineString(self.path(2 * count, has_z)),
            Kind::Polygon => Shape::Polygon(
                (0..count).map(|_| self.path(3, has_z)).map(|open| [&open, &open[..1]].concat()).collect(),
            ),
            _ => Shape::Collection(kind, (0..count).map(|_| self.shape(kind.member(), has_z)).collect()),
        }
    }

    /// EWKT and GeoJSON cannot express that an empty geometry has Z.
    fn geometry(&mut self) -> Geometry {
        let has_z = self.below(2) == 0;
        let shape = self.shape(None, has_z);
        let has_z = has_z && !shape.is_empty();
        Geometry::new(shape, [0, 3857, 4326][self.below(3)], has_z).expect("is well-formed")
    }

    fn mutated(&mut self, input: &[u8]) -> Vec<u8> {
        let (mut bytes, at) = (input.to_vec(), self.below(input.len()));
        match self.below(5) {
            0 => bytes.truncate(at),
            1 => bytes[at] = self.below(256) as u8,
            2 => bytes[at] = input[self.below(input.len())],
            3 => drop(bytes.drain(at..=at)),
            _ => drop(bytes.splice(at..at, input[self.below(input.len())..].iter().copied())),
        }
        bytes
    }
}

fn texts(geometry: &Geometry) -> [String; 3] {
    [wkt::Format::Extended.text(geometry, 25), GEOJSON.text(geometry), Ok(geometry.text())]
        .map(|text| text.expect("is written"))
}

#[test]
fn all_formats_round_trip() -> Result<()> {
    let mut random = Random(1);
    for _ in 0..400 {
        let geometry = random.geometry();
        let mut copies =
            texts(&geometry).iter().map(|text| Geometry::parse(text)).collect::<Result<Vec<_>>>()?;
        copies.push(wkb::read(&wkb::Format::EXTENDED.big_endian().bytes(&geometry))?);
        copies.push(wkb::read(&wkb::Format::ISO.bytes(&geometry))?.with_srid(geometry.srid()));
        copies.push(wkt::read(&wkt::Format::Iso.text(&geometry, 25)?)?.with_srid(geometry.srid()));
        for copy in copies {
            assert_eq!((copy.shape(), copy.to_key()), (geometry.shape(), geometry.to_key()));
        }
    }
    Ok(())
}

/// Returns how many mutations were accepted. Each of these must survive storage.
fn fuzz<T: Scalar>(text: &str, rounds: usize, random: &mut Random) -> usize {
    let binary = T::parse(text).expect(text).to_binary();
    let results = (0..rounds).flat_map(|_| {
        [
            T::parse(&String::from_utf8_lossy(&random.mutated(text.as_bytes())).replace('\0', "")),
            T::read_binary(&random.mutated(&binary)),
        ]
    });
    let stored: Vec<Vec<u8>> = results.flatten().map(|value| value.to_binary()).collect();
    for bytes in &stored {
        assert_eq!(&T::read_binary(bytes).expect("was accepted").to_binary(), bytes);
    }
    stored.len()
}

#[test]
fn mutated_input_is_refused_or_storable() {
    let (mut random, mut accepted) = (Random(2), 0);
    for _ in 0..150 {
        accepted += texts(&random.geometry())
            .iter()
            .map(|text| fuzz::<Geometry>(text, 10, &mut random))
            .sum::<usize>();
    }
    assert!((1000..8000).contains(&accepted), "{accepted} of 9000");

    assert!(fuzz::<Geography>("SRID=4269;LINESTRING(-180 90,1e3 -95)", 500, &mut random) > 0);
    assert!(fuzz::<Box2d>("BOX(1 2,3 4e5)", 500, &mut random) > 0);
    assert!(fuzz::<Box3d>("BOX3D(1 2 3,4 5 6)", 500, &mut random) > 0);
    assert!(fuzz::<Spheroid>("SPHEROID[\"WGS 84\",6378137,298.257]", 500, &mut random) > 0);
}

#[test]
fn deep_nesting_is_refused() {
    for (open, innermost, close) in [
        ("GEOMETRYCOLLECTION(", "POINT(1 2)", ")"),
        ("010700000001000000", "010700000000000000", ""),
        (r#"{"type":"GeometryCollection","geometries":["#, r#"{"type":"Point","coordinates":[]}"#, "]}"),
    ] {
        let nested =
            |depth| Geometry::parse(&format!("{}{innermost}{}", open.repeat(depth), close.repeat(depth)));
        assert!(nested(32).is_ok());
        assert_eq!(nested(33).expect_err(open).code().to_string(), "54000");
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(16 << 20);
            thread.spawn_scoped(scope, || assert!(nested(50_000).is_err())).expect("starts");
        });
    }
}

#[test]
fn counts_beyond_the_input_are_refused() {
    for code in 2..=7 {
        assert!(wkb::read(&[1, code, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0]).is_err());
    }
}
