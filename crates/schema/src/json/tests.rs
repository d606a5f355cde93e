use super::*;
use crate::data::{Decimal, Value};
use proptest::prelude::*;

const DIALECTS: [&Dialect; 3] = [&Dialect::CONNECT, &Dialect::SQL, &Dialect::STANDARD];

fn accepts(json: &[u8], dialect: &'static Dialect) -> bool {
    let mut reader = Reader::new(json, dialect);
    reader.skip().is_ok() && reader.finish().is_ok()
}

fn written(value: impl Into<Value>) -> [String; 3] {
    let value = value.into();
    DIALECTS.map(|dialect| {
        let mut text = String::new();
        Writer::new(&mut text, dialect).scalar(&value);
        text
    })
}

#[test]
fn all_dialects_accept_valid_json() {
    for json in [
        "null",
        " -1.5e-3 ",
        r#""a\"\u00e9\ud83d\ude00""#,
        "[]",
        r#"[1, {"a" : [true,false]}]"#,
        "-0",
    ] {
        assert_eq!(
            DIALECTS.map(|dialect| accepts(json.as_bytes(), dialect)),
            [true; 3],
            "{json}"
        );
    }
}

#[test]
fn a_plain_member_is_what_its_key_and_token_would_be() {
    fn plain_members(text: &str, dialect: &'static Dialect) -> usize {
        let mut fast = Reader::from_text(text, dialect);
        assert_eq!(fast.token(), Ok(Token::Object));
        let mut slow = fast.clone();
        let mut is_first = true;
        let mut count = 0;
        while let Some((name, token)) = fast.plain_member(&mut is_first) {
            assert_eq!(slow.key(&mut (count == 0)), Ok(Some(name.into())), "{text}");
            assert_eq!(slow.token(), Ok(token), "{text}");
            count += 1;
        }

        assert_eq!(fast.position(), slow.position(), "{text}");
        assert_eq!(is_first, count == 0, "{text}");
        count
    }

    let object = r#"{"é":"größer als ein Wort", "": -10.25e+3,"c":0,"d": ""}"#;
    for dialect in DIALECTS {
        assert_eq!(plain_members(object, dialect), 4);
        for (position, old) in object.char_indices().skip(1) {
            let (before, after) = (&object[..position], &object[position + old.len_utf8()..]);
            plain_members(before, dialect);
            for new in "\"\\,:{}[]\n 01.-+eé".chars() {
                plain_members(&format!("{before}{new}{after}"), dialect);
            }
        }
    }
}

#[test]
fn all_dialects_refuse_invalid_json() {
    let invalid = r#"nul nullx - 1. 1e +1 .5 1.2.3 'a' "a "\x" "\u12g4" "\u+123" "\ [1 [1,] [,1] [1"a"] {a:1} {"a"} {"a":}
        {"a":1,} [} \"#;
    let others: [&[u8]; 4] = [b"", b"\"\xff\"", b"\"\\n\xff\"", &[b'['; 100_000]];
    for json in invalid.split_whitespace().map(str::as_bytes).chain(others) {
        assert_eq!(
            DIALECTS.map(|dialect| accepts(json, dialect)),
            [false; 3],
            "{}",
            json.escape_ascii()
        );
    }
}

#[test]
fn dialects_differ_in_what_they_accept() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    for (json, expected) in [
        ("007", [true, false, false]),
        ("\u{feff}1", [true, false, false]),
        ("\"\n\"", [false, true, false]),
        (r#""\ud83d""#, [true, true, false]),
        (&"1".repeat(1001), [false, true, true]),
        (&nested(200), [true, true, true]),
        (&nested(201), [true, false, true]),
        (&nested(1001), [false, false, false]),
    ] {
        assert_eq!(
            DIALECTS.map(|dialect| accepts(json.as_bytes(), dialect)),
            expected,
            "{json}"
        );
    }
}

#[test]
fn dialects_differ_in_what_they_write() {
    assert_eq!(
        written("\u{1f}😀"),
        [r#""\u001F\uD83D\uDE00""#, r#""\u001F😀""#, r#""\u001f😀""#]
    );
    assert_eq!(written(Decimal::new(12, -2)), ["1.2E+3", "1200", "1.2E+3"]);
    assert_eq!(
        written("\"\\/\n\r\t\u{8}\u{c}é"),
        [r#""\"\\/\n\r\t\b\fé""#; 3]
    );
    assert_eq!(written(f64::NEG_INFINITY), [r#""-Infinity""#; 3]);
    assert_eq!(written(&b"a"[..]), [r#""YQ==""#; 3]);
}

#[test]
fn half_a_surrogate_pair_does_not_swallow_the_next_character() {
    let token = Reader::new(br#""\ud83d\u0041""#, &Dialect::CONNECT).token();
    assert_eq!(token, Ok(Token::String("\u{fffd}A".into())));
}

#[test]
fn errors_have_a_position() {
    let error = |json: &[u8]| {
        Reader::new(json, &Dialect::CONNECT)
            .skip()
            .unwrap_err()
            .to_string()
    };
    assert_eq!(
        error(b"[1 2]"),
        "expected `,` or `]` in the JSON, but found `2` at byte 3"
    );
    assert!(error(b"\0\0\0\0\x01{}").contains("schema in a registry"));
}

proptest! {
    #[test]
    fn strings_survive(text in prop::collection::vec(any::<char>(), 0..20).prop_map(String::from_iter)) {
        let written = written(text.as_str());
        prop_assert_eq!(&written[2], &serde_json::to_string(&text).unwrap());
        for (json, dialect) in written.iter().zip(DIALECTS) {
            prop_assert_eq!(Reader::from_text(json, dialect).token(), Ok(Token::String(text.as_str().into())));
        }
    }

    #[test]
    fn the_standard_dialect_agrees_with_serde_json(
        pieces in prop::collection::vec(prop::sample::select(&[
            "[", "]", "{", "}", ",", ":", " ", "\"", "\"a\"", "\\", "\\u00e9", "0", "1", "-", ".", "e-", "null", "\n",
        ][..]), 0..7)
    ) {
        let json = pieces.concat();
        let expected = serde_json::from_str::<serde_json::Value>(&json).is_ok();
        prop_assert_eq!(accepts(json.as_bytes(), &Dialect::STANDARD), expected);
    }
}
