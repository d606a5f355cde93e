//! Pure: the headers in which frameworks say where a failed record came from, and why it failed.
//!
//! Masks, replays and the console all take them from the one list [`FRAMEWORKS`]. A record in a
//! retry topic has the same headers as a dead letter, and counts as one here.
use super::Obstacle;

/// The name and the value of a header.
pub(super) type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The names of the headers of one framework. In a list of names, the first that a record has
/// counts.
#[derive(Debug)]
struct Framework {
    kind: Kind,
    topic: &'static str,
    partition: Option<&'static str>,
    offset: Option<&'static str>,
    /// The class of the exception.
    exception: &'static [&'static str],
    message: &'static [&'static str],
    stack_trace: &'static [&'static str],
    /// Further headers that can quote the record.
    quoting: &'static [&'static str],
    /// The prefixes of all headers that the framework adds.
    context: &'static [&'static str],
}

/// The frameworks that need rules of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Connect, Streams and SQL.
    Platform,
    ShareGroup,
    SmallRye,
    Other,
}

/// The prefixes of the headers of Connect, of Streams and SQL, and of source connectors. Kafka
/// Connect does not have the last.
pub(super) const PLATFORM_CONTEXT: &[&str] =
    &["__connect.errors.", "__streams.errors.", "mainstem.errors."];
/// Marks a record that was too large for the dead letter queue.
const TRUNCATED: &str = "mainstem.errors.left.out";

/// With `retry_topic-attempts`, a replayed record would have no attempts left.
const SPRING_CONTEXT: &[&str] = &[
    "kafka_dlt-",
    "kafka_original-",
    "kafka_exception-",
    "kafka_key-exception-",
    "retry_topic-",
    "springDeserializerException",
];
/// These hold a serialized exception with the bytes of the record.
const SPRING_QUOTING: &[&str] = &[
    "springDeserializerExceptionKey",
    "springDeserializerExceptionValue",
];

const SMALLRYE_CONTEXT: &[&str] = &["dead-letter-", "delayed-retry-", "deserialization-failure-"];
const SMALLRYE_QUOTING: &[&str] = &[
    "dead-letter-cause",
    "delayed-retry-cause",
    "deserialization-failure-reason",
    "deserialization-failure-cause",
    "deserialization-failure-data",
    "deserialization-failure-key-data",
    "deserialization-failure-value-data",
];

