use std::{os::unix::fs::symlink, path::Path};

#[test]
fn every_obeyed_setting_is_read() {
    // One folder with links to the sources of this crate and of those that it exports.
    let sources = tempfile::tempdir().unwrap();
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    symlink(own.join("src"), sources.path().join("own")).unwrap();
    for name in [
        "connector_support",
        "database_connectors",
        "http_connectors",
        "mirror_connectors",
        "mongodb_connectors",
    ] {
        symlink(own.join("../plugins").join(name), sources.path().join(name)).unwrap();
    }
    // It names the settings that a database source shares with SQL.
    let shared = own.join("../sql/table/src/source");
    symlink(shared, sources.path().join("shared")).unwrap();

    for plugin in crate::all() {
        let policy = plugin.connector.definition.policy();
        assert!(
            !policy.knows("no.such.setting"),
            "{} states no policy",
            plugin.connector.class
        );
        // `ProxyKeys` declares and reads its settings from one mention.
        let keys = policy.obeyed().filter(|key| !key.contains("proxy."));
        testkit::check_settings_are_read(keys, sources.path());
    }
}
