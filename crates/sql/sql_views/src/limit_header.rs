//! Pure: the header by which a view with `retention` marks an event that is out of order. This is a
//! stored format.
//!
//! Such a view passes the event on, because only a reader knows whether its result is closed. But the
//! view's watermark reaches that reader at no fixed place among the records. So the record has the
//! limit that its row has met in the first source, and a backfill decides as the live run did.
//!
//! A record without the header is not before any limit.
use streams::Headers;

/// Its value is a decimal number of microseconds since 1970, for the view's watermarked column.
const NAME: &str = "mainstem.watermark";

pub(crate) fn write(headers: &mut Headers, limit_micros: i64) {
    headers.push(NAME, limit_micros.to_string());
}

pub(crate) fn read(headers: &Headers) -> Option<i64> {
    str::from_utf8(headers.last(NAME)?).ok()?.parse().ok()
}
