//! Many transactional ids: listing, expiry and memory.
use super::player::*;
use crate::{Filter, table::Entry};
use base::ProducerId;
use std::sync::Arc;
use wire::Text;

const COUNT: usize = 5000;

/// Ids `0` to `4999`, of which every thousandth has a transaction open.
fn crowded() -> Player {
    let mut player = Player::new();
    for number in 0..COUNT {
        let id = Text::from(number.to_string());
        player.begin_for(&id, init(None));
        if number % 1000 == 0 {
            player.begin_for(
                &id,
                Action::Add(producer(number as i64 + 1, 0), partitions(&[0]), V2),
            );
            player.pass(10);
        }
    }
    player
}

/// Returns the ids that match, and the number of pages.
fn list(player: &mut Player, filter: Filter) -> (Vec<Text>, usize) {
    let filter = Arc::new(filter);
    let mut after = None;
    let mut ids = Vec::new();
    let mut pages = 0;
    while pages == 0 || after.is_some() {
        let Ok(Reply::Listed(page)) = player.ask(Request::List {
            filter: filter.clone(),
            after,
        }) else {
            panic!("a page");
        };
        ids.extend(page.listings.into_iter().map(|listing| listing.id));
        (after, pages) = (page.next, pages + 1);
    }
    (ids, pages)
}

#[test]
fn ids_are_listed_in_pages() {
    let player = &mut crowded();
    let (all, pages) = list(player, Filter::default());
    assert_eq!((all.len(), pages), (COUNT, 3));
    let open = || Filter {
        states: Some(vec![State::Ongoing]),
        ..Filter::default()
    };
    assert_eq!(
        list(player, open()).0,
        ["0", "1000", "2000", "3000", "4000"]
    );
    assert_eq!(
        list(
            player,
            Filter {
                min_duration_ms: Some(30),
                ..open()
            }
        )
        .0,
        ["0", "1000"]
    );
    assert_eq!(
        list(
            player,
            Filter {
                producer_ids: [ProducerId(8)].into(),
                ..Filter::default()
            }
        )
        .0,
        ["7"]
    );
    assert!(
        list(
            player,
            Filter {
                states: Some(Vec::new()),
                ..Filter::default()
            }
        )
        .0
        .is_empty()
    );
}

#[test]
fn ids_expire_in_pages() {
    let player = &mut crowded();
    player.pass(8 * 24 * 3_600_000);
    assert!(player.driver.core().counts().ids > COUNT / 2);
    player.pass(1);
    player.pass(1);
    let counts = player.driver.core().counts();
    assert_eq!((counts.ids, counts.open, counts.ending), (5, 0, 5));
}

/// With its key and its place in the tree, a million idle ids take about 250 MB.
#[test]
fn an_idle_id_is_small() {
    assert!(size_of::<Entry>() <= 128, "{}", size_of::<Entry>());
}
