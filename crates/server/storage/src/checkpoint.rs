//! Kafka's checkpoint files: a version, a count, and one entry per line.
//!
//! Three of them lie in each log directory and say for each partition up to where its log is safe
//! on the disk (`recovery-point-offset-checkpoint`), its high watermark
//! (`replication-offset-checkpoint`), and where it starts (`log-start-offset-checkpoint`); one lies
//! in each partition's folder.
use crate::TopicPartition;
use base::{CollectOrdered, Offset};
use std::{collections::BTreeMap, fmt::Display, str::FromStr};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    #[error("version `{0}` is not 0")]
    Version(String),
    #[error("`{0}` is no number of lines")]
    Count(String),
    #[error("{expected} entries were announced, {actual} are there")]
    WrongCount { expected: usize, actual: usize },
    #[error("line `{0}`")]
    Line(String),
    #[error("`{0}` is no number")]
    Number(String),
}

pub(crate) fn encode(lines: impl ExactSizeIterator<Item = impl Display>) -> String {
    use std::fmt::Write as _;
    let mut text = format!("0\n{}\n", lines.len());
    for line in lines {
        writeln!(text, "{line}").expect("a string takes everything");
    }
    text
}

/// Something in a checkpoint that makes no sense, and the byte where it begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) position: usize,
    pub(crate) why: Malformed,
}

/// What `read` makes of the words of each line, as far as it can, and the first damage.
///
/// An empty file has no entries: it was created and never written.
pub(crate) fn salvage<T, const WORDS: usize>(
    text: &str,
    read: impl Fn([&str; WORDS]) -> Result<T, Malformed>,
) -> (Vec<T>, Option<Damage>) {
    let mut entries = Vec::new();
    let mut damage = None;
    let mut position = 0;
    let mut announced = None;
    let mut count_at = 0;
    let mut lines = 0;

    for (i, line) in text.split_inclusive('\n').enumerate() {
        let content = line.trim_end_matches(['\n', '\r']);
        let result = match i {
            0 if content == "0" => Ok(()),
            0 => Err(Malformed::Version(content.to_owned())),
            1 => {
                (announced, count_at) = (content.parse::<usize>().ok(), position);
                announced
                    .map(drop)
                    .ok_or_else(|| Malformed::Count(content.to_owned()))
            }
            _ => {
                lines += 1;
                words(content)
                    .and_then(&read)
                    .map(|entry| entries.push(entry))
            }
        };

        if let Err(why) = result {
            damage = damage.or(Some(Damage { position, why }));
        }
        position += line.len();
    }

    if let Some(expected) = announced.filter(|expected| *expected != lines) {
        let why = Malformed::WrongCount {
            expected,
            actual: lines,
        };
        damage = damage.or(Some(Damage {
            position: count_at,
            why,
        }));
    }
    (entries, damage)
}

fn words<const WORDS: usize>(line: &str) -> Result<[&str; WORDS], Malformed> {
    let mut words = line.split_ascii_whitespace();
    let entry = [(); WORDS].map(|()| words.next().unwrap_or_default());
    if entry.last().is_some_and(|word| word.is_empty()) || words.next().is_some() {
        return Err(Malformed::Line(line.to_owned()));
    }
    Ok(entry)
}

pub(crate) fn number<N: FromStr>(word: &str) -> Result<N, Malformed> {
    word.parse().map_err(|_| Malformed::Number(word.to_owned()))
}

pub(crate) type Offsets = BTreeMap<TopicPartition, Offset>;

pub(crate) fn encode_offsets(offsets: &Offsets) -> String {
    encode(
        offsets
            .iter()
            .map(|(name, offset)| format!("{} {} {offset}", name.topic, name.partition)),
    )
}

/// Every line that can be read, and the first damage.
pub(crate) fn decode_offsets(text: &str) -> (Offsets, Option<Damage>) {
    let (entries, damage) = salvage(text, |[topic, partition, offset]| {
        Ok((
            TopicPartition::new(topic, number(partition)?),
            Offset(number(offset)?),
        ))
    });
    (entries.into_iter().collect_map(), damage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_kafkas() {
        let offsets = Offsets::from([
            (TopicPartition::new("orders", 0), Offset(12)),
            (TopicPartition::new("a.b-c_d", 11), Offset(0)),
        ]);
        let text = encode_offsets(&offsets);
        assert_eq!(text, "0\n2\na.b-c_d 11 0\norders 0 12\n");
        assert_eq!(decode_offsets(&text), (offsets, None));
        assert_eq!(encode_offsets(&Offsets::new()), "0\n0\n");
    }

    #[test]
    fn keeps_what_can_be_read_and_says_where_it_cannot() {
        for (text, left, expected) in [
            ("", 0, None),
            ("0\n", 0, None),
            ("0\r\n1\r\na 0 1\r\n", 1, None),
            (
                "1\n1\na 0 1\n",
                1,
                Some((0, Malformed::Version("1".into()))),
            ),
            ("0\nx\na 0 1\n", 1, Some((2, Malformed::Count("x".into())))),
            (
                "0\n2\na 0 1\n",
                1,
                Some((
                    2,
                    Malformed::WrongCount {
                        expected: 2,
                        actual: 1,
                    },
                )),
            ),
            (
                "0\n2\na 0\nb 0 1\n",
                1,
                Some((4, Malformed::Line("a 0".into()))),
            ),
            (
                "0\n2\nb 0 1\na 0 1 2\n",
                1,
                Some((10, Malformed::Line("a 0 1 2".into()))),
            ),
            ("0\n1\na x 1\n", 0, Some((4, Malformed::Number("x".into())))),
            (
                "\0\0\0\0",
                0,
                Some((0, Malformed::Version("\0\0\0\0".into()))),
            ),
        ] {
            let (offsets, damage) = decode_offsets(text);
            assert_eq!(offsets.len(), left, "{text:?}");
            assert_eq!(
                damage.map(|damage| (damage.position, damage.why)),
                expected,
                "{text:?}"
            );
        }
    }
}
