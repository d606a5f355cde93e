//! Pure: which member of a replica set a read preference chooses.

use crate::bson::{Bson, Document};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Primary,
    PrimaryPreferred,
    Secondary,
    SecondaryPreferred,
    Nearest,
}

const MODES: [(&str, Mode); 5] = [
    ("primary", Mode::Primary),
    ("primaryPreferred", Mode::PrimaryPreferred),
    ("secondary", Mode::Secondary),
    ("secondaryPreferred", Mode::SecondaryPreferred),
    ("nearest", Mode::Nearest),
];

#[derive(Clone, Default)]
pub(super) struct ReadPreference {
    pub(super) mode: Mode,
    /// The first that a member has decides.
    tag_sets: Vec<Document>,
    max_staleness_seconds: Option<i32>,
}

impl ReadPreference {
    /// Takes an option of a connection string. Returns `None` for an invalid value.
    pub(super) fn set(&mut self, option: &str, value: &str) -> Option<()> {
        match option {
            "readpreference" => {
                self.mode = MODES
                    .iter()
                    .find(|(name, _)| name.eq_ignore_ascii_case(value))?
                    .1;
            }
            "readpreferencetags" => {
                let mut tags = Document::default();
                for tag in value.split_terminator(',') {
                    let (name, value) = tag.split_once(':')?;
                    tags.set(name.trim(), value.trim().into());
                }
                self.tag_sets.push(tags);
            }
            _ if value == "-1" => self.max_staleness_seconds = None,
            _ => {
                self.max_staleness_seconds =
                    Some(value.parse::<i32>().ok().filter(|seconds| *seconds >= 90)?);
            }
        }
        Some(())
    }

    /// Returns how well a server fits, from 0 for the best, or why it does not.
    pub(super) fn rank(&self, hello: &Document) -> Result<usize, &'static str> {
        match (self.mode, hello.is_true("ismaster")) {
            (_, true) if hello.get("setName").is_none() => Ok(0),
            (Mode::Primary | Mode::PrimaryPreferred, true) => Ok(0),
            (Mode::SecondaryPreferred, true) => Ok(usize::MAX),
            (Mode::Nearest, true) => self.tag_rank(hello),
            (Mode::Primary, false) => Err("is not the primary"),
            _ if !hello.is_true("secondary") || hello.is_true("hidden") => {
                Err("is no visible secondary")
            }
            _ if self.is_stale(hello) => Err("is further behind than maxStalenessSeconds"),
            (mode, _) => Ok(self.tag_rank(hello)? + usize::from(mode == Mode::PrimaryPreferred)),
        }
    }

    /// Returns the form for a router.
    pub(super) fn document(&self) -> Document {
        let mut document = Document::of("mode", MODES[self.mode as usize].0);
        if !self.tag_sets.is_empty() {
            document.set(
                "tags",
                Bson::Array(self.tag_sets.iter().cloned().map(Bson::from).collect()),
            );
        }
        if let Some(seconds) = self.max_staleness_seconds {
            document.set("maxStalenessSeconds", seconds.into());
        }
        document
    }

    fn tag_rank(&self, hello: &Document) -> Result<usize, &'static str> {
        let tags = hello.document("tags");
        let has = |set: &Document| {
            set.0
                .iter()
                .all(|tag| tags.is_some_and(|tags| tags.0.contains(tag)))
        };
        if self.tag_sets.is_empty() {
            Ok(0)
        } else {
            self.tag_sets
                .iter()
                .position(has)
                .ok_or("lacks the readPreferenceTags")
        }
    }

    /// An idle primary writes every ten seconds.
    fn is_stale(&self, hello: &Document) -> bool {
        match (
            hello.get("localTime"),
            hello.find("lastWrite.lastWriteDate"),
            self.max_staleness_seconds,
        ) {
            (Some(Bson::Date(now)), Some(Bson::Date(written)), Some(limit)) => {
                now.saturating_sub(*written) / 1000 > i64::from(limit)
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{bson::read_json, client::Uri};

    #[test]
    fn mode_tags_and_staleness_choose_the_member() {
        let members = [
            "{setName: 'r', ismaster: true}",
            "{secondary: true, tags: {dc: 'a'}, localTime: Date(100000), lastWrite: \
             {lastWriteDate: Date(0)}}",
            "{secondary: true, tags: {dc: 'b', use: 'x'}}",
        ];
        for (options, expected) in [
            ("primaryPreferred", Some(0)),
            ("secondaryPreferred", Some(1)),
            ("secondary&maxStalenessSeconds=90", Some(2)),
            (
                "nearest&readPreferenceTags=dc:b,use:x&readPreferenceTags=",
                Some(2),
            ),
            ("secondaryPreferred&readPreferenceTags=dc:c", Some(0)),
            ("secondary&readPreferenceTags=dc:c", None),
        ] {
            let preference = Uri::parse(&format!("mongodb://h/?readPreference={options}"))
                .unwrap()
                .read_preference;
            let rank = |index: usize| {
                Some((
                    preference
                        .rank(&read_json::document(members[index]).unwrap())
                        .ok()?,
                    index,
                ))
            };
            assert_eq!(
                (0..3).filter_map(rank).min().map(|best| best.1),
                expected,
                "{options}"
            );
        }
    }
}
