//! The description of a setting: key, type, default, bounds, documentation.

use crate::{Error, Value};
use std::fmt;

/// Kafka's type of a setting. DescribeConfigs sends its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum Type {
    /// `true` or `false`.
    Boolean = 1,
    /// Any text.
    String = 2,
    /// A signed integer of 32 bits.
    Int = 3,
    /// A signed integer of 16 bits.
    Short = 4,
    /// A signed integer of 64 bits.
    Long = 5,
    /// A floating-point number.
    Double = 6,
    /// Texts separated by commas.
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// A text that is never shown.
    Password = 9,
}

/// Kafka's rating of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    /// Most operators should look at it.
    High,
    /// Some workloads need another value.
    Medium,
    /// It is rarely changed.
    Low,
}

/// Whether a broker setting can change while the broker runs (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// Only in the broker's file. The broker reads it when it starts.
    ReadOnly,
    /// For one broker at a time.
    PerBroker,
    /// For one broker, or for all brokers at once.
    ClusterWide,
}

/// Whether a setting has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Mainstem does what it says.
    ActedOn,
    /// This release does not act on it yet.
    NotYet,
    /// It will never have an effect. Its documentation says why.
    Meaningless,
}

/// The kind of resource that a setting belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// A broker or controller.
    Broker,
    /// A topic.
    Topic,
    /// A consumer, share or streams group.
    Group,
    /// A subscription to client metrics (KIP-714).
    ClientMetrics,
}

