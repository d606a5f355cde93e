//! Pure: the defaults with which a sink of tables writes a database as a replica would.
//!
//! They are stored among the settings of each new sink. So a sink without them is from release
//! 0.5.0 or earlier, where triggers fired and schemas were merged.
use connect_api::{
    config_def::Settings,
    table_sink::{NAMESPACE, SCHEMAS, SCHEMAS_BY_DEFAULT, TRIGGERS},
};

/// The word after `INTO` for a database.
pub const JDBC: &str = "jdbc";
pub const MERGE_SCHEMAS: &str = "merge";
const KEEP_SCHEMAS: &str = "keep";
const AUTO_TRIGGERS: &str = "auto";

/// Lets the sink skip the target's triggers, unless its statement has decided that.
pub fn add_default_triggers(settings: &mut Settings) {
    settings
        .entry(TRIGGERS.to_owned())
        .or_insert_with(|| AUTO_TRIGGERS.to_owned());
}

/// Lets the sink of a schema keep the schemas of its database, unless its statement has decided
/// that, or `is_refused` rejects the resulting settings.
pub fn add_default_schemas(settings: &mut Settings, is_refused: impl Fn(&Settings) -> bool) {
    if settings.contains_key(SCHEMAS) {
        return;
    }

    settings.insert(SCHEMAS_BY_DEFAULT.to_owned(), true.to_string());
    settings.insert(SCHEMAS.to_owned(), KEEP_SCHEMAS.to_owned());
    if !keeps_schemas_by_default(settings) || is_refused(settings) {
        settings.insert(SCHEMAS.to_owned(), MERGE_SCHEMAS.to_owned());
    }
}

/// Whether the sink of a schema merges schemas, although it would keep them without an option.
pub fn needs_merge_option(settings: &Settings) -> bool {
    settings.get(SCHEMAS).is_none_or(|it| it == MERGE_SCHEMAS)
        && !settings.contains_key(SCHEMAS_BY_DEFAULT)
        && keeps_schemas_by_default(settings)
}

/// Whether a statement with the settings `new` asks for what a stored sink does.
pub fn have_same_options(new: &Settings, stored: &Settings) -> bool {
    let mut wanted = without_defaults(new);
    if !stored.contains_key(SCHEMAS) && wanted.get(SCHEMAS).is_some_and(|it| it == MERGE_SCHEMAS) {
        wanted.remove(SCHEMAS);
    }
    wanted == without_defaults(stored)
}

/// Whether only the worker can tell the kind of the target's database.
pub fn has_secret_url(settings: &Settings) -> bool {
    url_of(settings).starts_with("${")
}

/// A statement that names a schema writes into no other. The worker decides for a secret URL.
fn keeps_schemas_by_default(settings: &Settings) -> bool {
    let may_be_postgres = url_of(settings).starts_with("postgres") || has_secret_url(settings);
    may_be_postgres && !settings.contains_key(NAMESPACE)
}

fn url_of(settings: &Settings) -> &str {
    let url = settings.get("connection.url").map_or("", String::as_str);
    url.trim_start_matches("jdbc:")
}

fn without_defaults(settings: &Settings) -> Settings {
    let mut written = settings.clone();
    if written.get(TRIGGERS).is_some_and(|it| it == AUTO_TRIGGERS) {
        written.remove(TRIGGERS);
    }
    if written.remove(SCHEMAS_BY_DEFAULT).is_some() {
        written.remove(SCHEMAS);
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(url: &str, more: &[(&str, &str)]) -> Settings {
        let all = more.iter().copied().chain([("connection.url", url)]);
        all.map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    #[test]
    fn only_postgresql_keeps_schemas_unasked() {
        for (written, expected) in [
            (settings("postgres://db/copy", &[]), "keep"),
            (settings("${env:COPY_URL}", &[]), "keep"),
            (settings("postgres://db/copy", &[(NAMESPACE, "a")]), "merge"),
            (settings("jdbc:mysql://db/copy", &[]), "merge"),
            (settings("sqlite:copy.db", &[]), "merge"),
        ] {
            let mut stored = written.clone();
            add_default_triggers(&mut stored);
            add_default_schemas(&mut stored, |_| false);

            assert_eq!(stored[SCHEMAS], expected, "{written:?}");
            assert!(have_same_options(&written, &stored));
            assert!(!needs_merge_option(&stored));
        }
    }

    #[test]
    fn an_earlier_sink_goes_on_merging() {
        let stored = settings("postgres://db/copy", &[]);
        let pinned = settings("postgres://db/copy", &[(SCHEMAS, "merge")]);

        assert!(needs_merge_option(&stored));
        assert!(have_same_options(&pinned, &stored));
        assert!(!needs_merge_option(&settings("sqlite:copy.db", &[])));
    }
}
