//! Whether settings do what their declarations say: all crates are searched for the code that reads
//! them.

use super::*;
use std::{collections::BTreeSet, path::Path};

/// The fields of `TopicConfig` and of the parts of `ServerConfig`, in the order of declaration.
fn typed_settings() -> impl Iterator<Item = &'static Setting> {
    let structs = [
        TopicConfig::settings(),
        RecordLimits::settings(),
        NodeConfig::settings(),
        NetworkConfig::settings(),
        LogConfig::settings(),
        CleanerConfig::settings(),
        QuorumConfig::settings(),
        GroupConfig::settings(),
        QuotaConfig::settings(),
        ReplicationConfig::settings(),
        TransactionConfig::settings(),
        ModernGroupConfig::settings(),
        ShareCoordinatorConfig::settings(),
        GroupSettings::settings(),
        SslConfig::settings(),
        SaslConfig::settings(),
        OAuthBearerConfig::settings(),
        crate::LdapConfig::settings(),
        AuthorizerConfig::settings(),
        DelegationTokenConfig::settings(),
        ClientQuotaConfig::settings(),
        crate::BackupConfig::settings(),
        crate::SilenceConfig::settings(),
    ];
    structs.into_iter().flatten()
}

fn typed_keys() -> BTreeSet<&'static str> {
    typed_settings().map(|setting| setting.key).collect()
}

/// What the other crates do with settings, or one of them, without their tests.
fn code_of_other_crates(only: &str) -> String {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the folder of all crates");
    let mut code = String::new();
    let mut folders = vec![crates.join(only)];

    while let Some(path) = folders.pop() {
        if path.file_stem().is_some_and(|name| name == "tests") || path.ends_with("support/config")
        {
            continue;
        }

        if path.is_dir() {
            folders.extend(
                std::fs::read_dir(path)
                    .expect("a folder")
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(path).expect("source code");
            // Tests in a file of their own are declared above the code.
            let source = source.replace("#[cfg(test)]\nmod tests;", "");
            code.push_str(source.split("#[cfg(test)]").next().unwrap_or_default());
        }
    }
    code
}

fn words(code: &str) -> BTreeSet<&str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_')
        .collect()
}

fn field(setting: &Setting) -> String {
    setting.key.replace('.', "_")
}

/// Whether a topic or a group goes by it.
fn stands_in(setting: &Setting) -> bool {
    all().any(|other| other.is_acted_on() && other.falls_back_to.contains(&setting.key))
}

/// Whether it is the minimum or maximum of a setting of groups.
fn bounds_groups(setting: &Setting) -> bool {
    crate::group::bounds::all_bounds().any(|bounds| {
        [bounds.min, bounds.max]
            .iter()
            .flatten()
            .any(|key| key == setting.key)
    })
}

/// Whether code reads the field of a setting.
fn reads_field(code: &str, setting: &Setting) -> bool {
    let field = field(setting);
    let is_whole = |at: usize| !code[at..].starts_with(|c: char| c.is_alphanumeric() || c == '_');
    code.match_indices(&format!(".{field}"))
        .any(|(at, found)| is_whole(at + found.len()))
}

/// The mark *not acted on yet* in the reference page is there exactly if no code acts on a setting:
/// none reads its field, and neither the broker nor the part of this crate that works settings out
/// names its key.
#[test]
fn marks_agree_with_the_code() {
    // Share and streams groups have one assignor each, and any other is refused.
    const IN_PART: [&str; 2] = ["group.share.assignors", "streams.assignor.name"];
    let others = code_of_other_crates("");
    let own = [
        // Values are compared with each other whether anything acts on them or not.
        include_str!("../broker/server.rs")
            .split("fn check_ranges")
            .next()
            .unwrap(),
        include_str!("../broker/missing.rs"),
        include_str!("../broker/security.rs"),
        include_str!("../broker/access.rs")
            .split("impl DelegationTokenConfig")
            .nth(1)
            .unwrap(),
        include_str!("../broker/quorum.rs")
            .split("impl QuorumConfig")
            .nth(1)
            .unwrap()
            .split("known!")
            .next()
            .unwrap(),
        include_str!("../broker/silence.rs")
            .split("impl ServerConfig")
            .nth(1)
            .unwrap(),
        include_str!("../topic.rs")
            .split("impl TopicConfig")
            .nth(1)
            .unwrap(),
    ]
    .concat();

    let read = [&*others, &own].concat();
    let named = [
        code_of_other_crates("server/broker"),
        code_of_other_crates("server/balance"),
        code_of_other_crates("server/tier"),
        code_of_other_crates("app/cli/src/zookeeper/shipped.rs"),
        own,
    ]
    .concat();

    let fields = typed_keys();
    let mut wrong = Vec::new();
    for setting in all().filter(|setting| !IN_PART.contains(&setting.key)) {
        let is_read = fields.contains(setting.key) && reads_field(&read, setting);
        // The login for backups is read under the names of that for the tier.
        let key = setting
            .key
            .replace("mainstem.backup.storage.", "rsm.config.storage.");
        let is_named = named.contains(&format!("\"{key}\""));
        // Whatever a topic goes by is read through the topic's own setting.
        let is_acted_on = is_read || is_named || stands_in(setting) || bounds_groups(setting);
        if setting.effect != Effect::Meaningless && setting.is_acted_on() != is_acted_on {
            wrong.push((setting.key, setting.effect));
        }
    }

    assert!(
        wrong.is_empty(),
        "change the mark where they are declared, or what the code does: {wrong:#?}"
    );
}

/// What can change at run time is asked for again when it does. Listeners are bound once.
#[test]
fn a_setting_that_can_change_at_run_time_is_read_again() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the folder of all crates");
    let readers = [
        "server/reconfiguration.rs",
        "context/security/tls.rs",
        "context/security/mechanisms.rs",
        "context/security/outbound.rs",
        "context/security/kerberos.rs",
        "context/security/login_modules.rs",
        "coordinators/share/dead_letters.rs",
        "partitions/cleaning.rs",
        "context/limits/connections.rs",
        "context/replica_fetchers.rs",
    ];

    let read = |path| {
        std::fs::read_to_string(folder.join("server/broker/src").join(path)).expect("source code")
    };
    let code: String = readers.into_iter().map(read).collect();
    let words = words(&code);

    // The others have no field that could keep an old value. They are looked up by key.
    let fields = typed_keys();
    for setting in settings(Scope::Broker)
        .iter()
        .filter(|setting| fields.contains(setting.key))
    {
        let changes =
            setting.is_acted_on() && setting.update != Update::ReadOnly && !stands_in(setting);
        if changes && !crate::unsupported::READ_AT_START.contains(&setting.key) {
            assert!(words.contains(field(setting).as_str()), "`{}`", setting.key);
        }
    }
}
