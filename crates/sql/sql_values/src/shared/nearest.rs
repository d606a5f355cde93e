//! Suggests a name in the place of a misspelled one.

/// The candidate that a misspelled word was most likely meant to be.
///
/// Two words are near if at most a third of the characters differ. Neighbours that changed places
/// count once.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    nearest_of(word, &mut candidates.into_iter())
}

fn nearest_of<'a>(word: &str, candidates: &mut dyn Iterator<Item = &'a str>) -> Option<&'a str> {
    let upper = |text: &str| {
        text.chars()
            .map(|c| c.to_ascii_uppercase())
            .collect::<Vec<_>>()
    };
    let word = upper(word);
    let allowed = word.len().div_ceil(3).min(3);
    if word.len() > 64 {
        return None;
    }

    let near = candidates.filter_map(|candidate| {
        let other = upper(candidate);
        let differs = other.len().abs_diff(word.len()) <= allowed && other != word;
        let distance = if differs {
            distance(&word, &other)
        } else {
            usize::MAX
        };
        (distance <= allowed && distance < word.len()).then_some((distance, candidate))
    });
    near.min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

fn distance(left: &[char], right: &[char]) -> usize {
    let mut before = vec![0; right.len() + 1];
    let mut previous: Vec<usize> = (0..=right.len()).collect();
    for i in 1..=left.len() {
        let mut current = vec![i; right.len() + 1];
        for j in 1..=right.len() {
            let changed = previous[j - 1] + usize::from(left[i - 1] != right[j - 1]);
            current[j] = changed.min(previous[j] + 1).min(current[j - 1] + 1);
            if i > 1 && j > 1 && left[i - 1] == right[j - 2] && left[i - 2] == right[j - 1] {
                current[j] = current[j].min(before[j - 2] + 1);
            }
        }
        before = std::mem::replace(&mut previous, current);
    }
    previous[right.len()]
}
