//! Pure: reads the event that describes a table before its rows.
//!
//! Source: the documentation of `Table_map_event` in MySQL's `rows_event.h`.

use super::{
    super::{
        field::{Kind, Shape, Vector},
        names::TableId,
        table::{Column, Description},
    },
    Input,
    values::{Charset, Encoding, Labels},
};
use base::hex::to_hex;
use std::collections::HashMap;

const SIGNEDNESS: u8 = 1;
const DEFAULT_CHARSET: u8 = 2;
const NAMES: u8 = 4;
const SET_LABELS: u8 = 5;
const ENUM_LABELS: u8 = 6;
const GEOMETRY_TYPES: u8 = 7;
const PRIMARY_KEY: u8 = 8;
const PRIMARY_KEY_WITH_PREFIXES: u8 = 9;
const DEFAULT_LABEL_CHARSET: u8 = 10;

/// What the server says about itself.
#[derive(Debug, Default)]
pub(crate) struct Server {
    pub(crate) is_mariadb: bool,
    /// The names of the character sets, by the number of a collation.
    pub(super) charsets: HashMap<usize, String>,
}

/// Reads the name of the table, which follows its number and flags.
pub(super) fn name(input: &mut Input<'_>) -> Option<TableId> {
    let mut part = || {
        let name = str::from_utf8(input.counted()?).ok()?;
        input.byte().map(|_| name)
    };
    Some(TableId::new(part()?, part()?))
}

/// The optional metadata. Each list has an entry for each column of some types, and is read as
/// those columns come.
struct Metadata<'a> {
    fields: [Input<'a>; 12],
    server: &'a Server,
    numbers: usize,
    /// How many columns with text, and with labels, were read.
    texts: [usize; 2],
}

/// Reads what follows the name. The error says what is wrong with the table.
pub(super) fn columns(
    id: &TableId,
    input: Input<'_>,
    server: &Server,
) -> Result<(Description, Vec<Encoding>), String> {
    let mut problem = "is described by a malformed event".to_owned();
    read(id, input, server, &mut problem).ok_or(problem)
}

fn read<'a>(
    id: &TableId,
    mut input: Input<'a>,
    server: &'a Server,
    problem: &mut String,
) -> Option<(Description, Vec<Encoding>)> {
    let types = input.counted()?;
    let mut parameters = Input(input.counted()?);
    let nullable = input.take(types.len().div_ceil(8))?;
    let mut metadata = Metadata {
        fields: [Input(&[]); 12],
        server,
        numbers: 0,
        texts: [0; 2],
    };

    while let Some(kind) = input.byte() {
        let value = Input(input.counted()?);
        metadata
            .fields
            .get_mut(usize::from(kind))
            .into_iter()
            .for_each(|field| *field = value);
    }

    if metadata.field(NAMES).0.is_empty() {
        *problem =
            "has a change that was logged without the names of its columns. Run: SET GLOBAL \
             binlog_row_metadata = 'FULL'; and reset the offsets for a new snapshot"
                .to_owned();
        return None;
    }

    let mut description = Description {
        id: id.clone(),
        ..Description::default()
    };
    let mut encodings = Vec::new();
    for (index, code) in types.iter().enumerate() {
        let name = str::from_utf8(metadata.field(NAMES).counted()?)
            .ok()?
            .to_owned();
        let Some((kind, encoding)) = metadata.column(*code, &mut parameters) else {
            *problem = format!(
                "has the column `{name}` in the format {code}, which cannot be read; convert it, \
                 or exclude the table"
            );
            return None;
        };

        let optional = nullable[index / 8] >> (index % 8) & 1 == 1;
        description.columns.push(Column {
            name,
            kind,
            optional,
            default: None,
            type_name: String::new(),
            length: None,
            labels: Vec::new(),
        });
        encodings.push(encoding);
    }

    while let Some(index) = metadata.field(PRIMARY_KEY).packed() {
        description.primary_key.push(index);
    }
    while let Some(index) = metadata.field(PRIMARY_KEY_WITH_PREFIXES).packed() {
        description.primary_key.push(index);
        metadata.field(PRIMARY_KEY_WITH_PREFIXES).packed()?;
    }

    (!types.is_empty()
        && description
            .primary_key
            .iter()
            .all(|index| *index < types.len()))
    .then_some((description, encodings))
}

pub(super) fn integer_kind(bytes: usize, is_unsigned: bool) -> Kind {
    match bytes + usize::from(is_unsigned) {
        1 => Kind::Int8,
        2 => Kind::Int16,
        3 | 4 => Kind::Int32,
        9 => Kind::Unsigned64,
        _ => Kind::Int64,
    }
}

