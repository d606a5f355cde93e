//! Pure: writes the options of a source or a sink as SQL, without their secrets.
use connect_api::{config_def::Password, secrets::has_plain_secret};
use query::{
    definition::{self, Change, CreateDatabaseSource, OptionValue, Statement},
    quote_identifier,
};

/// Begins the names of the variables that stand for plain secrets.
pub const PLACEHOLDER: &str = "env:EXPORTED_";

pub fn source_clause(create: &CreateDatabaseSource) -> String {
    let options = options_clause(&create.name, &create.options);
    format!("{options}{}", create.choice)
}

/// Reads a stored clause. A sink's options have the syntax of a source's.
pub fn parse_clause(object: &str, clause: &str) -> Option<CreateDatabaseSource> {
    let name = quote_identifier(object);
    let text = format!("CREATE SOURCE {name} FROM POSTGRES{clause}");
    let Ok(Some(Statement::Change(change))) = definition::parse(&text) else {
        return None;
    };
    match *change {
        Change::CreateDatabaseSource(create) => Some(create),
        _ => None,
    }
}

/// Returns the options in parentheses after a space, or nothing if there are none.
pub fn options_clause(object: &str, options: &[(String, OptionValue)]) -> String {
    let mut items = Vec::new();
    for (name, value) in options {
        let value = match value {
            OptionValue::Secret(reference) => format!("SECRET {}", literal(reference)),
            OptionValue::Plain(text) => match placeholder(object, name, text) {
                Some(reference) => format!("SECRET '{reference}'"),
                None => literal(text),
            },
        };
        items.push(format!("{} = {value}", quote_identifier(name)));
    }

    if items.is_empty() {
        String::new()
    } else {
        format!(" ({})", items.join(", "))
    }
}

/// Returns a warning for each option that has a password as plain text.
pub fn plain_secrets(given: &[(String, OptionValue)]) -> impl Iterator<Item = String> {
    given.iter().filter_map(move |(name, value)| match value {
        OptionValue::Plain(text) if has_plain_secret(name, text) => Some(format!(
            "the command topic keeps the secret in {name} as plain text; \
             to store only a reference, write SECRET 'env:NAME'"
        )),
        _ => None,
    })
}

/// Returns the reference that stands for a value, if that may be a secret.
pub fn placeholder(object: &str, name: &str, value: &str) -> Option<String> {
    let is_secret = has_plain_secret(name, value) || value.contains(Password::HIDDEN);
    is_secret.then(|| variable(object, name))
}

/// Returns the reference to the variable that is named after these two.
pub fn variable(object: &str, name: &str) -> String {
    let words = format!("{object}_{name}").replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("{PLACEHOLDER}{}", words.to_ascii_uppercase())
}

/// Returns a text as a string of either dialect.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
