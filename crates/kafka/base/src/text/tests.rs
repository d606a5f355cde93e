use super::*;

fn named(name: &str) -> Charset {
    name.parse::<Charset>().unwrap().with_setting("encoding")
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

/// Decodes the bytes as a whole, and byte by byte.
#[track_caller]
fn check(name: &str, bytes: &[u8], expected: &str) {
    assert_eq!(named(name).decode(bytes).unwrap(), expected);

    let (charset, mark_length) = named(name).for_input(bytes).unwrap();
    let mut decoder = charset.decoder();
    let mut text = Vec::new();
    for byte in &bytes[mark_length..] {
        decoder.decode(&[*byte], &mut text);
    }
    assert!(decoder.finish());
    assert_eq!(text, expected.as_bytes());
}

#[track_caller]
fn check_error(charset: Charset, bytes: &[u8], expected: &str) {
    let error = charset.decode(bytes).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn names_mean_what_they_mean_in_java() {
    check("windows-1251", b"\xcf\xf0\xe8\xe2\xe5\xf2", "Привет");
    check("Cp1250", b"\xa3\xf3d\x9f", "Łódź");
    check("WIN1250", b"\xa3\xf3d\x9f", "Łódź");
    check("utf-8-sig", b"\xef\xbb\xbfa", "a");
    check("windows-1252", b"\x80\xe9", "€é");
    check("ISO-8859-1", b"\x80\xe9", "\u{80}é");
    check("ISO8859_15", b"\xa4", "€");
    check("IBM866", b"\x8f", "П");
    check("UTF-16", b"\0a\x04\x1f", "aП");
    check("UTF-16LE", b"a\0\n\0", "a\n");
    check("Shift_JIS", b"\x83\x5c\x81\x60", "ソ\u{301c}");
    check("MS932", b"\x81\x60", "\u{ff5e}");
    check_error(named("US-ASCII"), b"\xe9", "line 1: the text is not");
}

#[test]
fn a_mark_wins_over_the_setting() {
    let text = "\u{feff}Łódź\r\n😀";
    for name in ["UTF-8", "UTF-16", "windows-1251"] {
        check(name, text.as_bytes(), &text[3..]);
        check(name, &utf16(text, u16::to_le_bytes), &text[3..]);
        check(name, &utf16(text, u16::to_be_bytes), &text[3..]);
    }
}

#[test]
fn an_error_has_the_line_and_the_next_step() {
    let russian = b"a\r\nb\n\xcf\xf0\xe8\n";
    let step = "line 3: the text is not UTF-8; set `encoding` to the file's character set";
    check_error(named("UTF-8"), russian, step);

    let step = "line 3: the text is not UTF-8; save the file as UTF-8";
    check_error(Charset::UTF_8, russian, step);

    let cut_off = b"\xff\xfea\0\n\0b";
    let step = "line 2: the text is not UTF-16LE; save the file as UTF-8";
    check_error(named("UTF-8"), cut_off, step);
}

#[test]
fn utf16_without_a_mark_needs_the_setting() {
    for text in ["a=1", "Привет\r\nмир\r\n"] {
        let little = utf16(text, u16::to_le_bytes);
        let big = utf16(text, u16::to_be_bytes);

        check("UTF-16LE", &little, text);
        check_error(named("UTF-8"), &little, "set `encoding` to UTF-16LE");
        check_error(named("UTF-16"), &little, "set `encoding` to UTF-16LE");
        check_error(named("KOI8-R"), &big, "set `encoding` to UTF-16BE");
        check_error(Charset::UTF_8, &big, "save the file as UTF-8");
    }
}

#[test]
fn other_zero_bytes_are_text() {
    for text in [
        "\0\0\0\0\0\0\0\0a\n",
        "ab\n\0\0\0\0\0",
        "id\0name\n1\0Ada\n",
    ] {
        check("UTF-8", text.as_bytes(), text);
    }
}

#[test]
fn other_character_sets_are_left_to_iconv() {
    for (bytes, name) in [
        (&b"\xff\xfe\0\0a\0\0\0"[..], "UTF-32"),
        (b"\0\0\xfe\xff\0\0\0a", "UTF-32"),
        (b"a\0\0\0b\0\0\0", "UTF-32LE"),
        (b"\0\0\0a\0\0\0b", "UTF-32BE"),
    ] {
        check_error(Charset::UTF_8, bytes, &format!("`iconv -f {name} -t"));
    }

    for name in ["UTF-32", "IBM037", "Cp850", "ISO-2022-KR"] {
        let error = name.parse::<Charset>().unwrap_err().to_string();
        assert!(error.contains(&format!("`iconv -f {name} -t")), "{error}");
    }
}

#[test]
fn a_stream_goes_on_after_malformed_bytes() {
    let mut decoder = named("Shift_JIS").decoder();
    let mut text = Vec::new();
    decoder.decode(b"a\xfdb\x83", &mut text);

    assert_eq!(text, [b'a', MALFORMED, b'b']);
    assert!(!decoder.finish());
}
