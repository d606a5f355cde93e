//! The quickstarts that Confluent's connector has beyond those of ksql-datagen.
//!
//! Names, types and keys are the same, so queries on them work. The values are our own. The ids of
//! related quickstarts have the same ranges, so joins find rows.

use super::{
    Generator::{
        self, Address, Array, Cents, Count, CountDouble, CountInt, Day, Double, Id, InTurn, Int,
        Long, Money, OneOf, Pattern, Round, Struct, Text, Timestamp,
    },
    Quickstart,
    basic::USER,
};

type Fields = &'static [(&'static str, Generator)];

const YEAR_2021: i64 = 1_609_459_200_000;
const CLOCK: Generator = Timestamp(&Count(YEAR_2021, 100_000));
const DAY: Generator = Day(18_000, 19_000);
const FIRST_NAME: Generator = InTurn(&[
    "Ada", "Alan", "Barbara", "Edsger", "Grace", "Ken", "Lynn", "Margaret", "Radia",
]);
const LAST_NAME: Generator =
    InTurn(&["Hill", "Jones", "Meyer", "Miller", "Rossi", "Sato", "Silva"]);
const FULL_NAME: Generator = InTurn(&[
    "Ada Hill",
    "Alan Meyer",
    "Grace Sato",
    "Ken Rossi",
    "Lynn Silva",
]);
const EMAIL: Generator = Pattern("??????@example.com");
const WORD: Generator = Pattern("??????");
const VEHICLE: Generator = Int(1000, 1049);
const EMPLOYEE: Generator = Int(1000, 1099);
const SHOE: Generator = Id(1, &Int(1, 50));
const SHOE_CUSTOMER: Generator = Id(2, &Int(1, 50));
const COORDINATES: Fields = &[
    ("latitude", Double(37.0, 40.0)),
    ("longitude", Double(-122.0, -119.0)),
];
const ENDPOINT: Fields = &[("ip", Address), ("port", Int(1024, 65_535))];
const ORDER_LINE: Fields = &[
    ("product_id", Int(1, 100)),
    ("category", OneOf(&["calzone", "dessert", "pizza", "salad"])),
    ("quantity", Int(1, 5)),
    ("unit_price", Cents(100, 2500)),
    ("net_price", Cents(2500, 9900)),
];

