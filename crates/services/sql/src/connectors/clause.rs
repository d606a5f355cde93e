//! Pure: writes the options of a source or a sink as SQL, without their secrets.
use super::options::is_plain_secret;
use query::{
    definition::{CreateDatabaseSource, OptionValue},
    quote_identifier,
};

/// Begins the names of the variables that stand for plain secrets.
pub(crate) const PLACEHOLDER: &str = "env:EXPORTED_";

/// An export also leaves out the values that only may be secret. The letters of their names end so.
const DOUBTFUL_NAMES: [&str; 19] = [
    "accesskey",
    "apikey",
    "authorization",
    "connectionstring",
    "credential",
    "credentials",
    "credentialsjson",
    "headers",
    "jaasconfig",
    "keyfile",
    "keystorekey",
    "passphrase",
    "password",
    "privatekey",
    "pwd",
    "secret",
    "secretkey",
    "token",
    "userinfo",
];

/// The same for the parameters of an address.
const DOUBTFUL_PARAMETERS: [&str; 7] = [
    "key=",
    "password=",
    "pwd=",
    "secret=",
    "sig=",
    "signature=",
    "token=",
];

pub(crate) fn source_clause(create: &CreateDatabaseSource) -> String {
    let options = options_clause(&create.name, &create.options);
    if create.tables.is_empty() {
        return options;
    }

    let tables = Vec::from_iter(create.tables.iter().map(ToString::to_string));
    format!("{options} FOR TABLES ({})", tables.join(", "))
}

/// Returns the options in parentheses after a space, or nothing if there are none.
pub(crate) fn options_clause(object: &str, options: &[(String, OptionValue)]) -> String {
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

/// Returns the reference that stands for a value, if that may be a secret.
pub(crate) fn placeholder(object: &str, name: &str, value: &str) -> Option<String> {
    let letters = name.to_ascii_lowercase().replace(['.', '_', '-'], "");
    let text = value.to_ascii_lowercase();
    let has_parameters =
        text.contains("://") && DOUBTFUL_PARAMETERS.iter().any(|it| text.contains(it));
    let has_oracle_login = text.starts_with("jdbc:oracle:")
        && text
            .split_once('@')
            .is_some_and(|(login, _)| login.contains('/'));

    let is_doubtful =
        has_parameters || has_oracle_login || DOUBTFUL_NAMES.iter().any(|it| letters.ends_with(it));
    let is_secret = is_plain_secret(name, value)
        || value.contains("[hidden]")
        || (is_doubtful && !value.contains("${"));

    let variable = format!("{object}_{name}").replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    is_secret.then(|| format!("{PLACEHOLDER}{}", variable.to_ascii_uppercase()))
}

/// Returns a text as a string of either dialect.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
