use super::*;

fn paging(mode: Mode) -> Paging {
    Paging {
        mode,
        is_newest_first: false,
        initial: "0".to_owned(),
        data_pointer: "/d".to_owned(),
        id_pointer: String::new(),
    }
}

fn chain() -> Paging {
    paging(Mode::Chain("/0".to_owned()))
}

fn cursor() -> Paging {
    paging(Mode::Cursor("/n".to_owned()))
}

/// Checks the new items of each response, and the offset behind them. `?` stands for a notice, and
/// `!` for a warning.
#[track_caller]
fn check(paging: &Paging, responses: &[&str], expected: &str) -> Position {
    let mut position = paging.start();
    let mut found = Vec::new();
    for response in responses {
        let batch = paging
            .advance(&position, paging.page(response.as_bytes(), None).unwrap())
            .unwrap();
        let items = batch
            .items
            .iter()
            .map(Value::to_string)
            .collect::<String>()
            .replace(' ', "");
        found.push(format!(
            "{items}@{}{}{}",
            batch.end.offset,
            batch.notice.map_or("", |_| "?"),
            batch.warning.map_or("", |_| "!")
        ));
        position = paging.resume(&batch.end.to_offset()).unwrap();
    }

    assert_eq!(found.join(" "), expected);
    position
}

#[test]
fn a_list_with_the_newest_first_is_read_up_to_its_known_records() {
    let paging = Paging {
        is_newest_first: true,
        ..cursor()
    };
    let responses = [
        r#"{"d":[4,3],"n":"a"}"#,
        r#"{"d":[3,2],"n":null}"#,
        r#"{"d":[4,3],"n":"a"}"#,
        r#"{"d":[],"n":null}"#,
        r#"{"d":[7,6],"n":"b"}"#,
        r#"{"d":[5,4],"n":"c"}"#,
        // An edit has moved a known record up.
        r#"{"d":[6,9],"n":"d"}"#,
        r#"{"d":[8,7],"n":"e"}"#,
    ];
    check(&paging, &responses, "43@a 2@0 @0 @0 76@b 5@0 9@d 8@0");

    let pinned = [
        r#"{"d":[0,1],"n":null}"#,
        r#"{"d":[0,1,4,3],"n":"a"}"#,
        r#"{"d":[2],"n":null}"#,
        r#"{"d":[0,1,7,6],"n":"b"}"#,
        r#"{"d":[5,4,3,2],"n":null}"#,
    ];
    check(&paging, &pinned, "01@0 43@a 2@0 76@b 5@0");
}

#[test]
fn each_item_comes_once() {
    check(
        &paging(Mode::Count),
        &[r#"{"d":[7,7]}"#, "", r#"{"d":null}"#, r#"{"d":8}"#],
        "77@2 @2 @2 8@3",
    );
    check(
        &paging(Mode::Snapshot),
        &[r#"{"d":7}"#, "\u{feff}{\"d\":7}"],
        "7@0 7@0",
    );
    check(
        &chain(),
        &[r#"{"d":[[4],[5]]}"#, r#"{"d":[[5],[6]]}"#, r#"{"d":[[6]]}"#],
        "[4][5]@5 [6]@6 @6",
    );
    check(
        &cursor(),
        &[
            r#"{"d":[1],"n":null}"#,
            r#"{"d":[1,1],"n":"b"}"#,
            r#"{"n":"c"}"#,
            r#"{"d":[1]}"#,
        ],
        "1@0 1@b @c? 1@c",
    );
}

#[test]
fn equal_offsets_can_span_pages() {
    check(
        &chain(),
        &[
            r#"{"d":[[4],[5,1],[5,2]]}"#,
            r#"{"d":[[5,3],[5,1],[5,2],[6]]}"#,
            r#"{"d":[[6]]}"#,
        ],
        "[4][5,1][5,2]@4 [5,3][6]@5 @6",
    );
}

#[test]
fn a_changed_record_comes_again_unless_it_has_an_id() {
    let responses = [
        r#"{"d":[[1,0],[2,0]],"n":null}"#,
        r#"{"d":[[1,9],[3,0],[2,0]],"n":null}"#,
    ];
    check(&cursor(), &responses, "[1,0][2,0]@0 [1,9][3,0]@0");
    check(
        &Paging {
            id_pointer: "/0".to_owned(),
            ..cursor()
        },
        &responses,
        "[1,0][2,0]@0 [3,0]@0",
    );
}

#[test]
fn no_stall_is_silent() {
    check(
        &chain(),
        &[r#"{"d":[[5,1],[5,2]]}"#; 2],
        "[5,1][5,2]@5! @5?",
    );
    check(&chain(), &[r#"{"d":[[5]]}"#; 2], "[5]@5 @5?");
    check(&chain(), &[r#"{"d":[[6],[5]]}"#; 2], "[6][5]@5! @5!");
    check(
        &cursor(),
        &[r#"{"other":[1],"n":"b"}"#, r#"{"d":[1],"other":"b"}"#],
        "@0? 1@0?",
    );
    check(&paging(Mode::Count), &[r#"{"d":[1,2]}"#; 2], "12@2 12@4?");
    check(&cursor(), &[r#"{"d":[1],"n":"b"}"#; 3], "1@b 1@b @b?");

    let pages = paging(Mode::PageNumber);
    let [mut first, second] = [br#"{"d":[1]}"#; 2].map(|body| pages.page(body, None).unwrap());
    first.link("1".to_owned(), &second);
    assert_eq!(
        pages.advance(&pages.start(), first).unwrap().notice,
        Some(SAME_PAGE)
    );
}

#[test]
fn counting_follows_a_deletion() {
    let paging = paging(Mode::Count);
    let position = check(&paging, &[r#"{"d":[1,2,3]}"#], "123@3");
    let history = |body: &str| {
        paging
            .history(
                &position,
                position.last.as_ref().unwrap(),
                &paging.page(body.as_bytes(), None).unwrap(),
            )
            .unwrap()
    };
    assert!(matches!(history(r#"{"d":[9,2,3]}"#), History::Intact));
    assert!(matches!(history(r#"{"d":[2,3,4]}"#), History::Shifted(to) if to.offset == "2"));
    assert!(matches!(history(r#"{"d":[0,1,2,3]}"#), History::Changed));
}

#[test]
fn a_header_names_the_next_page() {
    assert_eq!(
        next_link(r#"</a?next>; rel="prev", </b?c=1,2>; rel="last next""#).as_deref(),
        Some("/b?c=1,2")
    );
    assert_eq!(next_link(r#"</a>; title="next"; rel=last"#), None);
}
