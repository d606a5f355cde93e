//! Texts that match a regular expression.
use rand::{RngExt, rngs::StdRng};
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind};
use std::ops::Range;

/// How many texts are generated to find one of the wanted length.
const ATTEMPTS: usize = 20;
/// Maximum number of parts that one text is made of.
const MAX_STEPS: usize = 1 << 20;

pub(super) struct Pattern {
    root: Part,
    has_one_length: bool,
}

enum Part {
    Literal(String),
    /// One character of these ranges, and how many they have.
    Class(Vec<Range<u32>>, u32),
    Repetition {
        part: Box<Part>,
        min: usize,
        max: Option<usize>,
    },
    Sequence(Vec<Part>),
    Choice(Vec<Part>),
}

impl Pattern {
    pub(super) fn new(regex: &str) -> Result<Self, String> {
        let hir = regex_syntax::parse(regex).map_err(|error| {
            format!(
                "`regex` is invalid: {}",
                error
                    .to_string()
                    .lines()
                    .last()
                    .unwrap_or_default()
                    .trim_start_matches("error: ")
            )
        })?;

        let min = hir.properties().minimum_len();
        let max = hir.properties().maximum_len();
        if min.is_none_or(|min| min > MAX_STEPS / 4) {
            return Err("`regex` matches no text, or only very long ones".to_owned());
        }

        Ok(Self {
            root: Part::of(&hir),
            has_one_length: min == max,
        })
    }

    /// Returns a matching text, with a length as near to the wanted one as can be found.
    pub(super) fn generate(&self, length: &Range<usize>, random: &mut StdRng) -> String {
        let distance = |text: &String| {
            let count = text.chars().count();
            length.start.saturating_sub(count) + (count + 1).saturating_sub(length.end)
        };
        let mut attempt = || {
            let mut text = String::new();
            self.root.generate(length.end, random, &mut text, &mut 0);
            text
        };
        let mut best = attempt();

        for _ in 1..ATTEMPTS {
            if self.has_one_length || distance(&best) == 0 {
                break;
            }
            best = std::cmp::min_by_key(best, attempt(), distance);
        }
        best
    }
}

impl Part {
    fn of(hir: &Hir) -> Self {
        match hir.kind() {
            HirKind::Empty | HirKind::Look(_) => Self::Sequence(Vec::new()),
            HirKind::Literal(literal) => {
                Self::Literal(String::from_utf8_lossy(&literal.0).into_owned())
            }
            HirKind::Class(Class::Unicode(class)) => Self::class(class),
            HirKind::Class(Class::Bytes(class)) => {
                Self::class(&class.to_unicode_class().unwrap_or_else(ClassUnicode::empty))
            }
            HirKind::Repetition(it) => Self::Repetition {
                part: Self::of(&it.sub).into(),
                min: it.min as usize,
                max: it.max.map(|max| max as usize),
            },
            HirKind::Capture(group) => Self::of(&group.sub),
            HirKind::Concat(parts) => Self::Sequence(parts.iter().map(Self::of).collect()),
            HirKind::Alternation(parts) => Self::Choice(parts.iter().map(Self::of).collect()),
        }
    }

    /// A large class, such as `.` or `\d` with all digits of Unicode, stands for its characters in
    /// ASCII.
    fn class(class: &ClassUnicode) -> Self {
        const MAX_LISTED: usize = 200;
        let mut ascii = ClassUnicode::new([ClassUnicodeRange::new(' ', '~')]);
        ascii.intersect(class);
        let is_large = class.iter().map(ClassUnicodeRange::len).sum::<usize>() > MAX_LISTED;
        let class = if is_large && !ascii.ranges().is_empty() {
            &ascii
        } else {
            class
        };
        let ranges: Vec<Range<u32>> = class
            .iter()
            .map(|it| u32::from(it.start())..u32::from(it.end()) + 1)
            .collect();
        match ranges.iter().map(|range| range.end - range.start).sum() {
            0 => Self::Sequence(Vec::new()),
            count => Self::Class(ranges, count),
        }
    }

    /// `limit` is how often a part without a maximum may be repeated.
    fn generate(&self, limit: usize, random: &mut StdRng, text: &mut String, steps: &mut usize) {
        *steps += 1;
        match self {
            Self::Literal(literal) => text.push_str(literal),
            Self::Class(ranges, count) => {
                let index = random.random_range(0..*count) as usize;
                text.extend(
                    ranges
                        .iter()
                        .cloned()
                        .flatten()
                        .nth(index)
                        .and_then(char::from_u32),
                );
            }
            Self::Repetition { part, min, max } => {
                for done in 0..random.random_range(*min..=max.unwrap_or(min + limit)) {
                    if *steps + text.len()
                        > if done < *min {
                            4 * MAX_STEPS
                        } else {
                            MAX_STEPS
                        }
                    {
                        break;
                    }
                    part.generate(limit, random, text, steps);
                }
            }
            Self::Sequence(parts) => parts
                .iter()
                .for_each(|part| part.generate(limit, random, text, steps)),
            Self::Choice(parts) => {
                parts[random.random_range(0..parts.len())].generate(limit, random, text, steps);
            }
        }
    }
}
