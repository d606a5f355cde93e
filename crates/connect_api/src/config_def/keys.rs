//! Short forms for the usual kinds of settings. The methods of [`Key`] refine them.

use super::{Importance, Key, Type};

/// Declares a text that must be given, and must not be empty.
pub fn required(name: &str, doc: &str) -> Key {
    Key::new(name, Type::String)
        .non_empty()
        .importance(Importance::High)
        .doc(doc)
}

/// Declares a text that can be absent.
pub fn optional(name: &str, doc: &str) -> Key {
    Key::new(name, Type::String).optional().doc(doc)
}

/// Declares a password that can be absent.
pub fn secret(name: &str, doc: &str) -> Key {
    Key::new(name, Type::Password).optional().doc(doc)
}

/// Declares a text with a default.
pub fn text(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::String).default(default).doc(doc)
}

/// Declares a comma-separated list with a default.
pub fn list(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::List).default(default).doc(doc)
}

/// Declares a boolean.
pub fn flag(name: &str, default: bool, doc: &str) -> Key {
    Key::new(name, Type::Boolean)
        .default(default.to_string())
        .doc(doc)
}

/// Declares a 32-bit integer with a default.
pub fn int(name: &str, default: i32, doc: &str) -> Key {
    Key::new(name, Type::Int)
        .default(default.to_string())
        .doc(doc)
}

/// Declares a 64-bit integer with a default.
pub fn long(name: &str, default: i64, doc: &str) -> Key {
    Key::new(name, Type::Long)
        .default(default.to_string())
        .doc(doc)
}

/// Declares a text that is one of these words, in any case. The first is the default.
pub fn choice(name: &str, words: &'static [&'static str], doc: &str) -> Key {
    text(name, words[0], doc).one_of_any_case(words)
}
