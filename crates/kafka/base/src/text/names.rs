//! The names of character sets, with the meanings that they have in Java.
//!
//! `encoding_rs` knows the labels of the Encoding Standard, which browsers use. Some of those mean
//! something else in Java, and Java, PostgreSQL and Python have more spellings.

use super::{Charset, Form};
use encoding_rs::Encoding;
use std::str::FromStr;

/// A name that no supported character set has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a supported character set; use a name such as UTF-8, UTF-16LE, windows-1252, \
     ISO-8859-2, Shift_JIS or GBK, or convert the file with `iconv -f {0} -t UTF-8`"
)]
pub struct UnknownCharset(String);

impl FromStr for Charset {
    type Err = UnknownCharset;

    fn from_str(name: &str) -> Result<Self, UnknownCharset> {
        let form = form_of(name.trim());
        form.map(Self::of)
            .ok_or_else(|| UnknownCharset(format!("{name:.40}")))
    }
}

fn form_of(name: &str) -> Option<Form> {
    let short = name
        .to_ascii_lowercase()
        .trim_start_matches("x-")
        .replace(['-', '_'], "");
    let code_page: Option<u16> = ["cp", "ibm", "ms", "win", "windows"]
        .iter()
        .find_map(|prefix| short.strip_prefix(prefix)?.parse().ok());

    let label = match (short.as_str(), code_page) {
        // ASCII is a part of UTF-8.
        ("usascii" | "ascii" | "ansix3.41968", _) => "utf-8",
        ("iso88591" | "iso88591:1987" | "isoir100" | "latin1" | "l1" | "csisolatin1", _)
        | (_, Some(819)) => return Some(Form::Latin1),
        ("shiftjis" | "sjis", _) => return Some(Form::Jis(encoding_rs::SHIFT_JIS)),
        ("eucjp", _) => return Some(Form::Jis(encoding_rs::EUC_JP)),
        ("iso2022jp", _) => return Some(Form::Jis(encoding_rs::ISO_2022_JP)),
        // Without a mark, the high byte comes first. The Encoding Standard has the low one first.
        ("utf16" | "utf16be" | "unicode" | "ucs2" | "iso10646ucs2", _) => "utf-16be",
        ("utf16le", _) => "utf-16le",
        // Python's name for UTF-8 with a mark.
        ("utf8sig", _) => "utf-8",
        ("macroman", _) => "macintosh",
        ("maccyrillic", _) => "x-mac-cyrillic",
        ("euckr", _) | (_, Some(949)) => "euc-kr",
        ("euccn", _) | (_, Some(936)) => "gbk",
        ("tis620", _) | (_, Some(874)) => "windows-874",
        (_, Some(932)) => "windows-31j",
        (_, Some(950)) => "big5",
        (_, Some(number @ 1250..=1258)) => &format!("windows-{number}"),
        _ => &name.replace('_', "-"),
    };

    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(label).or_else(|| find(&short)).map(Form::Standard)
}