const FRAMEWORKS: &[Framework] = &[
    // Kafka Connect (KIP-298).
    Framework {
        kind: Kind::Platform,
        topic: "__connect.errors.topic",
        partition: Some("__connect.errors.partition"),
        offset: Some("__connect.errors.offset"),
        exception: &["__connect.errors.exception.class.name"],
        message: &["__connect.errors.exception.message"],
        stack_trace: &["__connect.errors.exception.stacktrace"],
        quoting: &["mainstem.errors.source.offset"],
        context: PLATFORM_CONTEXT,
    },
    // Kafka Streams (KIP-1034), and our Streams, SQL and client.
    Framework {
        kind: Kind::Platform,
        topic: "__streams.errors.topic",
        partition: Some("__streams.errors.partition"),
        offset: Some("__streams.errors.offset"),
        exception: &["__streams.errors.exception"],
        message: &["__streams.errors.message"],
        stack_trace: &["__streams.errors.stacktrace"],
        quoting: &[],
        context: PLATFORM_CONTEXT,
    },
    // Share groups (KIP-1191).
    Framework {
        kind: Kind::ShareGroup,
        topic: "__dlq.errors.topic",
        partition: Some("__dlq.errors.partition"),
        offset: Some("__dlq.errors.offset"),
        exception: &[],
        message: &["__dlq.errors.message"],
        stack_trace: &[],
        quoting: &[],
        context: &["__dlq.errors."],
    },
    // Spring Kafka's `DeadLetterPublishingRecoverer`. NestJS declares the same names. The class of
    // the exception itself is nearly always Spring's wrapper, so its cause comes first.
    Framework {
        kind: Kind::Other,
        topic: "kafka_dlt-original-topic",
        partition: Some("kafka_dlt-original-partition"),
        offset: Some("kafka_dlt-original-offset"),
        exception: &[
            "kafka_dlt-exception-cause-fqcn",
            "kafka_dlt-exception-fqcn",
            "kafka_dlt-key-exception-fqcn",
        ],
        message: &[
            "kafka_dlt-exception-message",
            "kafka_dlt-key-exception-message",
        ],
        stack_trace: &[
            "kafka_dlt-exception-stacktrace",
            "kafka_dlt-key-exception-stacktrace",
        ],
        quoting: SPRING_QUOTING,
        context: SPRING_CONTEXT,
    },
    // Spring Kafka's `@RetryableTopic`, in its retry topics and its dead letter topic.
    Framework {
        kind: Kind::Other,
        topic: "kafka_original-topic",
        partition: Some("kafka_original-partition"),
        offset: Some("kafka_original-offset"),
        exception: &[
            "kafka_exception-cause-fqcn",
            "kafka_exception-fqcn",
            "kafka_key-exception-fqcn",
        ],
        message: &["kafka_exception-message", "kafka_key-exception-message"],
        stack_trace: &[
            "kafka_exception-stacktrace",
            "kafka_key-exception-stacktrace",
        ],
        quoting: SPRING_QUOTING,
        context: SPRING_CONTEXT,
    },
    // Spring Cloud Stream. Many applications write these names themselves.
    Framework {
        kind: Kind::Other,
        topic: "x-original-topic",
        partition: Some("x-original-partition"),
        offset: Some("x-original-offset"),
        exception: &["x-exception-fqcn"],
        message: &["x-exception-message"],
        stack_trace: &["x-exception-stacktrace"],
        quoting: &[],
        context: &[
            "x-original-topic",
            "x-original-partition",
            "x-original-offset",
            "x-original-timestamp",
            "x-exception-fqcn",
            "x-exception-message",
            "x-exception-stacktrace",
        ],
    },
    // Quarkus and SmallRye, with the strategy `dead-letter-queue`.
    Framework {
        kind: Kind::SmallRye,
        topic: "dead-letter-topic",
        partition: Some("dead-letter-partition"),
        offset: Some("dead-letter-offset"),
        exception: &["dead-letter-exception-class-name"],
        message: &["dead-letter-reason"],
        stack_trace: &[],
        quoting: SMALLRYE_QUOTING,
        context: SMALLRYE_CONTEXT,
    },
    // The same with `delayed-retry-topic`. Each attempt puts its headers before the older ones, so
    // the last ones name the first topic.
    Framework {
        kind: Kind::SmallRye,
        topic: "delayed-retry-topic",
        partition: Some("delayed-retry-partition"),
        offset: Some("delayed-retry-offset"),
        exception: &["delayed-retry-exception-class-name"],
        message: &["delayed-retry-reason"],
        stack_trace: &[],
        quoting: SMALLRYE_QUOTING,
        context: SMALLRYE_CONTEXT,
    },
    // Watermill's poison queue.
    Framework {
        kind: Kind::Other,
        topic: "topic_poisoned",
        partition: None,
        offset: None,
        exception: &[],
        message: &["reason_poisoned"],
        stack_trace: &[],
        quoting: &[],
        context: &[
            "topic_poisoned",
            "reason_poisoned",
            "handler_poisoned",
            "subscriber_poisoned",
        ],
    },
];

/// Headers that name the topic of a copy, which need not have failed and may have another key. So
/// masks follow them, and replays do not.
const COPIED_FROM: &[&str] = &[
    // Karafka, in newer and in older versions.
    "source_topic",
    "original_topic",
    // Silverback.
    "x-source-topic",
    // SmallRye, if the application passes on a record that it could not read.
    "deserialization-failure-topic",
];

/// Any other header with one of these words in its name can quote the record.
const QUOTING_WORDS: &[&str] = &[
    "error",
    "exception",
    "fail",
    "reason",
    "cause",
    "stack",
    "backtrace",
    "traceback",
    "payload",
    "source_key",
    "original_key",
    "message-key",
];

/// Whether the value of this header is a topic that the record was in before.
pub fn names_origin(header: &[u8]) -> bool {
    let topics = FRAMEWORKS.iter().map(|framework| &framework.topic);
    topics
        .chain(COPIED_FROM)
        .any(|name| name.as_bytes() == header)
}

/// Whether this header of a dead letter can have parts of its key or value.
pub fn may_quote_record(header: &[u8]) -> bool {
    let mut is_known = false;
    for framework in FRAMEWORKS {
        let lists = [framework.message, framework.stack_trace, framework.quoting];
        let mut names = lists.into_iter().flatten();
        if names.any(|name| name.as_bytes() == header) {
            return true;
        }
        is_known |= has_prefix(header, framework.context);
    }

    !is_known && {
        let name = String::from_utf8_lossy(header).to_ascii_lowercase();
        QUOTING_WORDS.iter().any(|word| name.contains(word))
    }
}

pub(super) fn has_prefix(header: &[u8], prefixes: &[&str]) -> bool {
    prefixes
        .iter()
        .any(|prefix| header.starts_with(prefix.as_bytes()))
}

/// Whether the record has lost its value, because it was too large for the dead letter queue.
pub(super) fn is_truncated(headers: &[Header<'_>]) -> bool {
    has(headers, TRUNCATED)
}

/// What the headers of a dead letter say. Of several headers with one name, the last one counts.
#[derive(Clone, Copy, Debug)]
pub struct DeadLetter<'a> {
    framework: &'static Framework,
    headers: &'a [Header<'a>],
    /// The topic that the record came from.
    pub topic: &'a str,
}

