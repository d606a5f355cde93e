//! The examples do what they say, and the guide shows the first of them.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "the examples' own ends are not used here"
)]

#[path = "../../examples/enrichment.rs"]
mod enrichment;
#[path = "../../examples/fraud.rs"]
mod fraud;
#[path = "../../examples/sessions.rs"]
mod sessions;
#[path = "../../examples/word_count.rs"]
mod word_count;

use mainstem_streams::{
    TestDriver,
    serde::{Json, Raw, Str},
};

const MINUTE: i64 = 60_000;

#[test]
fn words_are_counted() {
    let mut driver = TestDriver::new(&word_count::topology("lines", "counts").unwrap()).unwrap();
    driver
        .input("lines", Raw, Str)
        .send("", "To be, or not to be!", 0)
        .unwrap();

    let counts = driver.output("counts", Str, Str).pairs().unwrap();
    let expected = [
        ("to", "1"),
        ("be", "1"),
        ("or", "1"),
        ("not", "1"),
        ("to", "2"),
        ("be", "2"),
    ];
    assert_eq!(
        counts,
        expected.map(|(word, count)| (word.to_owned(), count.to_owned()))
    );
}

#[test]
fn a_card_that_pays_too_much_is_an_alert() {
    let mut driver = TestDriver::new(&fraud::topology().unwrap()).unwrap();
    let mut payments = driver.input("payments", Raw, Json::<fraud::Payment>::new());
    for (card, cents, minute) in [
        ("a", 60_000, 0),
        ("b", 60_000, 1),
        ("a", 50_000, 9),
        ("b", 50_000, 30),
    ] {
        payments
            .send(
                "",
                fraud::Payment {
                    card: card.into(),
                    cents,
                },
                minute * MINUTE,
            )
            .unwrap();
    }

    let alerts = driver
        .output("alerts", Str, Json::<fraud::Alert>::new())
        .pairs()
        .unwrap();
    assert_eq!(
        alerts,
        [(
            "a".to_owned(),
            fraud::Alert {
                cents: 110_000,
                from: 0,
                to: 10 * MINUTE
            }
        )]
    );
}

#[test]
fn orders_get_the_name_that_is_known() {
    let mut driver = TestDriver::new(&enrichment::topology().unwrap()).unwrap();
    let order = |customer: &str| enrichment::Order {
        customer: customer.into(),
        cents: 5,
    };
    let customer = enrichment::Customer { name: "Ada".into() };
    driver
        .input("customers", Str, Json::<enrichment::Customer>::new())
        .send("7", customer, 0)
        .unwrap();
    driver
        .input("orders", Raw, Json::<enrichment::Order>::new())
        .send("", order("7"), 1)
        .unwrap();
    driver
        .input("orders", Raw, Json::<enrichment::Order>::new())
        .send("", order("8"), 2)
        .unwrap();

    let orders = driver.output(
        "orders-with-names",
        Str,
        Json::<enrichment::NamedOrder>::new(),
    );
    let names = orders.values().unwrap().into_iter().map(|order| order.name);
    assert_eq!(names.collect::<Vec<_>>(), [Some("Ada".to_owned()), None]);
}

#[test]
fn a_visit_ends_after_half_an_hour_of_silence() {
    let mut driver = TestDriver::new(&sessions::topology().unwrap()).unwrap();
    for (user, minute) in [("ada", 0), ("ada", 20), ("bob", 25), ("ada", 90)] {
        driver
            .input("clicks", Str, Raw)
            .send(user, "", minute * MINUTE)
            .unwrap();
    }

    let visits = driver.output("visits", Str, Str).pairs().unwrap();
    let expected = [
        ("ada", "2 clicks in 20 minutes"),
        ("bob", "1 clicks in 0 minutes"),
    ];
    assert_eq!(
        visits,
        expected.map(|(user, visit)| (user.to_owned(), visit.to_owned()))
    );
}

#[test]
fn the_guide_shows_a_whole_application() {
    let guide = include_str!("../../../../docs/streams/README.md");
    let first = include_str!("../../examples/first.rs");
    assert!(
        guide.contains(first),
        "docs/streams/README.md differs from examples/first.rs"
    );
    assert!(first.lines().count() < 40);
}