/// The values that are allowed, apart from the type.
#[derive(Clone, Debug)]
pub enum Bound {
    /// Every value of the type.
    Any,
    /// A number with this minimum.
    AtLeast(f64),
    /// A number with this maximum.
    AtMost(f64),
    /// A number with this minimum and maximum.
    Between(f64, f64),
    /// One of these texts.
    OneOf(Vec<&'static str>),
    /// One of these texts, in upper or lower case.
    OneOfIgnoringCase(Vec<&'static str>),
    /// A list that contains only these.
    ListOf(Vec<&'static str>),
    /// A list that contains at least one of these, and nothing else.
    SomeOf(Vec<&'static str>),
    /// A description of the allowed values, and a function that checks a value.
    Form(&'static str, fn(&str) -> bool),
    /// A text, or a list, that is not empty.
    NonEmpty,
}

/// The description of a setting.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The key of the setting.
    pub key: &'static str,
    /// The kind of resource that has the setting.
    pub scope: Scope,
    /// Kafka's type of the value.
    pub kind: Type,
    /// The default in Kafka's text form. `None` is null.
    pub default: Option<String>,
    /// The allowed values.
    pub bound: Bound,
    /// One more allowed value outside the bound, such as `-1` for gzip's default level.
    pub also: Option<i64>,
    /// Kafka's rating.
    pub importance: Importance,
    /// Whether it can change at run time.
    pub update: Update,
    /// For a topic or group that does not set this: the broker settings to use, strongest first.
    /// Those that end in `.hours` or `.minutes` are converted to milliseconds.
    pub falls_back_to: &'static [&'static str],
    /// Whether the setting is listed only if it is set. Most of these are for tests.
    pub internal: bool,
    /// Whether Mainstem acts on it.
    pub effect: Effect,
    /// What the setting does.
    pub documentation: String,
    /// Whether the field's Rust type can be parsed from a text. It can be stricter than `kind` and
    /// `bound`.
    parses: fn(&str) -> bool,
}

impl Setting {
    /// `lines` is the doc comment of the declaration.
    #[doc(hidden)]
    pub fn declare(
        scope: Scope,
        key: &'static str,
        kind: Type,
        default: Option<String>,
        lines: &[&str],
    ) -> Self {
        Self {
            key,
            scope,
            kind,
            default,
            bound: Bound::Any,
            also: None,
            importance: Importance::Medium,
            update: Update::ReadOnly,
            falls_back_to: &[],
            internal: false,
            effect: Effect::ActedOn,
            documentation: lines
                .iter()
                .map(|line| line.trim())
                .collect::<Vec<_>>()
                .join(" "),
            parses: |_| true,
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn parsed_as<T: Value>(mut self) -> Self {
        self.parses = |text| T::parse(text).is_some();
        self
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with(mut self, modifier: impl Modifier) -> Self {
        modifier.modify(&mut self);
        self
    }

    /// Whether the value is a password. Passwords are never shown.
    pub fn is_sensitive(&self) -> bool {
        self.kind == Type::Password
    }

    /// Whether this release acts on the setting.
    pub fn is_acted_on(&self) -> bool {
        self.effect == Effect::ActedOn
    }

    /// Whether the value is a list. Only lists can be appended to.
    pub fn is_list(&self) -> bool {
        self.kind == Type::List
    }

    /// Checks a value's type and bound.
    pub fn check(&self, text: &str) -> Result<(), Error> {
        if self.accepts(text) {
            Ok(())
        } else {
            Err(self.bad_value(text))
        }
    }

    pub(crate) fn bad_value(&self, text: &str) -> Error {
        let value = if self.is_sensitive() {
            "[hidden]".to_owned()
        } else {
            text.to_owned()
        };
        // Somebody who writes `1h` must learn the unit.
        let unit = self.unit().filter(|_| i64::parse(text).is_none());
        Error::BadValue {
            key: self.key.to_owned(),
            value,
            expected: self.expected_in(unit),
        }
    }

    /// Returns the unit of a number. The end of the key names it.
    pub(crate) fn unit(&self) -> Option<&'static str> {
        const UNITS: [(&str, &str); 10] = [
            (".buffer.size", "bytes"),
            (".bytes", "bytes"),
            (".bytes.per.second", "bytes per second"),
            (".hours", "hours"),
            (".millis", "milliseconds"),
            (".minutes", "minutes"),
            (".ms", "milliseconds"),
            (".seconds", "seconds"),
            (".secs", "seconds"),
            (".throttled.rate", "bytes per second"),
        ];
        UNITS
            .iter()
            .find(|(end, _)| self.key.ends_with(end))
            .map(|(_, unit)| *unit)
    }

    /// Whether a text has the same meaning as Kafka's default.
    pub fn is_default(&self, text: &str) -> bool {
        let Some(default) = &self.default else {
            return text.trim().is_empty();
        };
        match self.kind {
            Type::Boolean => bool::parse(text) == bool::parse(default),
            Type::Short | Type::Int | Type::Long => i64::parse(text) == i64::parse(default),
            Type::Double => f64::parse(text) == f64::parse(default),
            Type::List => Vec::<String>::parse(text) == Vec::<String>::parse(default),
            Type::String | Type::Class | Type::Password => text.trim() == default,
        }
    }

    fn accepts(&self, text: &str) -> bool {
        let admitted = match self.kind {
            Type::Boolean => bool::parse(text).is_some(),
            Type::Short => i16::parse(text).is_some_and(|value| self.admits(f64::from(value))),
            Type::Int => i32::parse(text).is_some_and(|value| self.admits(f64::from(value))),
            // Bounds are small beside 2^53, so the rounding of a larger value cannot cross one.
            Type::Long => i64::parse(text).is_some_and(|value| self.admits(value as f64)),
            Type::Double => f64::parse(text).is_some_and(|value| self.admits(value)),
            Type::String | Type::Class => self.admits_text(text.trim()),
            Type::Password => true,
            Type::List => self.admits_list(text, &Vec::<String>::parse(text).unwrap_or_default()),
        };
        admitted && (self.parses)(text)
    }

    fn admits(&self, number: f64) -> bool {
        let inside = match self.bound {
            Bound::AtLeast(least) => number >= least,
            Bound::AtMost(most) => number <= most,
            Bound::Between(least, most) => (least..=most).contains(&number),
            _ => true,
        };
        inside || self.also.is_some_and(|also| number == also as f64)
    }

    fn admits_text(&self, text: &str) -> bool {
        match &self.bound {
            Bound::OneOf(allowed) => allowed.contains(&text),
            Bound::OneOfIgnoringCase(allowed) => {
                allowed.iter().any(|word| word.eq_ignore_ascii_case(text))
            }
            Bound::NonEmpty => !text.is_empty(),
            Bound::Form(_, accepts) => accepts(text),
            _ => true,
        }
    }

    /// No list may hold an empty element, unless its form says otherwise.
    fn admits_list(&self, text: &str, values: &[String]) -> bool {
        if let Bound::Form(_, accepts) = self.bound {
            return accepts(text);
        }
        let allowed = |value: &String| match &self.bound {
            Bound::ListOf(allowed) | Bound::SomeOf(allowed) => allowed.contains(&value.as_str()),
            _ => !value.is_empty(),
        };
        let needs_one = matches!(self.bound, Bound::NonEmpty | Bound::SomeOf(_));
        !(needs_one && values.is_empty()) && values.iter().all(allowed)
    }

    /// Describes the allowed values.
    pub fn expected(&self) -> String {
        self.expected_in(None)
    }

    fn expected_in(&self, unit: Option<&str>) -> String {
        let whole_number = unit.map(|unit| format!("a whole number of {unit}"));
        let kind = match self.kind {
            Type::Boolean => return "`true` or `false`".to_owned(),
            Type::Short | Type::Int | Type::Long => {
                whole_number.as_deref().unwrap_or("a whole number")
            }
            Type::Double => "a number",
            Type::List => "a list",
            Type::String | Type::Password => "a text",
            Type::Class => "a class name",
        };

        let also = self
            .also
            .map(|value| format!(", or {value}"))
            .unwrap_or_default();
        match &self.bound {
            Bound::Any => match self.kind {
                Type::Short if unit.is_none() => {
                    format!("{kind} from {} to {}", i16::MIN, i16::MAX)
                }
                Type::Int if unit.is_none() => format!("{kind} from {} to {}", i32::MIN, i32::MAX),
                Type::List => format!("{kind} separated by commas, without empty elements"),
                _ => kind.to_owned(),
            },
            Bound::OneOf(allowed) => format!("one of {}", allowed.join(", ")),
            Bound::OneOfIgnoringCase(allowed) => {
                format!("one of {}, in upper or lower case", allowed.join(", "))
            }
            Bound::ListOf(allowed) => format!("any of {}, separated by commas", allowed.join(", ")),
            Bound::SomeOf(allowed) => format!(
                "at least one of {}, separated by commas",
                allowed.join(", ")
            ),
            Bound::Form(words, _) => (*words).to_owned(),
            Bound::NonEmpty => format!("{kind} that is not empty"),
            Bound::Between(least, most) => format!("{kind} from {least} to {most}{also}"),
            range => format!("{kind}, {range}{also}"),
        }
    }
}

/// For the column *allowed* of the reference page.
impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => Ok(()),
            Self::AtLeast(least) => write!(f, "at least {least}"),
            Self::AtMost(most) => write!(f, "at most {most}"),
            Self::Between(least, most) => write!(f, "{least} to {most}"),
            Self::OneOf(allowed)
            | Self::OneOfIgnoringCase(allowed)
            | Self::ListOf(allowed)
            | Self::SomeOf(allowed) => f.write_str(&allowed.join(", ")),
            Self::NonEmpty => f.write_str("not empty"),
            Self::Form(words, _) => f.write_str(words),
        }
    }
}

/// A remark after the default in a declaration.
pub trait Modifier {
    /// Applies the remark to the setting.
    fn modify(self, setting: &mut Setting);
}

impl<F: FnOnce(&mut Setting)> Modifier for F {
    fn modify(self, setting: &mut Setting) {
        self(setting);
    }
}

macro_rules! modifies {
    ($($type:ty => $field:ident),* $(,)?) => {$(
        impl Modifier for $type {
            fn modify(self, setting: &mut Setting) {
                setting.$field = self;
            }
        }
    )*};
}

modifies! { Type => kind, Importance => importance, Update => update, Bound => bound, Effect => effect }

/// The setting is listed only if it is set.
pub const INTERNAL: fn(&mut Setting) = |setting| setting.internal = true;
/// The setting is checked and shown, but this release does not act on it yet.
pub const NOT_YET: Effect = Effect::NotYet;
/// The setting is checked and shown, and will never have an effect.
pub const MEANINGLESS: Effect = Effect::Meaningless;
/// For a row of `known!` that has an effect.
pub const ACTED_ON: Effect = Effect::ActedOn;
/// Kafka's default is null, although the default of the field is not.
pub const NO_DEFAULT: fn(&mut Setting) = |setting| setting.default = None;

/// A bound, in the unit of the setting.
pub trait Limit {
    /// Returns the bound as a number.
    fn limit(self) -> f64;
}

macro_rules! limits {
    ($($type:ty: $number:pat => $limit:expr),* $(,)?) => {$(
        impl Limit for $type {
            fn limit(self) -> f64 {
                let $number = self;
                $limit
            }
        }
    )*};
}

limits! {
    i32: number => f64::from(number),
    f64: number => number,
    base::ByteCount: size => size.0 as f64,
    std::time::Duration: time => time.as_millis() as f64,
}

/// The smallest allowed value.
pub fn at_least(least: impl Limit) -> Bound {
    Bound::AtLeast(least.limit())
}

/// The largest allowed value.
pub fn at_most(most: impl Limit) -> Bound {
    Bound::AtMost(most.limit())
}

/// The smallest and the largest allowed value.
pub fn between(least: impl Limit, most: impl Limit) -> Bound {
    Bound::Between(least.limit(), most.limit())
}

/// The allowed texts.
pub fn one_of(allowed: &[&'static str]) -> Bound {
    Bound::OneOf(allowed.to_vec())
}

/// The allowed texts, in upper or lower case.
pub fn one_of_ignoring_case(allowed: &[&'static str]) -> Bound {
    Bound::OneOfIgnoringCase(allowed.to_vec())
}

/// A text or a list that `T` can parse. `words` describe it.
pub fn form<T: Value>(words: &'static str) -> Bound {
    Bound::Form(words, |text| T::parse(text).is_some())
}

/// A list with at least one of these texts, and no others.
pub fn some_of(allowed: &[&'static str]) -> Bound {
    Bound::SomeOf(allowed.to_vec())
}

/// A list of these texts, which may be empty.
pub fn list_of(allowed: &[&'static str]) -> Bound {
    Bound::ListOf(allowed.to_vec())
}

/// A text or list that is not empty.
pub fn non_empty() -> Bound {
    Bound::NonEmpty
}

/// One more allowed value outside the bound.
pub fn also(value: i64) -> impl Modifier {
    move |setting: &mut Setting| setting.also = Some(value)
}

/// The broker settings that apply if a topic or group has no value, strongest first.
pub fn falls_back_to(keys: &'static [&'static str]) -> impl Modifier {
    move |setting: &mut Setting| setting.falls_back_to = keys
}
