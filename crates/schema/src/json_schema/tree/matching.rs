//! Pairs the branches of two combinations so that as many as possible have a partner.

use std::collections::VecDeque;

/// Returns the partner of each of `left` items among `right` others. `fits` is asked as rarely as
/// the order allows.
pub(super) fn maximum_matching(
    left: usize,
    right: usize,
    fits: &mut dyn FnMut(usize, usize) -> Option<bool>,
) -> Option<Vec<Option<usize>>> {
    let mut partners = vec![None; left];
    let mut owners = vec![None::<usize>; right];

    // Branches mostly keep their order, so the one after the last partner is tried first.
    let mut next = 0;
    for item in 0..left {
        // A breadth-first search for a path that ends at a free item. `from` has the left item that
        // reached each right one.
        let (mut from, mut queue, mut end) = (Vec::new(), VecDeque::from([item]), None);
        while let (None, Some(current)) = (end, queue.pop_front()) {
            for other in (next..right)
                .chain(0..next)
                .filter(|other| owners[*other].is_none())
            {
                if fits(current, other)? {
                    end = Some((current, other));
                    break;
                }
            }

            if end.is_none() {
                from.resize(right, None);
                for (other, owner) in owners.iter().enumerate() {
                    if let (Some(owner), None) = (owner, from[other])
                        && fits(current, other)?
                    {
                        from[other] = Some(current);
                        queue.push_back(*owner);
                    }
                }
            }
        }

        next = end.map_or(next, |(_, other)| other + 1);
        while let Some((current, other)) = end {
            owners[other] = Some(current);
            end = partners[current]
                .replace(other)
                .and_then(|former| Some((from[former]?, former)));
        }
    }
    Some(partners)
}
