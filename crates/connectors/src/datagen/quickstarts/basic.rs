//! The quickstarts that have the fields of ksql-datagen, and those of the console's demo.

use super::{
    Generator::{
        self, Address, Cents, Count, Double, InTurn, Int, Lists, Long, Maps, NumberInTurn,
        Numbered, OneOf, Round, Struct, Text,
    },
    Quickstart,
};

/// Times between February 2017 and February 2018, as in ksql-datagen.
const A_YEAR: Generator = Long(1_487_715_775_521, 1_519_273_364_600);
pub(super) const USER: Generator = Numbered("User_", 1, 9);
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

pub(super) const QUICKSTARTS: &[Quickstart] = &[
    Quickstart {
        name: "clickstream",
        record: "clickstream.events",
        key: 0,
        fields: &[
            ("ip", Address),
            ("userid", Int(1, 40)),
            ("remote_user", OneOf(&["-"])),
            ("time", Text(&Count(1, 10))),
            ("_time", Count(1, 10)),
            ("request", OneOf(PATHS)),
            ("status", OneOf(&["200", "302", "404", "405", "406", "407"])),
            (
                "bytes",
                OneOf(&["278", "1289", "2048", "4006", "4096", "14096"]),
            ),
            ("referrer", OneOf(&["-"])),
            (
                "agent",
                OneOf(&[
                    "Mozilla/5.0 (X11; Linux x86_64)",
                    "Mozilla/5.0 (compatible; ExampleBot/1.0)",
                ]),
            ),
        ],
    },
    Quickstart {
        name: "clickstream_codes",
        record: "clickstream.codes",
        key: 0,
        fields: &[
            ("code", NumberInTurn(CODES)),
            ("definition", InTurn(DEFINITIONS)),
        ],
    },
    Quickstart {
        name: "clickstream_users",
        record: "clickstream.users",
        key: 0,
        fields: &[
            ("user_id", Round(1, 40)),
            ("username", Numbered("user", 1, 40)),
            ("registered_at", A_YEAR),
            (
                "first_name",
                OneOf(&[
                    "Ada", "Alan", "Barbara", "Edsger", "Grace", "Ken", "Lynn", "Margaret",
                ]),
            ),
            (
                "last_name",
                OneOf(&[
                    "Hill", "Jones", "Meyer", "Miller", "Rossi", "Sato", "Silva", "Smith",
                ]),
            ),
            (
                "city",
                OneOf(&[
                    "Berlin",
                    "Frankfurt",
                    "London",
                    "New York",
                    "Palo Alto",
                    "Raleigh",
                ]),
            ),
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
        fields: &[
            ("viewtime", Count(1, 10)),
            ("userid", USER),
            ("pageid", Numbered("Page_", 1, 99)),
        ],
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
            (
                "message",
                OneOf(&[
                    "thank you",
                    "it was late",
                    "meh",
                    "would fly again",
                    "the food was cold",
                ]),
            ),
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
                InTurn(&[
                    "Ada", "Alan", "Barbara", "Edsger", "Grace", "Ken", "Lynn", "Margaret", "Radia",
                ]),
            ),
            (
                "city",
                InTurn(&[
                    "Berlin", "Lagos", "Lima", "Mumbai", "Osaka", "Paris", "Toronto",
                ]),
            ),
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
            (
                "item",
                OneOf(&[
                    "coffee", "grinder", "kettle", "mug", "scale", "tea", "teapot",
                ]),
            ),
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
            (
                "symbol",
                OneOf(&["ZBZX", "ZJZZT", "ZTEST", "ZVV", "ZVZZT", "ZWZZT", "ZXZZT"]),
            ),
            ("price", Int(5, 1000)),
            ("account", OneOf(&["ABC123", "LMN456", "XYZ789"])),
            ("userid", USER),
        ],
    },
    Quickstart {
        name: "users",
        record: "ksql.users",
        key: 1,
        fields: &[
            ("registertime", A_YEAR),
            ("userid", USER),
            ("regionid", REGION),
            ("gender", GENDER),
        ],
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
                Lists(&[
                    &["Game", "News"],
                    &["Game", "Sport"],
                    &["News", "Movies"],
                    &["News", "Travel"],
                ]),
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