impl<'a> Metadata<'a> {
    fn field(&mut self, kind: u8) -> &mut Input<'a> {
        &mut self.fields[usize::from(kind)]
    }

    fn is_unsigned(&mut self) -> Option<bool> {
        let index = self.numbers;
        self.numbers += 1;
        Some(self.field(SIGNEDNESS).0.get(index / 8)? << (index % 8) >= 0x80)
    }

    /// The field `kind` has a default and its exceptions. In its place, the following field can
    /// list all.
    fn charset(&mut self, kind: u8) -> Option<Charset> {
        let count = &mut self.texts[usize::from(kind == DEFAULT_LABEL_CHARSET)];
        let index = std::mem::replace(count, *count + 1);
        let mut defaults = *self.field(kind);
        let mut collation = defaults
            .packed()
            .or_else(|| self.field(kind + 1).packed())?;
        while let Some((column, own)) = defaults.packed().zip(defaults.packed()) {
            if column == index {
                collation = own;
            }
        }

        Some(
            self.server
                .charsets
                .get(&collation)
                .map_or(Charset::Other(collation), |name| {
                    Charset::named(name, collation)
                }),
        )
    }

    fn labels(&mut self, kind: u8) -> Option<Labels> {
        let charset = self.charset(DEFAULT_LABEL_CHARSET)?;
        let count = self.field(kind).packed()?;
        let undecoded = if let Charset::Other(collation) = charset {
            self.server.charsets.get(&collation).cloned()
        } else {
            None
        };
        let label = |_| {
            let bytes = self.field(kind).counted()?;
            if undecoded.is_some() {
                return Some(to_hex(bytes));
            }
            charset
                .decode(bytes)
                .or_else(|| String::from_utf8(bytes.to_vec()).ok())
        };
        Some(Labels {
            texts: (0..count).map(label).collect::<Option<_>>()?,
            undecoded,
        })
    }

    fn string(&mut self, prefix: usize, length: usize) -> Option<(Kind, Encoding)> {
        let charset = self.charset(DEFAULT_CHARSET)?;
        let (kind, padded) = if charset == Charset::Binary {
            (Kind::Bytes, length)
        } else {
            (Kind::Text, 0)
        };
        Some((
            kind,
            Encoding::String {
                prefix,
                charset,
                padded,
            },
        ))
    }

    fn column(&mut self, code: u8, parameters: &mut Input<'_>) -> Option<(Kind, Encoding)> {
        let prefix_for = |length: usize| if length < 256 { 1 } else { 2 };
        let binary = |prefix| Encoding::String {
            prefix,
            charset: Charset::Binary,
            padded: 0,
        };
        Some(match code {
            1..=3 | 8 | 9 => {
                let bytes = [0, 1, 2, 4, 0, 0, 0, 0, 8, 3][usize::from(code)];
                let is_unsigned = self.is_unsigned()?;
                (
                    integer_kind(bytes, is_unsigned),
                    Encoding::Integer { bytes, is_unsigned },
                )
            }
            4 | 5 => {
                self.is_unsigned().zip(parameters.byte())?;
                if code == 4 {
                    (Kind::Float32, Encoding::Float)
                } else {
                    (Kind::Float64, Encoding::Double)
                }
            }
            246 => {
                let (precision, scale, _) =
                    (parameters.byte()?, parameters.byte()?, self.is_unsigned()?);
                (
                    Kind::Decimal {
                        precision: precision.into(),
                        scale: scale.into(),
                    },
                    Encoding::Decimal { precision, scale },
                )
            }
            13 => self.is_unsigned().map(|_| (Kind::Year, Encoding::Year))?,
            10 | 14 => (Kind::Date, Encoding::Date),
            17 => parameters
                .byte()
                .map(|digits| (Kind::ZonedTimestamp(digits), Encoding::Timestamp(digits)))?,
            18 => parameters
                .byte()
                .map(|digits| (Kind::Timestamp(digits), Encoding::Datetime(digits)))?,
            19 => parameters
                .byte()
                .map(|digits| (Kind::Time(digits), Encoding::Time(digits)))?,
            16 => {
                let bits = u16::from(parameters.byte()?) + 8 * u16::from(parameters.byte()?);
                (
                    Kind::BitBytes(bits.into()),
                    Encoding::Bits {
                        bytes: bits.div_ceil(8).into(),
                    },
                )
            }
            15 | 253 => self.string(prefix_for(parameters.size(2)?), 0)?,
            252 => self.string(parameters.size(1)?, 0)?,
            245 => (
                Kind::Named("Json"),
                Encoding::Json {
                    prefix: parameters.size(1)?,
                },
            ),
            242 => (
                Kind::Vector(Vector::Binary),
                self.string(parameters.size(1)?, 0)?.1,
            ),
            255 => {
                if self.server.is_mariadb {
                    self.charset(DEFAULT_CHARSET)?;
                }
                let shape = if self.field(GEOMETRY_TYPES).packed()? == 1 {
                    Shape::MysqlPoint
                } else {
                    Shape::MysqlGeometry
                };
                (Kind::Shape(shape), binary(parameters.size(1)?))
            }
            254 => match (parameters.byte()?, parameters.size(1)?) {
                (247, bytes) => self.labels(ENUM_LABELS).map(|labels| {
                    (
                        Kind::Enum(labels.texts.join(",")),
                        Encoding::Enum { bytes, labels },
                    )
                })?,
                (248, bytes) => self.labels(SET_LABELS).map(|labels| {
                    (
                        Kind::Set(labels.texts.join(",")),
                        Encoding::Set { bytes, labels },
                    )
                })?,
                // Two bits of the type are the inverted upper bits of the length.
                (kind, low) => {
                    let length = usize::from(!kind & 0x30) << 4 | low;
                    self.string(prefix_for(length), length)?
                }
            },
            _ => return None,
        })
    }
}
