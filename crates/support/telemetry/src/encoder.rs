use crate::Snapshot;
use std::{
    collections::BTreeSet,
    fmt::{self, Write},
};

/// The content type of the response to a scrape.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The quantiles of Kafka's histograms.
const QUANTILES: [f64; 6] = [0.5, 0.75, 0.95, 0.98, 0.99, 0.999];

/// Names and values of labels, in the order in which they are written.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// The type of a metric in Prometheus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that only grows.
    Counter,
    /// A value that goes up and down.
    Gauge,
    /// Quantiles, with a count and a sum.
    Summary,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Summary => "summary",
        })
    }
}

/// The value of a sample. Whole numbers stay exact beyond 2^53.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// A signed integer.
    Signed(i64),
    /// An unsigned integer.
    Unsigned(u64),
    /// A floating-point number.
    Float(f64),
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signed(value) => value.fmt(f),
            Self::Unsigned(value) => value.fmt(f),
            Self::Float(value) if *value == f64::INFINITY => f.write_str("+Inf"),
            Self::Float(value) if *value == f64::NEG_INFINITY => f.write_str("-Inf"),
            Self::Float(value) => value.fmt(f),
        }
    }
}

macro_rules! numbers {
    ($($type:ty => $variant:ident($wide:ty)),* $(,)?) => {$(
        impl From<$type> for Number {
            fn from(value: $type) -> Self {
                Self::$variant(value as $wide)
            }
        }
    )*};
}

numbers! {
    i32 => Signed(i64), i64 => Signed(i64), u32 => Unsigned(u64), u64 => Unsigned(u64), usize => Unsigned(u64),
    f64 => Float(f64), bool => Unsigned(u64),
}

/// Writes metrics in Prometheus' text format.
#[derive(Debug, Default)]
pub struct Encoder {
    text: String,
    /// The names that were written. Each family can appear only once.
    families: BTreeSet<String>,
}

impl Encoder {
    /// Begins a family of samples. A second one with the same name is left out, because a scraper
    /// would refuse the whole response.
    pub fn family(&mut self, name: &str, kind: Kind, help: &str) -> Family<'_> {
        debug_assert!(is_name(name), "`{name}` is not a metric name");
        let is_new = self.families.insert(name.to_owned());
        debug_assert!(is_new, "the family `{name}` was already written");
        if is_new {
            let help = help.replace('\\', r"\\").replace('\n', r"\n");
            put(
                &mut self.text,
                format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"),
            );
        }
        Family {
            text: is_new.then_some(&mut self.text),
            name: name.to_owned(),
        }
    }

    /// Writes a gauge with one sample and without labels.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl Into<Number>) {
        self.family(name, Kind::Gauge, help).sample(&[], value);
    }

    /// Writes a counter with one sample and without labels.
    pub fn counter(&mut self, name: &str, help: &str, value: impl Into<Number>) {
        self.family(name, Kind::Counter, help).sample(&[], value);
    }

    /// Returns all metrics in Prometheus's text format.
    pub fn into_text(self) -> String {
        self.text
    }
}

/// An open family. The encoder is borrowed, so that all samples of a family follow each other.
#[derive(Debug)]
pub struct Family<'a> {
    text: Option<&'a mut String>,
    name: String,
}

impl Family<'_> {
    /// Writes the value of one series.
    pub fn sample(&mut self, labels: Labels<'_>, value: impl Into<Number>) -> &mut Self {
        self.suffixed("", labels, None, value)
    }

    /// Writes a summary: quantiles of the recent values, and the sum and number of all values.
    /// Recorded values are divided by `scale`.
    pub fn summary(
        &mut self,
        labels: Labels<'_>,
        lately: &Snapshot,
        all: &Snapshot,
        scale: f64,
    ) -> &mut Self {
        for quantile in QUANTILES {
            let label = Some(("quantile", quantile));
            self.suffixed("", labels, label, lately.quantile(quantile) / scale);
        }
        self.suffixed("_sum", labels, None, all.sum() as f64 / scale);
        self.suffixed("_count", labels, None, all.count())
    }

    fn suffixed(
        &mut self,
        suffix: &str,
        labels: Labels<'_>,
        last: Option<(&str, f64)>,
        value: impl Into<Number>,
    ) -> &mut Self {
        let Some(text) = self.text.as_deref_mut() else {
            return self;
        };
        put(text, format_args!("{}{suffix}", self.name));

        let mut before = '{';
        for (label, value) in labels {
            debug_assert!(
                is_name(label) && !label.contains(':'),
                "`{label}` is not a label name"
            );
            put(text, format_args!("{before}{label}=\"{}\"", Escaped(value)));
            before = ',';
        }

        if let Some((label, value)) = last {
            put(text, format_args!("{before}{label}=\"{value}\""));
            before = ',';
        }

        let close = if before == ',' { "}" } else { "" };
        put(text, format_args!("{close} {}\n", value.into()));
        self
    }
}

fn put(text: &mut String, more: fmt::Arguments<'_>) {
    text.write_fmt(more).expect("a string takes everything");
}

/// The value of a label, escaped for quotation marks.
struct Escaped<'a>(&'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in self.0.chars() {
            match c {
                '\\' => f.write_str(r"\\")?,
                '"' => f.write_str(r#"\""#)?,
                '\n' => f.write_str(r"\n")?,
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

fn is_name(name: &str) -> bool {
    let first = |c: char| c.is_ascii_alphabetic() || c == '_' || c == ':';
    name.starts_with(first) && name.chars().all(|c| first(c) || c.is_ascii_digit())
}