pub(super) const QUICKSTARTS: &[Quickstart] = &[
    Quickstart {
        name: "campaign_finance",
        record: "datagen.campaign_finance",
        key: 1,
        fields: &[
            ("time", Long(1_590_000_000_000, 1_620_000_000_000)),
            ("candidate_id", Pattern("^########")),
            ("party_affiliation", OneOf(&["DEM", "IND", "REP"])),
            ("contribution", Int(20, 3500)),
        ],
    },
    Quickstart {
        name: "credit_cards",
        record: "datagen.example.users",
        key: 0,
        fields: &[
            ("card_id", Round(1, 24)),
            (
                "card_number",
                Long(4_000_000_000_000_000, 4_000_009_999_999_999),
            ),
            ("cvv", Int(100, 999)),
            ("expiration_date", OneOf(&["03/29", "07/30", "11/31"])),
        ],
    },
    Quickstart {
        name: "device_information",
        record: "device_information.device_information",
        key: 0,
        fields: &[
            ("device_ip", Address),
            ("mac_address", Pattern("02-00-##-##-##-##")),
            ("owner", FULL_NAME),
        ],
    },
    Quickstart {
        name: "fleet_mgmt_description",
        record: "fleet_mgmt.fleet_mgmt_description",
        key: 0,
        fields: &[
            ("vehicle_id", VEHICLE),
            ("driver_name", FULL_NAME),
            ("license_plate", Pattern("^^######^")),
        ],
    },
    Quickstart {
        name: "fleet_mgmt_location",
        record: "fleet_mgmt.fleet_mgmt_location",
        key: 0,
        fields: &[
            ("vehicle_id", VEHICLE),
            ("location", Struct("fleet_mgmt.location", COORDINATES)),
            ("ts", CLOCK),
        ],
    },
    Quickstart {
        name: "fleet_mgmt_sensors",
        record: "fleet_mgmt.fleet_mgmt_sensors",
        key: 0,
        fields: &[
            ("vehicle_id", VEHICLE),
            ("engine_temperature", Int(150, 250)),
            ("average_rpm", Int(1800, 5000)),
        ],
    },
    Quickstart {
        name: "gaming_games",
        record: "gaming.gaming_games",
        key: 0,
        fields: &[
            ("id", Round(1000, 100)),
            (
                "room_name",
                OneOf(&["Beginners", "League", "Masters", "Practice"]),
            ),
            ("created_date", CLOCK),
        ],
    },
    Quickstart {
        name: "gaming_player_activity",
        record: "gaming.gaming_player_activity",
        key: 0,
        fields: &[
            ("player_id", Int(1001, 1100)),
            ("game_room_id", Int(1000, 1099)),
            ("points", Int(10, 500)),
            ("coordinates", Pattern("[##,##]")),
        ],
    },
    Quickstart {
        name: "gaming_players",
        record: "gaming.gaming_players",
        key: 0,
        fields: &[
            ("player_id", Round(1001, 100)),
            ("player_name", FULL_NAME),
            ("ip", Address),
        ],
    },
    Quickstart {
        name: "insurance_customer_activity",
        record: "insurance.insurance_customer_activity",
        key: 0,
        fields: &[
            ("activity_id", CountInt(1, 1)),
            ("customer_id", Int(1, 150)),
            (
                "activity_type",
                OneOf(&["mobile_open", "new_account", "web_open"]),
            ),
            ("propensity_to_churn", Double(0.01, 1.0)),
            ("ip_address", Address),
        ],
    },
    Quickstart {
        name: "insurance_customers",
        record: "insurance.insurance_customers",
        key: 0,
        fields: &[
            ("customer_id", Round(1, 150)),
            ("first_name", FIRST_NAME),
            ("last_name", LAST_NAME),
            ("email", EMAIL),
            ("gender", OneOf(&["Female", "Male"])),
            ("income", Int(20_000, 500_000)),
            ("fico", Int(300, 850)),
            ("years_active", Int(0, 50)),
        ],
    },
    Quickstart {
        name: "insurance_offers",
        record: "insurance.insurance_offers",
        key: 0,
        fields: &[
            ("offer_id", Round(1, 5)),
            (
                "offer_name",
                InTurn(&["home", "car", "life", "travel", "no_offer"]),
            ),
            ("offer_url", Pattern("https://example.com/offers/?????")),
        ],
    },
    Quickstart {
        name: "inventory",
        record: "ksql.inventory",
        key: 0,
        fields: &[
            ("id", Count(0, 1)),
            ("quantity", Count(0, 1)),
            ("productid", Count(0, 1)),
        ],
    },
    Quickstart {
        name: "payroll_bonus",
        record: "payroll.payroll_bonus",
        key: 0,
        fields: &[
            ("employee_id", EMPLOYEE),
            ("bonus", Int(10, 50)),
            (
                "ts",
                Timestamp(&Long(YEAR_2021, YEAR_2021 + 365 * 86_400_000)),
            ),
        ],
    },
    Quickstart {
        name: "payroll_employee",
        record: "payroll.payroll_employee",
        key: 0,
        fields: &[
            ("employee_id", Round(1000, 100)),
            ("first_name", FIRST_NAME),
            ("last_name", LAST_NAME),
            ("age", Int(18, 65)),
            ("ssn", Pattern("000-##-####")),
            ("hourly_rate", Int(10, 60)),
            ("gender", OneOf(&["female", "male"])),
            ("email", EMAIL),
        ],
    },
    Quickstart {
        name: "payroll_employee_location",
        record: "payroll.payroll_employee_location",
        key: 0,
        fields: &[
            ("employee_id", EMPLOYEE),
            ("lab", Pattern("lab-#")),
            ("department_id", Int(1, 10)),
            ("arrival_date", DAY),
        ],
    },
    Quickstart {
        name: "pizza_orders",
        record: "pizza_orders.pizza_orders",
        key: 0,
        fields: &[
            ("store_id", Int(1, 10)),
            ("store_order_id", CountInt(1000, 1)),
            ("coupon_code", Int(1000, 2000)),
            ("date", DAY),
            ("status", OneOf(&["accepted"])),
            (
                "order_lines",
                Array(4, &Struct("pizza_orders.order_line", ORDER_LINE)),
            ),
        ],
    },
    Quickstart {
        name: "pizza_orders_cancelled",
        record: "pizza_orders.pizza_orders_cancelled",
        key: 0,
        fields: &[
            ("store_id", Int(1, 10)),
            ("store_order_id", CountInt(1001, 2)),
            ("date", DAY),
            ("status", OneOf(&["cancelled"])),
        ],
    },
    Quickstart {
        name: "pizza_orders_completed",
        record: "pizza_orders.pizza_orders_completed",
        key: 0,
        fields: &[
            ("store_id", Int(1, 10)),
            ("store_order_id", CountInt(1000, 2)),
            ("date", DAY),
            ("status", OneOf(&["completed"])),
            ("rack_time_secs", Int(130, 230)),
            ("order_delivery_time_secs", Int(1100, 2000)),
        ],
    },
    Quickstart {
        name: "product",
        record: "ksql.product",
        key: 0,
        fields: &[
            ("id", Count(0, 1)),
            ("name", Text(&Count(0, 1))),
            ("description", Text(&Count(0, 1))),
            ("price", CountDouble),
        ],
    },
    Quickstart {
        name: "purchases",
        record: "datagen.example.purchase",
        key: 0,
        fields: &[
            ("id", Count(0, 1)),
            (
                "item_type",
                OneOf(&["book", "hat", "kettle", "lamp", "pillow", "umbrella"]),
            ),
            ("quantity", Long(1, 10)),
            ("price_per_unit", Money(1000, 5000)),
        ],
    },
    Quickstart {
        name: "shoe_clickstream",
        record: "shoes.shoe_clickstream",
        key: 0,
        fields: &[
            ("product_id", SHOE),
            ("user_id", SHOE_CUSTOMER),
            ("view_time", Int(10, 120)),
            ("page_url", Pattern("https://example.com/product/?????")),
            ("ip", Address),
            ("ts", Timestamp(&Count(YEAR_2021, 10_000))),
        ],
    },
    Quickstart {
        name: "shoe_customers",
        record: "shoes.shoe_customers",
        key: 0,
        fields: &[
            ("id", Id(2, &Round(1, 50))),
            ("first_name", FIRST_NAME),
            ("last_name", LAST_NAME),
            ("email", EMAIL),
            ("phone", Pattern("###-555-01##")),
            ("street_address", Pattern("1## Main Street")),
            ("state", OneOf(&["California", "Ohio", "Texas", "Vermont"])),
            ("zip_code", Pattern("#####")),
            ("country", OneOf(&["United States"])),
            ("country_code", OneOf(&["US"])),
        ],
    },
    Quickstart {
        name: "shoe_orders",
        record: "shoes.shoe_orders",
        key: 0,
        fields: &[
            ("order_id", CountInt(1000, 1)),
            ("product_id", SHOE),
            ("customer_id", SHOE_CUSTOMER),
            ("ts", CLOCK),
        ],
    },
    Quickstart {
        name: "shoes",
        record: "shoes.shoe_product",
        key: 0,
        fields: &[
            ("id", Id(1, &Round(1, 50))),
            (
                "brand",
                InTurn(&["Alder", "Birch", "Cedar", "Larch", "Maple"]),
            ),
            (
                "name",
                InTurn(&[
                    "Hiker", "Loafer", "Runner", "Sandal", "Sprinter", "Walker", "Wader",
                ]),
            ),
            ("sale_price", Int(2000, 20_000)),
            ("rating", Cents(0, 500)),
        ],
    },
    Quickstart {
        name: "siem_logs",
        record: "siem_logs.siem_logs",
        key: 0,
        fields: &[
            ("hostname", Address),
            ("action", OneOf(&["allow", "deny"])),
            ("l4", OneOf(&["tcp"])),
            (
                "access_group",
                OneOf(&["admin", "group-1", "group-2", "group-3", "group-4"]),
            ),
            ("source", Struct("siem_logs.source", ENDPOINT)),
            ("destination", Struct("siem_logs.destination", ENDPOINT)),
        ],
    },
    Quickstart {
        name: "stores",
        record: "datagen.example.stores",
        key: 0,
        fields: &[
            ("store_id", Round(1, 7)),
            (
                "city",
                InTurn(&[
                    "Austin", "Boston", "Denver", "Miami", "Omaha", "Reno", "Tulsa",
                ]),
            ),
            ("state", InTurn(&["TX", "MA", "CO", "FL", "NE", "NV", "OK"])),
        ],
    },
    Quickstart {
        name: "syslog_logs",
        record: "syslogs.syslog_logs",
        key: 3,
        fields: &[
            ("name", WORD),
            ("type", OneOf(&["CEF", "RFC3164", "RFC5424", "UNKNOWN"])),
            ("message", Pattern("????? ??????")),
            ("host", Address),
            ("version", OneOf(&["1.0.0"])),
            ("tag", OneOf(&["source"])),
            ("level", Int(0, 191)),
            ("facility", OneOf(&["authpriv", "cron", "syslog"])),
            ("severity", Int(0, 7)),
            ("appName", Pattern("^^^^^^")),
            ("remoteAddress", Address),
            ("rawMessage", Pattern("????? ??????")),
            ("processId", Text(&Int(1000, 99_999))),
            ("messageId", Text(&Int(100, 999))),
            ("deviceVendor", WORD),
            ("deviceProduct", WORD),
            ("deviceVersion", Pattern("#.0")),
            ("ts", Count(YEAR_2021, 100)),
        ],
    },
    Quickstart {
        name: "transactions",
        record: "datagen.example.transactions",
        key: 0,
        fields: &[
            ("transaction_id", Count(1, 1)),
            ("card_id", Long(1, 24)),
            ("user_id", USER),
            ("purchase_id", Count(0, 1)),
            ("store_id", Int(1, 7)),
        ],
    },
];
