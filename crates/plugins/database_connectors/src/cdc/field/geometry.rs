//! Converts geometric values. Most become Well-Known Binary (WKB).

use super::{bytes, named, structure};
use base::hex::from_hex;
use schema::data::{Schema, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Point,
    Box,
    Segment,
    Path,
    Polygon,
    Circle,
    Line,
    /// PostGIS writes extended WKB in hexadecimal digits.
    PostgisGeometry,
    PostgisGeography,
    /// MySQL writes the SRID in four bytes, and then WKB.
    MysqlGeometry,
    MysqlPoint,
}

const POINT: u32 = 1;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;
/// The flag in the type of extended WKB that says that an SRID follows.
const HAS_SRID: u32 = 0x2000_0000;

impl Shape {
    pub(super) fn schema(self) -> Schema {
        let srid = ("srid", Schema::int32().optional());
        let number = |name| (name, Schema::float64());
        let (schema, name, doc) = match self {
            Self::Point | Self::MysqlPoint => {
                let fields = [
                    number("x"),
                    number("y"),
                    ("wkb", Schema::bytes().optional()),
                    srid,
                ];
                (structure(fields), "Point", "Geometry (POINT)")
            }
            Self::Circle => (
                structure([("center", Self::Point.schema()), number("radius")]),
                "Circle",
                "Geometry (CIRCLE)",
            ),
            Self::Line => (
                structure(["a", "b", "c"].map(number)),
                "Line",
                "Geometry (LINE)",
            ),
            Self::PostgisGeography => (
                structure([("wkb", Schema::bytes()), srid]),
                "Geography",
                "Geography",
            ),
            _ => {
                let extensions = Schema::map(Schema::string(), Schema::string()).optional();
                let fields = [("wkb", Schema::bytes()), srid, ("extensions", extensions)];
                return named(structure(fields), "data.geometry.Geometry")
                    .with_version(2)
                    .with_doc("Geometry");
            }
        };
        named(schema, &format!("data.geometry.{name}")).with_doc(doc)
    }

    pub(super) fn zero(self) -> &'static [u8] {
        match self {
            Self::Point => b"(0,0)",
            Self::Circle | Self::Line => b"0,0,0",
            Self::PostgisGeometry | Self::PostgisGeography => b"010700000000000000",
            Self::MysqlGeometry | Self::MysqlPoint => {
                b"\0\0\0\0\x01\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
            }
            _ => b"(0,0),(0,0)",
        }
    }

    pub(super) fn value(self, raw: &[u8]) -> Option<Value> {
        match self {
            Self::MysqlGeometry | Self::MysqlPoint => self.of_mysql(raw),
            Self::PostgisGeometry | Self::PostgisGeography => {
                self.of_postgis(str::from_utf8(raw).ok()?)
            }
            _ => self.of_postgres(str::from_utf8(raw).ok()?),
        }
    }

    fn of_mysql(self, raw: &[u8]) -> Option<Value> {
        let (srid, wkb) = raw.split_first_chunk()?;
        let srid = Some(i32::from_le_bytes(*srid))
            .filter(|srid| *srid != 0)
            .into();
        if self == Self::MysqlGeometry {
            return Some(Value::Struct(
                [bytes(wkb.to_vec()), srid, Value::Null].into(),
            ));
        }

        let number = |at: usize| {
            Some(Value::Float64(f64::from_le_bytes(
                *wkb.get(at..)?.first_chunk()?,
            )))
        };
        Some(Value::Struct(
            [number(5)?, number(13)?, bytes(wkb.to_vec()), srid].into(),
        ))
    }

    fn of_postgis(self, text: &str) -> Option<Value> {
        let wkb = from_hex(text)?;
        let read = if *wkb.first()? == 1 {
            u32::from_le_bytes
        } else {
            u32::from_be_bytes
        };
        let word = |at: usize| Some(read(*wkb.get(at..)?.first_chunk()?));
        let srid = if word(1)? & HAS_SRID == 0 {
            None
        } else {
            Some(word(5)?.cast_signed())
        };
        let extensions = (self == Self::PostgisGeometry).then_some(Value::Null);
        Some(Value::Struct(
            [bytes(wkb), srid.into()]
                .into_iter()
                .chain(extensions)
                .collect(),
        ))
    }

    fn of_postgres(self, text: &str) -> Option<Value> {
        let parts = text
            .split(['(', ')', '[', ']', '<', '>', '{', '}', ','])
            .filter(|part| !part.is_empty());
        let mut numbers: Vec<f64> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
        let point = |x, y| {
            let fields = [
                Value::Float64(x),
                Value::Float64(y),
                wkb(&[POINT], &[x, y]),
                Value::Null,
            ];
            Value::Struct(fields.into())
        };

        let (kind, name) = match (self, &numbers[..]) {
            (Self::Point, &[x, y]) => return Some(point(x, y)),
            (Self::Circle, &[x, y, radius]) => {
                return Some(Value::Struct([point(x, y), radius.into()].into()));
            }
            (Self::Line, &[a, b, c]) => {
                return Some(Value::Struct([a, b, c].map(Value::Float64).into()));
            }
            (Self::Box, &[x1, y1, x2, y2]) => {
                numbers = vec![x1, y1, x1, y2, x2, y2, x2, y1, x1, y1];
                (POLYGON, "box")
            }
            (Self::Polygon, &[x, y, ..]) => {
                if !numbers.ends_with(&[x, y]) {
                    numbers.extend([x, y]);
                }
                (POLYGON, "polygon")
            }
            (Self::Segment, _) => (LINE_STRING, "lseg"),
            (Self::Path, _) => (LINE_STRING, "path"),
            _ => return None,
        };

        let points = u32::try_from(numbers.len() / 2).ok()?;
        let header = if kind == POLYGON {
            vec![kind, 1, points]
        } else {
            vec![kind, points]
        };
        let is_closed = if text.starts_with('[') {
            "false"
        } else {
            "true"
        };
        let closed = (self == Self::Path).then_some(("closed", is_closed));
        let extensions = Value::map([("type", name)].into_iter().chain(closed));
        Some(Value::Struct(
            [wkb(&header, &numbers), Value::Null, extensions].into(),
        ))
    }
}

fn wkb(header: &[u32], numbers: &[f64]) -> Value {
    let header = header.iter().flat_map(|word| word.to_le_bytes());
    bytes(
        [1].into_iter()
            .chain(header)
            .chain(numbers.iter().flat_map(|number| number.to_le_bytes()))
            .collect(),
    )
}
