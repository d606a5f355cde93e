//! What must hold for any bytes from a database. The crate `mainstem-fuzz` runs these functions.

use super::{
    database::Entry,
    field::{DecimalMode, Kind, Modes, Shape, TimeMode, Vector},
    flavor::Flavor,
    mysql::log::{Header, Log, Server},
    postgres::pgoutput,
    settings::{Settings, definition},
};
use bytes::Bytes;
use std::sync::{Arc, LazyLock};

/// Decodes a message of PostgreSQL's replication stream.
pub fn pgoutput(data: &[u8]) {
    let _ = pgoutput::decode(Bytes::copy_from_slice(data));
}

/// Returns a table's description and an update.
pub fn pgoutput_seeds() -> Vec<Vec<u8>> {
    let messages: [&[u8]; 2] = [
        b"R\0\0\0\x07s\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"U\0\0\0\x07K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u",
    ];
    messages
        .map(|message| [&b"w"[..], &[0; 24], message].concat())
        .into()
}

/// Converts a text as each type of column. What is converted fits the schema of its field.
pub fn column_text(data: &[u8]) {
    let text = Modes {
        decimal: DecimalMode::Text,
        time: TimeMode::IsoText,
        interval_as_text: true,
        ..Modes::default()
    };
    let shapes = [
        Shape::Polygon,
        Shape::Circle,
        Shape::PostgisGeometry,
        Shape::MysqlPoint,
    ]
    .map(Kind::Shape);

    let times = [
        Kind::Date,
        Kind::Time(3),
        Kind::Timestamp(6),
        Kind::ZonedTimestamp(2),
        Kind::ZonedTime,
        Kind::Interval,
    ];

    let others = [
        Kind::Money(2),
        Kind::BitDigits(9),
        Kind::HexBytes,
        Kind::Hstore,
        Kind::Array(Box::new(Kind::Text)),
    ];

    for kind in shapes
        .into_iter()
        .chain(times)
        .chain(others)
        .chain([Vector::Doubles, Vector::Sparse, Vector::Binary].map(Kind::Vector))
        .chain([
            Kind::Decimal {
                precision: 9,
                scale: 2,
            },
            Kind::VariableDecimal,
        ])
    {
        for modes in [&Modes::default(), &text] {
            if let Some(value) = kind.value(data, modes) {
                assert!(
                    kind.schema(modes).optional().validate(&value).is_ok(),
                    "{kind:?} became {value:?}"
                );
            }
        }
    }
}

/// Returns values of several types.
pub fn column_text_seeds() -> Vec<Vec<u8>> {
    let texts = [
        "2024-02-29 13:14:15.5+05:30 BC",
        "1 year -2 days 03:04:05",
        r#"{a,"b\"",NULL}"#,
        r#""k"=>"v", "n"=>NULL"#,
        "((1,2),(3,4))",
        "-12.50",
        "[1,2.5e-3]",
        "{1:2.5,4:1}/9",
    ];
    texts.map(Vec::from).into()
}

/// Reads events of the binary log, each as its type, its length in a byte, and its body. A row has
/// the columns of its table.
pub fn binlog(mut data: &[u8]) {
    static SETTINGS: LazyLock<Arc<Settings>> = LazyLock::new(|| {
        let given = ["topic.prefix", "database.hostname", "database.user"]
            .map(|key| (key.to_owned(), "a".to_owned()));
        let config = definition(Flavor::Mysql)
            .parse(&given.into())
            .expect("it has the required settings");
        Arc::new(Settings::new(&config, Flavor::Mysql).expect("they are valid"))
    });

    let mut log = Log::new(&SETTINGS, Server::default());
    let mut widths = std::collections::HashMap::new();
    while let [kind, length, rest @ ..] = data {
        let body;
        (body, data) = rest.split_at(rest.len().min((*length).into()));
        let mut entry = log.read(
            Header {
                kind: *kind,
                ..Header::default()
            },
            body,
        );

        loop {
            match entry {
                Ok(Entry::Table(number, description)) => {
                    widths.insert(number, description.columns.len());
                }
                Ok(Entry::Change(change)) => {
                    assert!(
                        change
                            .before
                            .iter()
                            .chain(&change.after)
                            .all(|row| row.len() == widths[&change.table])
                    );
                }
                Ok(_) => {}
                Err(_) => return,
            }

            if !log.has_rows() {
                break;
            }
            entry = log.next_row();
        }
    }
}

/// Returns a transaction that inserts an integer, a decimal, a time and JSON.
pub fn binlog_seeds() -> Vec<Vec<u8>> {
    let events: [(u8, &[u8]); 4] = [
        (2, b"\0\0\0\0\0\0\0\0\x01\0\0\0\0d\0BEGIN"),
        (19, b"\x01\0\0\0\0\0\0\0\x01d\0\x01t\0\x04\x03\xf6\x13\xf5\x04\x04\x02\x03\x01\x0e\x01\x01\0\x04\x08\x01a\x01b\x01c\x01d\x08\x01\0"),
        (30, b"\x01\0\0\0\0\0\0\0\x02\0\x04\x0f\0\x07\0\0\0\x8c\x22\x80\x10\x83\x04\xce\x0d\0\x01\0\x0c\0\x0b\0\x01\0\x05\x01\0k"),
        (16, &[0; 8]),
    ];
    let event = |(kind, body): (u8, &[u8])| {
        [&[kind, u8::try_from(body.len()).unwrap_or(u8::MAX)], body].concat()
    };
    vec![events.map(event).concat()]
}
