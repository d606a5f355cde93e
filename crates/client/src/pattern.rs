//! Patterns of topic names, as in Kafka's Java clients. They must match the whole name, and can use
//! look-around and back references.
use crate::Error;
use java::regex::AnchoredPattern;

/// A pattern for topic names.
#[derive(Clone, Debug)]
pub struct TopicPattern(AnchoredPattern);

impl TopicPattern {
    /// Compiles a pattern. Fails if its syntax is wrong.
    pub fn new(text: &str) -> Result<Self, Error> {
        AnchoredPattern::new(text)
            .map(Self)
            .map_err(|error| unusable(text, &error))
    }

    /// Whether the whole name matches. Fails if that takes too much backtracking, where Java would
    /// continue.
    pub fn is_match(&self, topic: &str) -> Result<bool, Error> {
        self.0
            .matches(topic)
            .map_err(|error| unusable(self.0.as_str(), &error))
    }
}

fn unusable(text: &str, error: &java::Error) -> Error {
    Error::Pattern {
        pattern: text.to_owned(),
        reason: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_as_in_java() {
        for (pattern, yes, no) in [
            ("a.*", &["a", "abc"][..], &["ba", ""][..]),
            ("a|b", &["a", "b"], &["ab"]),
            ("(?!__).*", &["orders", "_orders"], &["__consumer_offsets"]),
            (".*(?<!-dlq)", &["orders"], &["orders-dlq"]),
            (r"(.)-\1", &["a-a"], &["a-b"]),
            ("a++b", &["aab"], &["aa"]),
            ("(?i)orders", &["Orders"], &["Order"]),
        ] {
            let pattern = TopicPattern::new(pattern).unwrap();
            assert!(
                yes.iter().all(|name| pattern.is_match(name).unwrap()),
                "{pattern:?}"
            );
            assert!(
                !no.iter().any(|name| pattern.is_match(name).unwrap()),
                "{pattern:?}"
            );
        }
    }

    #[test]
    fn what_is_no_pattern_or_takes_too_long_is_an_error() {
        assert!(
            matches!(TopicPattern::new("a("), Err(Error::Pattern { pattern, .. }) if pattern == "a(")
        );
        let endless = TopicPattern::new("(a|b|ab)*(?=c)").unwrap();
        assert!(matches!(
            endless.is_match(&"ab".repeat(100)),
            Err(Error::Pattern { .. })
        ));
    }
}
