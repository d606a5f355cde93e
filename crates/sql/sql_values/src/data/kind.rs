//! The types, with their names and OIDs.
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

/// A type of PostgreSQL. `Unknown` is that of a literal or parameter whose context has not decided
/// yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are PostgreSQL's")]
pub enum Type {
    Unknown,
    Bool,
    Int2,
    Int4,
    Int8,
    Float4,
    Float8,
    Numeric,
    Text,
    Varchar,
    Bpchar,
    Name,
    Char,
    Bytea,
    Date,
    Time,
    Timestamp,
    TimestampTz,
    Interval,
    Json,
    Jsonb,
    Uuid,
    Oid,
    RegClass,
    RegType,
    RegProc,
    RegNamespace,
    RegRole,
    Int2Vector,
    OidVector,
    NodeTree,
    AclItem,
    Xid,
    Record,
    Void,
    Array(&'static Type),
}

struct Entry {
    kind: Type,
    name: &'static str,
    sql_name: &'static str,
    oid: u32,
    array_oid: u32,
    length: i16,
    category: char,
}

const fn entry(
    kind: Type,
    [name, sql_name]: [&'static str; 2],
    [oid, array_oid]: [u32; 2],
    length: i16,
    category: char,
) -> Entry {
    Entry {
        kind,
        name,
        sql_name,
        oid,
        array_oid,
        length,
        category,
    }
}

static ENTRIES: &[Entry] = &[
    entry(Type::Unknown, ["unknown", "unknown"], [705, 0], -2, 'X'),
    entry(Type::Bool, ["bool", "boolean"], [16, 1000], 1, 'B'),
    entry(Type::Int2, ["int2", "smallint"], [21, 1005], 2, 'N'),
    entry(Type::Int4, ["int4", "integer"], [23, 1007], 4, 'N'),
    entry(Type::Int8, ["int8", "bigint"], [20, 1016], 8, 'N'),
    entry(Type::Float4, ["float4", "real"], [700, 1021], 4, 'N'),
    entry(
        Type::Float8,
        ["float8", "double precision"],
        [701, 1022],
        8,
        'N',
    ),
    entry(Type::Numeric, ["numeric", "numeric"], [1700, 1231], -1, 'N'),
    entry(Type::Text, ["text", "text"], [25, 1009], -1, 'S'),
    entry(
        Type::Varchar,
        ["varchar", "character varying"],
        [1043, 1015],
        -1,
        'S',
    ),
    entry(Type::Bpchar, ["bpchar", "character"], [1042, 1014], -1, 'S'),
    entry(Type::Name, ["name", "name"], [19, 1003], 64, 'S'),
    entry(Type::Char, ["char", "\"char\""], [18, 1002], 1, 'Z'),
    entry(Type::Bytea, ["bytea", "bytea"], [17, 1001], -1, 'U'),
    entry(Type::Date, ["date", "date"], [1082, 1182], 4, 'D'),
    entry(
        Type::Time,
        ["time", "time without time zone"],
        [1083, 1183],
        8,
        'D',
    ),
    entry(
        Type::Timestamp,
        ["timestamp", "timestamp without time zone"],
        [1114, 1115],
        8,
        'D',
    ),
    entry(
        Type::TimestampTz,
        ["timestamptz", "timestamp with time zone"],
        [1184, 1185],
        8,
        'D',
    ),
    entry(
        Type::Interval,
        ["interval", "interval"],
        [1186, 1187],
        16,
        'T',
    ),
    entry(Type::Json, ["json", "json"], [114, 199], -1, 'U'),
    entry(Type::Jsonb, ["jsonb", "jsonb"], [3802, 3807], -1, 'U'),
    entry(Type::Uuid, ["uuid", "uuid"], [2950, 2951], 16, 'U'),
    entry(Type::Oid, ["oid", "oid"], [26, 1028], 4, 'N'),
    entry(
        Type::RegClass,
        ["regclass", "regclass"],
        [2205, 2210],
        4,
        'N',
    ),
    entry(Type::RegType, ["regtype", "regtype"], [2206, 2211], 4, 'N'),
    entry(Type::RegProc, ["regproc", "regproc"], [24, 1008], 4, 'N'),
    entry(
        Type::RegNamespace,
        ["regnamespace", "regnamespace"],
        [4089, 4090],
        4,
        'N',
    ),
    entry(Type::RegRole, ["regrole", "regrole"], [4096, 4097], 4, 'N'),
    entry(
        Type::Int2Vector,
        ["int2vector", "int2vector"],
        [22, 1006],
        -1,
        'A',
    ),
    entry(
        Type::OidVector,
        ["oidvector", "oidvector"],
        [30, 1013],
        -1,
        'A',
    ),
    entry(
        Type::NodeTree,
        ["pg_node_tree", "pg_node_tree"],
        [194, 0],
        -1,
        'Z',
    ),
    entry(Type::AclItem, ["aclitem", "aclitem"], [1033, 1034], 12, 'U'),
    entry(Type::Xid, ["xid", "xid"], [28, 1011], 4, 'U'),
    entry(Type::Record, ["record", "record"], [2249, 2287], -1, 'P'),
    entry(Type::Void, ["void", "void"], [2278, 0], 4, 'P'),
];

impl Type {
    /// Returns all types, with those of arrays.
    pub fn all() -> impl Iterator<Item = Self> {
        let scalars = ENTRIES.iter().map(|entry| entry.kind);
        scalars.clone().chain(scalars.filter_map(Self::array))
    }

    /// Returns the type with this OID.
    pub fn from_oid(oid: u32) -> Option<Self> {
        let entry = ENTRIES
            .iter()
            .find(|entry| entry.oid == oid || entry.array_oid == oid)?;
        if entry.oid == oid {
            Some(entry.kind)
        } else {
            entry.kind.array()
        }
    }

    /// Returns the type with this [`name`](Self::name). An array may also be written as `int4[]`.
    pub fn from_name(name: &str) -> Option<Self> {
        let element = name.strip_suffix("[]").or(name.strip_prefix('_'));
        let kind = ENTRIES
            .iter()
            .find(|entry| entry.name == element.unwrap_or(name))?
            .kind;
        if element.is_some() {
            kind.array()
        } else {
            Some(kind)
        }
    }

    /// Returns its OID in `pg_type`.
    pub fn oid(self) -> u32 {
        if self.is_array() {
            self.entry().array_oid
        } else {
            self.entry().oid
        }
    }

    /// Returns its `typname`, such as `int4` or `_int4`.
    pub fn name(self) -> String {
        [if self.is_array() { "_" } else { "" }, self.entry().name].concat()
    }

    /// Returns its `typlen`.
    pub fn length(self) -> i16 {
        if self.is_array() {
            -1
        } else {
            self.entry().length
        }
    }

    /// Returns its `typcategory`.
    pub fn category(self) -> char {
        if self.is_array() {
            'A'
        } else {
            self.entry().category
        }
    }

    /// Returns the type of arrays of this type.
    pub fn array(self) -> Option<Self> {
        let entry = self.entry();
        (!self.is_array() && entry.array_oid != 0).then_some(Self::Array(&entry.kind))
    }

    /// Returns the type of the elements of an array or a vector.
    pub fn element(self) -> Option<Self> {
        match self {
            Self::Array(element) => Some(*element),
            Self::Int2Vector => Some(Self::Int2),
            Self::OidVector => Some(Self::Oid),
            _ => None,
        }
    }

    /// Returns its name in SQL with a type modifier, as `format_type` does.
    pub fn format(self, modifier: i32) -> String {
        let name = self.entry().sql_name;
        match self {
            Self::Array(element) => element.format(modifier) + "[]",
            Self::Numeric if modifier >= 4 => {
                format!(
                    "{name}({},{})",
                    (modifier - 4) >> 16,
                    (modifier - 4) & 0xffff
                )
            }
            Self::Varchar | Self::Bpchar if modifier >= 4 => format!("{name}({})", modifier - 4),
            Self::Time | Self::Timestamp | Self::TimestampTz if modifier >= 0 => {
                name.replacen(' ', &format!("({modifier}) "), 1)
            }
            _ => name.to_owned(),
        }
    }

    /// Its name, or that of its elements if it is an array.
    pub fn base_name(self) -> &'static str {
        self.entry().name
    }

    /// A literal is text where nothing else decides its type.
    pub fn or_text(self) -> Self {
        if self == Self::Unknown {
            Self::Text
        } else {
            self
        }
    }

    /// Whether it is an array.
    pub fn is_array(self) -> bool {
        matches!(self, Self::Array(_))
    }

    /// Whether it is `smallint`, `integer` or `bigint`.
    pub fn is_integer(self) -> bool {
        matches!(self, Self::Int2 | Self::Int4 | Self::Int8)
    }

    /// Whether it is `text`, `varchar`, `character` or `name`.
    pub fn is_string(self) -> bool {
        matches!(self, Self::Text | Self::Varchar | Self::Bpchar | Self::Name)
    }

    /// Whether it is an OID that is shown as a name.
    pub fn is_object(self) -> bool {
        matches!(
            self,
            Self::RegClass | Self::RegType | Self::RegProc | Self::RegNamespace | Self::RegRole
        )
    }

    /// Whether it wins among the types of its category when a call is ambiguous.
    pub fn is_preferred(self) -> bool {
        matches!(
            self,
            Self::Bool | Self::Float8 | Self::Oid | Self::Text | Self::TimestampTz | Self::Interval
        )
    }

    /// Whether its values have an equality and an order.
    pub fn is_comparable(self) -> bool {
        !matches!(self, Self::Json | Self::Void | Self::Array(Self::Json))
    }

    /// The subscript of the first element.
    #[inline]
    pub fn lower_bound(self) -> i64 {
        i64::from(self.is_array())
    }

    fn entry(self) -> &'static Entry {
        match self {
            Self::Array(element) => element.entry(),
            _ => ENTRIES
                .iter()
                .find(|entry| entry.kind == self)
                .expect("each scalar type has an entry"),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.format(-1))
    }
}

impl Serialize for Type {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.name())
    }
}

impl<'de> Deserialize<'de> for Type {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::from_name(&name).ok_or_else(|| de::Error::custom(format!("unknown type {name}")))
    }
}
