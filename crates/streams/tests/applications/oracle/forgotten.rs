//! Results that Java loses: the windows that are to be sent when they close, but which the store
//! forgets with the very record that closes them. This library sends them, so they are compared
//! with the changelog.

use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) struct Forgotten {
    retention: i64,
    /// The largest start of any window.
    latest: i64,
    /// Windows that were not sent yet, as keys of `out`, with their starts and the times of their
    /// last changes.
    waiting: BTreeMap<String, (i64, Value)>,
}

impl Forgotten {
    /// `None` if the topology sends no windows of a fixed size when they close.
    pub(crate) fn new(statements: &[&str]) -> Option<Self> {
        statements
            .iter()
            .find(|statement| statement.contains(" = onClose "))?;
        let fixed = |statement: &&&str| {
            [" = tumbling ", " = hopping ", " = sliding "]
                .iter()
                .any(|windows| statement.contains(windows))
        };

        // `NAME = KIND PARENT SIZE [ADVANCE] GRACE`
        let words: Vec<&str> = statements.iter().find(fixed)?.split(' ').collect();
        let size = words[4].parse::<i64>().ok()?;
        let grace = words.last()?.parse::<i64>().ok()?;

        // A record can be in sliding windows that begin up to their size before and after it.
        let retention = if words[2] == "sliding" {
            2 * size + grace
        } else {
            size + grace
        };
        Some(Self {
            retention,
            latest: 0,
            waiting: BTreeMap::new(),
        })
    }

    /// Takes the results that Java has lost out of what was found. All of them must be there.
    pub(crate) fn take(&mut self, found: &mut Value, expected: &Value) -> Result<(), String> {
        let changes = expected
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(topic, _)| topic.ends_with("-changelog"));
        for change in changes.flat_map(|(_, changes)| changes.as_array().into_iter().flatten()) {
            // The key in hexadecimal digits, the start in 16 of them, and a number in 8.
            let key = change[0].as_str().ok_or("a change without a key")?;
            let window = &key[..key.len() - 8];
            let start = i64::from_str_radix(&window[window.len() - 16..], 16)
                .map_err(|error| error.to_string())?;
            self.latest = self.latest.max(start);
            self.waiting
                .insert(window.to_owned(), (start, change[2].clone()));
        }

        for sent in expected["out"].as_array().into_iter().flatten() {
            self.waiting.remove(sent[0].as_str().unwrap_or_default());
        }
        let first_kept = self.latest - self.retention + 1;
        for (window, (_, time)) in self
            .waiting
            .extract_if(.., |_, (start, _)| *start < first_kept)
        {
            let out = found["out"]
                .as_array_mut()
                .ok_or_else(|| format!("{window} is missing"))?;
            let place = out
                .iter()
                .position(|sent| sent[0] == window.as_str() && sent[2] == time);
            out.remove(place.ok_or_else(|| format!("{window} is missing"))?);
        }

        if found["out"].as_array().is_some_and(Vec::is_empty) {
            found.as_object_mut().map(|topics| topics.remove("out"));
        }
        Ok(())
    }
}
