use super::problems;
use std::fs;

const SOURCES: &str = "crates/server/broker/src/";
const LIB: &str = "//! | layer | what it has |
//! |---|---|
//! | `context`, `cluster`, `partitions` | no `server` |
//! | `coordinators`, `api`, `server` | the rest |
mod api; mod server; #[cfg(test)] mod testing; pub use server::{broker::Broker as Node};";

/// Checks a broker of these files. Each expected text is part of one problem.
#[track_caller]
fn check(files: &[(&str, &str)], expected: &[&str]) {
    let always = [
        ("lib", LIB),
        ("testing", "use crate::Node;"),
        ("server/broker", ""),
    ];
    let file = |(name, text): &(&str, &str)| (format!("{SOURCES}{name}.rs"), (*text).to_owned());
    let found = problems(&always.iter().chain(files).map(file).collect::<Vec<_>>());
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    assert!(
        found
            .iter()
            .zip(expected)
            .all(|(problem, part)| problem.contains(part)),
        "{found:#?}"
    );
}

#[test]
fn a_layer_uses_only_those_before_it() {
    check(
        &[("api/a", "use crate::{cluster::x::Y, context::{self, z}};")],
        &[],
    );
    for code in [
        "use crate::server::broker::Broker;",
        "use crate::{context::a, server::{broker::{self, B}}};",
        "use super::super::server::broker;",
        "mod inner { use super::super::super::server::broker; }",
        "fn f<'a>(_: &'a str) { g('\"', '{', '\\'', \"\\\"\"); crate::server::broker::start::<u8>() }",
        "macro_rules! m { () => { $crate::server::broker::X } }",
        "use crate::Node;",
        "#[cfg(test)] mod tests { fn f() {} } use crate::Node;",
        "struct S { #[cfg(test)] a: u8, b: crate::Node }",
    ] {
        check(
            &[("api/a", code)],
            &["api/a.rs: `api` uses `server::broker`"],
        );
    }
    check(&[("state", "")], &["state.rs: is in no layer"]);
}

#[test]
fn comments_strings_and_tests_are_free() {
    for code in [
        "//! [`crate::Node`]\n/* crate::Node */",
        "const A: [&str; 2] = [\"crate::Node\", r#\"\" crate::Node\"#];",
        "#[cfg(test)] mod tests { use crate::Node; }",
        "#[cfg(all(test, unix))] mod tests { fn f() { crate::Node::start(); } }",
    ] {
        check(&[("api/a", code)], &[]);
    }
    check(
        &[
            ("api/a", "#[cfg(test)] mod tests;"),
            ("api/a/tests", "use crate::Node;"),
        ],
        &[],
    );
}

#[test]
fn modules_of_a_layer_form_no_circle() {
    let a = ("api/a", "mod child; use child::X; use super::b::B;");
    let b = ("api/b", "use crate::api::c;");
    check(
        &[a, b, ("api/c", ""), ("api/a/child", "use super::*;")],
        &[],
    );
    check(
        &[a, b, ("api/c", "use super::a::child::X;")],
        &["api::a -> api::b -> api::c -> api::a"],
    );
    check(
        &[a, ("api/b", ""), ("api/b/child", "use super::super::a;")],
        &["api::a -> api::b -> api::a"],
    );
    check(
        &[
            ("api", "mod a; struct S(a::A);"),
            ("api/a", "use super::S;"),
        ],
        &["api -> api::a -> api"],
    );
}

#[test]
fn imports_that_hide_modules_are_refused() {
    for code in [
        "use super::*;",
        "use crate::*;",
        "use crate::api;",
        "use crate::{self as root};",
    ] {
        check(&[("api/a", code)], &["name the modules"]);
    }
}

/// The rule must understand the real code, or it would find nothing.
#[test]
fn a_circle_in_the_real_broker_is_found() {
    let root = crate::workspace::root();
    let mut files = Vec::new();
    let mut paths = vec![root.join(SOURCES)];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(
                fs::read_dir(path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else {
            let name = path.strip_prefix(root).unwrap().display().to_string();
            files.push((name, fs::read_to_string(path).unwrap_or_default()));
        }
    }

    assert_eq!(problems(&files), [""; 0]);
    let (_, text) = files
        .iter_mut()
        .find(|(name, _)| name.ends_with("api/services.rs"))
        .unwrap();
    text.push_str("use super::dispatch;");
    assert!(
        problems(&files)
            .iter()
            .any(|problem| problem.contains("circle"))
    );
}

#[test]
fn the_files_of_a_layer_that_is_one_module_may_use_each_other_but_no_later_layer() {
    let files = [
        (
            "lib",
            "//! | layer |\n//! | `engine` (each one module) |\n//! | `server` |",
        ),
        ("engine", "mod apply; use apply::Action;"),
        (
            "engine/apply",
            "use super::Engine; use crate::server::Server;",
        ),
    ];
    let files = files.map(|(name, text)| (format!("{SOURCES}{name}.rs"), text.to_owned()));

    let found = problems(&files);
    assert_eq!(found.len(), 1, "{found:#?}");
    assert!(found[0].contains("`engine` uses `server`"), "{found:#?}");
}

#[test]
fn the_modules_of_a_group_form_no_circle() {
    let with_parent = |text| {
        [
            ("api/group", text),
            ("api/group/a", "use super::b::B;"),
            ("api/group/b", "use super::a::A;"),
        ]
    };

    check(
        &with_parent("mod a; pub(crate) mod b;"),
        &["api::group::a -> api::group::b -> api::group::a"],
    );
    check(&with_parent("mod a; mod b; struct Whole;"), &[]);
}
