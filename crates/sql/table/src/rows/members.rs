//! Pure: splits a JSON object into its members, and copies only the names that have escapes.
use crate::Loss;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// Most rows then need one allocation.
const USUAL_WIDTH: usize = 24;

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

pub(crate) struct Members<'a>(Vec<(Name<'a>, &'a RawValue)>);

impl<'a> Members<'a> {
    pub(crate) fn read(json: &'a [u8]) -> Result<Self, Loss> {
        let text = str::from_utf8(json).map_err(|_| Loss::Unreadable)?;
        serde_json::from_str(text).map_err(|_| Loss::Unreadable)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| &*name.0)
    }

    /// Returns the JSON of each value, in their order.
    pub(crate) fn values(self) -> impl Iterator<Item = &'a str> {
        self.0.into_iter().map(|(_, value)| value.get())
    }

    /// Searches from the position at which the member is expected.
    pub(super) fn get(&self, name: &str, position: usize) -> Result<&'a RawValue, Loss> {
        let (before, after) = self.0.split_at(position.min(self.0.len()));
        let found = after.iter().chain(before).find(|(own, _)| own.0 == name);
        found.map(|(_, value)| *value).ok_or(Loss::Unreadable)
    }
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::with_capacity(USUAL_WIDTH)))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
