//! Pure: names the topic and the stream after the file.

use ksql_plan::text::quoted_if_needed;
use xxhash_rust::xxh3::xxh3_64;

/// Topics have only ASCII in their names. These Latin and Cyrillic letters have a spelling in it.
const SPELLINGS: &str = "àáâãäåāăąа=a б=b çćč=c ďđðд=d èéêëēėęěеёэє=e ф=f ğгґ=g ìíîïīıиійї=i к=k \
    łľл=l м=m ñńňн=n òóôõöøōőо=o п=p řр=r śšşșс=s ťţțт=t ùúûüūůűу=u в=v ýÿы=y źżžз=z æ=ae œ=oe ß=ss \
    þ=th ж=zh х=kh ц=ts ч=ch шщ=sh ю=yu я=ya ъь=";

/// Returns a name that needs no quotes in either dialect.
pub(crate) fn name_after(stem: &str, sheet: Option<&str>) -> String {
    let text = format!("{stem:.100} {}", sheet.unwrap_or_default()).to_lowercase();
    let mut name = Vec::from_iter(in_ascii(&text).split_whitespace()).join("_");

    let upper = name.to_ascii_uppercase();
    if name.is_empty() {
        name.push_str("file");
    } else if quoted_if_needed(&upper) != upper || query::quote_identifier(&name) != name {
        name.insert_str(0, "file_");
    }
    name
}

/// Returns the words of a text. If letters are lost, a checksum keeps different texts apart.
fn in_ascii(text: &str) -> String {
    let mut words = String::new();
    let mut loses_letters = false;
    for letter in text.chars() {
        if letter.is_ascii_alphanumeric() {
            words.push(letter);
        } else if let Some(spelling) = spelling_of(letter) {
            words.push_str(spelling);
        } else {
            loses_letters |= letter.is_alphanumeric();
            words.push(' ');
        }
    }

    if loses_letters {
        let prefix = if words.trim().is_empty() { "file" } else { "" };
        words += &format!("{prefix} {:08x}", xxh3_64(text.as_bytes()) >> 32);
    }
    words
}

fn spelling_of(letter: char) -> Option<&'static str> {
    // macOS writes an accent as a character of its own.
    if ('\u{300}'..='\u{36f}').contains(&letter) {
        return Some("");
    }
    SPELLINGS.split(' ').find_map(|entry| {
        let (letters, spelling) = entry.split_once('=')?;
        letters.contains(letter).then_some(spelling)
    })
}
