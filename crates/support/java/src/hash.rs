//! Hash codes of strings, and the order that they give to Java's maps and sets.

/// Returns `String.hashCode`: a sum over UTF-16 code units, in wrapping 32-bit arithmetic.
pub fn hash_code(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    })
}

/// Sorts items into the iteration order of a `HashMap` or `HashSet` of default capacity, to which
/// they were added one by one. The keys must be distinct.
///
/// Java reorders a bucket of more than eight keys. This function does not.
pub fn sort_in_hash_order<T>(items: &mut [T], key: impl Fn(&T) -> &str) {
    // The table doubles when it is more than three quarters full.
    let mut buckets = 16;
    while items.len() * 4 > buckets * 3 {
        buckets *= 2;
    }
    items.sort_by_key(|item| {
        let hash = hash_code(key(item)).cast_unsigned();
        (hash ^ (hash >> 16)) as usize % buckets
    });
}