/// Which parts a record has that are not null.
#[derive(Clone, Copy, Debug)]
pub struct Content {
    /// Whether it has a key.
    pub has_key: bool,
    /// Whether it has a value.
    pub has_value: bool,
}

impl<'a> DeadLetter<'a> {
    /// Returns `None` if no header names a topic.
    ///
    /// A record that failed in several programs has the headers of each. Those of Connect, Streams
    /// and SQL come first, and otherwise the last ones.
    pub fn read(headers: &'a [Header<'a>]) -> Option<Self> {
        let named = headers.iter().filter_map(|(name, value)| {
            let framework = FRAMEWORKS.iter().find(|it| it.topic.as_bytes() == *name)?;
            Some((framework, *value))
        });
        let (framework, topic) =
            named.max_by_key(|(framework, _)| framework.kind == Kind::Platform)?;

        Some(Self {
            framework,
            headers,
            topic: str::from_utf8(topic?).ok()?,
        })
    }

    /// The partition that the record came from.
    pub fn partition(&self) -> Option<i32> {
        let partition = self.number(self.framework.partition?)?;
        i32::try_from(partition).ok().filter(|it| *it >= 0)
    }

    /// The offset that the record had there. It is negative for a record of a source connector.
    pub fn offset(&self) -> Option<i64> {
        self.number(self.framework.offset?)
    }

    /// The name of the header with the class of the exception, if the record has it.
    pub fn exception_header(&self) -> Option<&'static str> {
        self.first_of(self.framework.exception)
    }

    /// The same for the message of the exception.
    pub fn message_header(&self) -> Option<&'static str> {
        self.first_of(self.framework.message)
    }

    /// The same for its stack trace.
    pub fn stack_trace_header(&self) -> Option<&'static str> {
        self.first_of(self.framework.stack_trace)
    }

    /// The prefixes of the headers that a replay leaves out.
    pub fn context(&self) -> &'static [&'static str] {
        self.framework.context
    }

    /// Returns why the record cannot go back from this queue to its topic.
    pub fn obstacle(&self, queue: &str, content: Content) -> Option<Obstacle> {
        if is_truncated(self.headers) {
            return Some(Obstacle::Truncated);
        }

        let lacks_content = match self.framework.kind {
            Kind::Platform => return self.platform_obstacle(),
            // By default, the broker writes only the headers.
            Kind::ShareGroup => !content.has_key && !content.has_value,
            // What could not be deserialized may have become null.
            Kind::SmallRye if has(self.headers, "deserialization-failure-reason") => {
                let is_key = has(self.headers, "deserialization-failure-key");
                if is_key {
                    !content.has_key
                } else {
                    !content.has_value
                }
            }
            Kind::SmallRye | Kind::Other => false,
        };
        if lacks_content {
            return Some(Obstacle::NoContent);
        }

        // The record has failed again in a consumer of the queue.
        (self.topic == queue).then_some(Obstacle::NoOrigin)
    }

    fn platform_obstacle(&self) -> Option<Obstacle> {
        // Such a dead letter of Streams has an internal form, or can be a result.
        if self
            .value("__streams.errors.exception")
            .is_some_and(|kind| {
                kind == b"SerializationException" || self.topic.ends_with("-repartition")
            })
        {
            return Some(Obstacle::NoOrigin);
        }

        // Only records of sources have no offset.
        let is_of_source = self.offset().is_some_and(|offset| offset < 0);
        let is_finished = self.value("__connect.errors.stage") == Some(b"KAFKA_PRODUCE");
        (is_of_source && !is_finished).then_some(Obstacle::UnfinishedSourceRecord)
    }

    fn first_of(&self, names: &[&'static str]) -> Option<&'static str> {
        names.iter().copied().find(|name| has(self.headers, name))
    }

    fn value(&self, name: &str) -> Option<&'a [u8]> {
        let mut headers = self.headers.iter();
        headers.rfind(|(key, _)| *key == name.as_bytes())?.1
    }

    /// Spring writes big-endian integers, and others write text, also under Spring's names. Digits
    /// that are read as such an integer give a number that no partition or offset reaches.
    fn number(&self, name: &str) -> Option<i64> {
        let bytes = self.value(name)?;
        if let Some(number) = str::from_utf8(bytes).ok().and_then(|it| it.parse().ok()) {
            return Some(number);
        }

        match bytes {
            [0, _, _, _] => Some(i32::from_be_bytes(bytes.try_into().ok()?).into()),
            [0, ..] => Some(i64::from_be_bytes(bytes.try_into().ok()?)),
            _ => None,
        }
    }
}

fn has(headers: &[Header<'_>], name: &str) -> bool {
    headers.iter().any(|(key, _)| *key == name.as_bytes())
}

#[cfg(test)]
mod tests;
