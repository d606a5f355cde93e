//! Writes the page `docs/reference/apis.md` from the specs of the handlers, and checks that it is
//! fresh.
use super::{
    authorization::{Authorization, Permission},
    controller_handlers, dispatch,
    request::ApiSpec,
};
use std::{fmt::Write, fs, path::Path};

const INTRODUCTION: &str = "\
<!-- Made by `MAINSTEM_WRITE_DOCS=1 cargo test -p mainstem-broker reference` from the `SPEC` of each handler in `crates/server/broker`. Change those. -->
# APIs

This page lists the APIs of Kafka's protocol that Mainstem serves, with their versions.

The column *permission* names the operations and resource types that an API checks on a node with an authorizer.
[ACLs](../security/acls.md) explains them, and says which one a request needs where that depends on its content.

The two APIs for [client metrics](../security/quotas.md#client-metrics) are advertised only while the cluster has a subscription.
";

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    table(&mut page, "Listeners for clients", dispatch::specs());
    table(
        &mut page,
        "Listeners for controllers",
        controller_handlers::specs(),
    );
    page
}

fn table(page: &mut String, title: &str, specs: &[&ApiSpec]) {
    write!(
        page,
        "\n## {title}\n\n| key | API | versions | permission |\n|---:|---|---|---|\n"
    )
    .unwrap();
    for ApiSpec {
        key,
        versions,
        authorization,
    } in specs
    {
        let versions = match (versions.start(), versions.end()) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first} to {last}"),
        };
        let permission = match authorization {
            Authorization::Anyone => "none".to_owned(),
            Authorization::AllOf(all) => list(all, " and "),
            Authorization::AnyOf(any) => list(any, " or "),
            Authorization::ByRequest(some) => {
                format!("depends on the request: {}", list(some, ", "))
            }
        };
        writeln!(
            page,
            "| {} | {} | {versions} | {permission} |",
            *key as i16,
            key.name()
        )
        .unwrap();
    }
}

fn list(permissions: &[Permission], separator: &str) -> String {
    let text = |Permission {
                    operation,
                    resource_type,
                }: &Permission| format!("{operation:?} on {resource_type:?}");
    permissions
        .iter()
        .map(text)
        .collect::<Vec<_>>()
        .join(separator)
}

#[test]
fn the_reference_page_is_fresh() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/apis.md");
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        fs::write(&path, page()).unwrap();
    }
    let committed = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page(),
        "docs/reference/apis.md is stale: run this test with MAINSTEM_WRITE_DOCS=1"
    );
}
