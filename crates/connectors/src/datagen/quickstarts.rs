//! What the made-up records are about. Random numbers come from the caller.

use connect_api::{Result, config_def::nearest};
use rand::{RngExt, rngs::StdRng};
use schema::data::{Schema, Value};

/// A kind of records.
pub(super) struct Quickstart {
    name: &'static str,
    /// Full name of the records in schemas.
    record: &'static str,
    /// The place of the field that becomes the key.
    key: usize,
    fields: &'static [(&'static str, Generator)],
}

/// How a value is made.
enum Generator {
    /// Counts the records, with a first number and a step.
    Count(i64, i64),
    /// A 32-bit number that counts the records, or goes round after this many.
    Round(i32, i32),
    Int(i32, i32),
    Long(i64, i64),
    Double(f64, f64),
    /// A price with two decimals, between these numbers of cents.
    Cents(i32, i32),
    /// A text with a number behind it.
    Numbered(&'static str, i32, i32),
    OneOf(&'static [&'static str]),
    /// One of these lists of texts.
    Lists(&'static [&'static [&'static str]]),
    /// One of these rows of texts, as a map with these keys.
    Maps(&'static [&'static str], &'static [&'static [&'static str]]),
    Struct(&'static str, &'static [(&'static str, Generator)]),
    Address,
    /// The text in the list that belongs to the number of the record.
    InTurn(&'static [&'static str]),
    /// The number in the list that belongs to the number of the record.
    NumberInTurn(&'static [i32]),
}

use Generator::{
    Address, Cents, Count, Double, InTurn, Int, Lists, Long, Maps, NumberInTurn, Numbered, OneOf, Round,
    Struct,
};

/// Times between February 2017 and February 2018, as in ksql-datagen.
const A_YEAR: Generator = Long(1_487_715_775_521, 1_519_273_364_600);
const USER: Generator = Numbered("User_", 1, 9);
const REGION: Generator = Numbered("Region_", 1, 9);
const GENDER: Generator = OneOf(&["MALE", "FEMALE", "OTHER"]);
const CODES: &[i32] = &[200, 301, 302, 400, 401, 403, 404, 405, 406, 407];
const DEFINITIONS: &[&str] = &[
    "Successful",
    "Moved permanently",
    "Found",
    "Bad request",
    "Unauthorized",
    "Forbidden",
    "Page not found",
    "Method not allowed",
    "Not acceptable",
    "Proxy authentication required",
];
const PATHS: &[&str] = &[
    "GET /index.html HTTP/1.1",
    "GET /site/login.html HTTP/1.1",
    "GET /site/user_status.html HTTP/1.1",
    "GET /images/track.png HTTP/1.1",
    "GET /images/logo-small.png HTTP/1.1",
];

pub(super) const NAMES: [&str; 11] = [
    "clickstream",
    "clickstream_codes",
    "clickstream_users",
    "orders",
    "pageviews",
    "ratings",
    "shop_customers",
    "shop_orders",
    "stock_trades",
    "users",
    "users_",
];

const QUICKSTARTS: &[Quickstart] = &[
    Quickstart {
        name: "clickstream",
        record: "clickstream.events",
        key: 0,
        fields: &[
            ("ip", Address),
            ("userid", Int(1, 40)),
            ("remote_user", OneOf(&["-"])),
            ("time", Count(1, 10)),
            ("_time", Count(1, 10)),
            ("request", OneOf(PATHS)),
            ("status", OneOf(&["200", "302", "404", "405", "406", "407"])),
            ("bytes", OneOf(&["278", "1289", "2048", "4006", "4096", "14096"])),
            ("referrer", OneOf(&["-"])),
            (
                "agent",
                OneOf(&["Mozilla/5.0 (X11; Linux x86_64)", "Mozilla/5.0 (compatible; ExampleBot/1.0)"]),
            ),
        ],
    },
    Quickstart {
        name: "clickstream_codes",
        record: "clickstream.codes",
        key: 0,
        fields: &[("code", NumberInTurn(CODES)), ("definition", InTurn(DEFINITIONS))],
    },
    Quickstart {
        name: "clickstream_users",
        record: "clickstream.users",
        key: 0,
        fields: &[
            ("user_id", Round(1, 40)),
            ("username", Numbered("user", 1, 40)),
            ("registered_at", A_YEAR),
            ("first_name", OneOf(&["Ada", "Alan", "Barbara", "Edsger", "Grace", "Ken", "Lynn", "Margaret"])),
            ("last_name", OneOf(&["Hill", "Jones", "Meyer", "Miller", "Rossi", "Sato", "Silva", "Smith"])),
            ("city", OneOf(&["Berlin", "Frankfurt", "London", "New York", "Palo Alto", "Raleigh"])),
            ("level", OneOf(&["Gold", "Platinum", "Silver"])),
        ],
    },
    Quickstart {
        name: "orders",
        record: "ksql.orders",
        key: 1,
        fields: &[
            ("ordertime", A_YEAR),
            ("orderid", Round(0, i32::MAX)),
            ("itemid", Numbered("Item_", 1, 999)),
            ("orderunits", Double(0.1, 10.0)),
            (
                "address",
                Struct(
                    "ksql.address",
                    &[
                        ("city", Numbered("City_", 1, 99)),
                        ("state", Numbered("State_", 1, 99)),
                        ("zipcode", Long(10_000, 99_999)),
                    ],
                ),
            ),
        ],
    },
    Quickstart {
        name: "pageviews",
        record: "ksql.pageviews",
        key: 0,
        fields: &[("viewtime", Count(1, 10)), ("userid", USER), ("pageid", Numbered("Page_", 1, 99))],
    },
    Quickstart {
        name: "ratings",
        record: "ksql.ratings",
        key: 0,
        fields: &[
            ("rating_id", Count(1, 1)),
            ("user_id", Int(1, 20)),
            ("stars", Int(1, 4)),
            ("route_id", Int(1, 10_000)),
            ("rating_time", Count(1, 10)),
            ("channel", OneOf(&["android", "iOS", "iOS-test", "web"])),
            ("message", OneOf(&["thank you", "it was late", "meh", "would fly again", "the food was cold"])),
        ],
    },
    Quickstart {
        name: "shop_customers",
        record: "shop.Customer",
        key: 0,
        fields: &[
            ("id", Round(1, 40)),
            (
                "name",
                InTurn(&["Ada", "Alan", "Barbara", "Edsger", "Grace", "Ken", "Lynn", "Margaret", "Radia"]),
            ),
            ("city", InTurn(&["Berlin", "Lagos", "Lima", "Mumbai", "Osaka", "Paris", "Toronto"])),
            ("level", OneOf(&["Bronze", "Silver", "Gold"])),
        ],
    },
    Quickstart {
        name: "shop_orders",
        record: "shop.Order",
        key: 1,
        fields: &[
            ("order_id", Count(1000, 1)),
            ("customer_id", Int(1, 40)),
            ("item", OneOf(&["coffee", "grinder", "kettle", "mug", "scale", "tea", "teapot"])),
            ("quantity", Int(1, 5)),
            ("price", Cents(250, 4999)),
        ],
    },
    Quickstart {
        name: "stock_trades",
        record: "ksql.StockTrade",
        key: 2,
        fields: &[
            ("side", OneOf(&["BUY", "SELL"])),
            ("quantity", Int(1, 5000)),
            ("symbol", OneOf(&["ZBZX", "ZJZZT", "ZTEST", "ZVV", "ZVZZT", "ZWZZT", "ZXZZT"])),
            ("price", Int(5, 1000)),
            ("account", OneOf(&["ABC123", "LMN456", "XYZ789"])),
            ("userid", USER),
        ],
    },
    Quickstart {
        name: "users",
        record: "ksql.users",
        key: 1,
        fields: &[("registertime", A_YEAR), ("userid", USER), ("regionid", REGION), ("gender", GENDER)],
    },
    Quickstart {
        name: "users_",
        record: "ksql.users",
        key: 1,
        fields: &[
            ("registertime", A_YEAR),
            ("userid", USER),
            ("regionid", REGION),
            ("gender", GENDER),
            (
                "interests",
                Lists(&[&["Game", "News"], &["Game", "Sport"], &["News", "Movies"], &["News", "Travel"]]),
            ),
            (
                "contactinfo",
                Maps(
                    &["phone", "city", "state", "zipcode"],
                    &[
                        &["5550100", "San Mateo", "CA", "94403"],
                        &["5550101", "Irvine", "CA", "92617"],
                        &["5550102", "Palo Alto", "CA", "94301"],
                        &["5550103", "San Jose", "CA", "95112"],
                    ],
                ),
            ),
        ],
    },
];

impl Quickstart {
    /// Finds a quickstart. Its name can be in capitals.
    pub(super) fn named(name: &str) -> std::result::Result<&'static Self, String> {
        let name = name.to_ascii_lowercase();
        QUICKSTARTS.iter().find(|quickstart| quickstart.name == name).ok_or_else(|| {
            match nearest(&name, NAMES) {
                Some(meant) => format!("there is no such quickstart, did you mean {meant}?"),
                None => format!("there is no such quickstart; available are: {}", NAMES.join(", ")),
            }
        })
    }

    /// Returns the index of the field that becomes the key. An empty name means the usual one.
    pub(super) fn key(&self, name: &str) -> Result<usize, String> {
        let names: Vec<_> = self.fields.iter().map(|(name, _)| *name).collect();
        let index =
            if name.is_empty() { Some(self.key) } else { names.iter().position(|known| *known == name) };
        index.ok_or_else(|| format!("must be one of the fields {}", names.join(", ")))
    }

    pub(super) fn schema(&self) -> Result<Schema> {
        structure(self.record, self.fields)
    }

    /// Makes a record's values by position.
    pub(super) fn row(&self, random: &mut StdRng, number: u64) -> Box<[Value]> {
        self.fields.iter().map(|(_, make)| make.value(random, number)).collect()
    }
}

fn structure(name: &'static str, fields: &[(&'static str, Generator)]) -> Result<Schema> {
    let mut builder = Schema::structure();
    for (field, make) in fields {
        builder = builder.field(*field, make.schema()?);
    }
    Ok(builder.build()?.with_name(name))
}

impl Generator {
    fn schema(&self) -> Result<Schema> {
        Ok(match self {
            Count(..) | Long(..) => Schema::int64(),
            Round(..) | Int(..) | NumberInTurn(_) => Schema::int32(),
            Double(..) | Cents(..) => Schema::float64(),
            Numbered(..) | OneOf(_) | Address | InTurn(_) => Schema::string(),
            Lists(_) => Schema::array(Schema::string()),
            Maps(..) => Schema::map(Schema::string(), Schema::string()),
            Struct(name, fields) => structure(name, fields)?,
        })
    }

    fn value(&self, random: &mut StdRng, number: u64) -> Value {
        let turn = |count: usize| usize::try_from(number % count as u64).unwrap_or(0);
        match self {
            Count(first, step) => Value::Int64(first.wrapping_add(step.wrapping_mul(number.cast_signed()))),
            Round(first, count) => {
                Value::Int32(first + i32::try_from(number % u64::from(count.unsigned_abs())).unwrap_or(0))
            }
            Int(min, max) => Value::Int32(random.random_range(*min..=*max)),
            Long(min, max) => Value::Int64(random.random_range(*min..=*max)),
            Double(min, max) => Value::Float64(random.random_range(*min..*max)),
            Cents(min, max) => Value::Float64(f64::from(random.random_range(*min..=*max)) / 100.0),
            Numbered(text, min, max) => Value::string(format!("{text}{}", random.random_range(*min..=*max))),
            OneOf(texts) => Value::string(texts[random.random_range(0..texts.len())]),
            Lists(lists) => Value::array(
                lists[random.random_range(0..lists.len())].iter().map(|text| Value::string(*text)),
            ),
            Maps(keys, rows) => {
                let row = rows[random.random_range(0..rows.len())];
                Value::map(
                    keys.iter().zip(row).map(|(key, value)| (Value::string(*key), Value::string(*value))),
                )
            }
            Struct(_, fields) => {
                Value::Struct(fields.iter().map(|(_, make)| make.value(random, number)).collect())
            }
            // Addresses that are meant for examples (RFC 5737).
            Address => Value::string(format!("192.0.2.{}", random.random_range(1..255))),
            InTurn(texts) => Value::string(texts[turn(texts.len())]),
            NumberInTurn(numbers) => Value::Int32(numbers[turn(numbers.len())]),
        }
    }
}
