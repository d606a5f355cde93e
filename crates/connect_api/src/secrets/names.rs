//! The names of settings, options, parameters and headers that hold secrets.

/// How such names end, without their dots, hyphens and underscores.
const ENDINGS: &[&str] = &[
    "accesskey",
    "accountkey",
    "apikey",
    "authorization",
    "connectionstring",
    "credential",
    "credentials",
    "credentialsjson",
    "jaasconfig",
    "keyfile",
    "keystorekey",
    "passphrase",
    "password",
    "privatekey",
    "pwd",
    "secret",
    "secretkey",
    "sslkeypem",
    "token",
    "userinfo",
];

/// Parts of such keys that end in a name which the user chooses.
const FAMILIES: &[&str] = &[
    ".sas-token.",
    ".connection-string.",
    ".account.key.",
    ".catalog.header.",
];

/// Whether a setting or an option holds a secret, although no definition says so.
pub(super) fn is_secret_key(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let letters = key.replace(['.', '-', '_'], "");
    ENDINGS.iter().any(|ending| letters.ends_with(ending))
        || FAMILIES.iter().any(|part| key.contains(part))
}

/// The same for a key that nobody knows, and that may therefore be misspelled.
pub(super) fn resembles_secret_key(key: &str) -> bool {
    let is_near = |part: &str| {
        ["password", "passphrase", "secret", "credentials"]
            .iter()
            .any(|word| strsim::normalized_damerau_levenshtein(word, part) >= 0.75)
    };
    is_secret_key(key) || key.to_ascii_lowercase().split(['.', '-', '_']).any(is_near)
}

/// Whether a parameter, a header or a member of a body holds a secret. Its name is in lower case.
pub(super) fn is_secret_name(name: &str) -> bool {
    resembles_secret_key(name)
        || ["key", "sig", "signature", "cookie"]
            .iter()
            .any(|ending| name.ends_with(ending))
        || ["passw", "pasw", "pwd"]
            .iter()
            .any(|part| name.contains(part))
}
