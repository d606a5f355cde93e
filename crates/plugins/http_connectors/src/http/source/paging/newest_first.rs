//! Pure: reads a service that lists its newest records first.
//!
//! A pass begins at the first page. It ends at the last page, or where it meets the records with
//! which the pass before it began.

use super::{Batch, NO_CURSOR, NO_DATA, Page, Paging, unseen};
use crate::http::source::position::{MAX_STORED_CHECKSUMS, Position};

/// Ends a head that has all records of its list. Whatever else comes is new, wherever it stands.
const END_OF_LIST: u64 = 0;

impl Paging {
    pub(super) fn advance_newest_first(&self, from: &Position, mut page: Page) -> Batch {
        let is_first_page = from.offset == self.initial;
        let notice = if page.lacks_data {
            Some(NO_DATA)
        } else {
            (is_first_page && page.lacks_cursor).then_some(NO_CURSOR)
        };

        // A position that was stored for the other order knows the first record.
        let mut known_head = from.known_head.clone();
        known_head.extend(from.first);
        let mut next_head = from.next_head.clone();
        if is_first_page {
            next_head = page
                .checksums
                .iter()
                .copied()
                .take(MAX_STORED_CHECKSUMS)
                .collect();
            if page.next.is_none() && (1..MAX_STORED_CHECKSUMS).contains(&next_head.len()) {
                next_head.push(END_OF_LIST);
            }
        }

        let known_from = start_of_known(&page.checksums, &known_head);
        page.items.truncate(known_from.unwrap_or(usize::MAX));
        let repeated = [&known_head[..], &from.seen[..]].concat();
        let items = unseen(page.items, &page.checksums, &repeated);

        let goes_on = known_from.is_none() && !page.lacks_data;
        let next = page.next.filter(|next| goes_on && *next != from.offset);
        let has_more = next.is_some();
        let end = match next {
            // New records push those of this page into the next one.
            Some(offset) => Position {
                offset,
                known_head,
                next_head,
                seen: page.checksums,
                ..Position::default()
            },
            None if next_head.is_empty() => Position {
                known_head,
                ..self.start()
            },
            None => Position {
                known_head: next_head,
                ..self.start()
            },
        };
        Batch {
            items,
            end,
            has_more,
            notice,
            warning: None,
        }
    }
}

/// Returns the index from which on a page and all later ones have only records that were read.
fn start_of_known(checksums: &[u64], known_head: &[u64]) -> Option<usize> {
    if known_head.last() == Some(&END_OF_LIST) {
        return None;
    }
    let last = checksums
        .iter()
        .rposition(|checksum| known_head.contains(checksum))?;

    // Known records before unknown ones may be pinned, or have moved up with an edit. So the pass
    // ends only at two in a row, from the older half of the head.
    let is_old = known_head[known_head.len() / 2..].contains(&checksums[last]);
    let ends_page = last + 1 == checksums.len();
    let follows_known = last > 0 && known_head.contains(&checksums[last - 1]);
    (ends_page || is_old && follows_known || known_head.len() == 1).then_some(last)
}
