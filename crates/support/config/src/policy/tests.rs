use super::*;

fn policy() -> Policy {
    let producer = Policy::new()
        .obey(["acks"])
        .refuse(["interceptor.classes"], "no classes")
        .without_effect_if(
            "interceptor.classes",
            |class| class == "Metrics",
            "no metrics",
        );
    Policy::new()
        .obey(["listeners", "errors.*"])
        .without_effect(["errors.log.*", "plugin.path"], "not needed")
        .obey(["errors.log.enable"])
        .refuse(["ssl.key.password"], "no TLS")
        .refuse_unless("authentication.method", &["NONE"], "no authentication")
        .include("producer.", &producer)
}

/// `expected` is the message, or empty for a setting that is obeyed.
#[track_caller]
fn check(key: &str, value: &str, expected: &str) {
    let message = match policy().judge(key, value) {
        Verdict::Obeyed => String::new(),
        Verdict::NoEffect(notice) => notice.to_string(),
        Verdict::Refused(refusal) => refusal.to_string(),
    };
    assert_eq!(message, expected);
}

#[test]
fn the_most_specific_pattern_decides() {
    check("errors.tolerance", "all", "");
    check(
        "errors.log.include.messages",
        "true",
        "`errors.log.include.messages` has no effect: not needed",
    );
    check("errors.log.enable", "true", "");
    check("producer.acks", "all", "");
    check(
        "producer.interceptor.classes",
        "A",
        "cannot use `producer.interceptor.classes=A`: no classes",
    );
    check(
        "producer.interceptor.classes",
        "Metrics",
        "`producer.interceptor.classes` has no effect: no metrics",
    );
}

#[test]
fn a_value_that_asks_for_nothing_is_not_refused() {
    check(
        "authentication.method",
        "BASIC",
        "cannot use `authentication.method=BASIC`: no authentication",
    );
    check("authentication.method", " none ", "");
    check("authentication.method", "", "");
}

#[test]
fn an_unknown_setting_is_named_unless_it_protects_data() {
    check(
        "listners",
        "x",
        "`listners` has no effect: unknown setting, did you mean `listeners`?",
    );
    check("author", "x", "`author` has no effect: unknown setting");
    check(
        "requireSSL",
        "false",
        "`requireSSL` has no effect: unknown setting",
    );
    check(
        "x.security.protocol",
        "PLAINTEXT",
        "`x.security.protocol` has no effect: unknown setting",
    );

    for key in [
        "requireSSL",
        "field_denylist",
        "rest.auth.realm",
        "autentication.method",
    ] {
        assert!(
            matches!(policy().judge(key, "true"), Verdict::Refused(_)),
            "{key}"
        );
    }

    assert!(matches!(
        policy().strict().judge("author", "x"),
        Verdict::Refused(_)
    ));
}

#[test]
fn a_message_is_one_short_line_without_secrets() {
    check(
        "ssl.key.password",
        "hunter2",
        "cannot use `ssl.key.password`: no TLS",
    );
    check("a\nb", "x", "`a\\nb` has no effect: unknown setting");
    check(
        &"x".repeat(1 << 20),
        "x",
        &format!("`{}...` has no effect: unknown setting", "x".repeat(200)),
    );
}

#[test]
fn a_review_returns_all_refusals() {
    let settings = [
        ("authentication.method", "BASIC"),
        ("plugin.path", "x"),
        ("ssl.key.password", "x"),
    ];
    let refused = policy().review(settings).unwrap_err().0;
    assert_eq!(
        refused.iter().map(|it| &it.key).collect::<Vec<_>>(),
        ["authentication.method", "ssl.key.password"]
    );
}

#[test]
fn a_typo_of_a_decisive_or_refused_setting_is_refused() {
    let policy = Policy::new()
        .obey(["processing.guarantee"])
        .refuse(["rest.extension.classes"], "no classes");
    for key in ["procesing.guarantee", "rest.extension.class"] {
        assert!(
            matches!(policy.judge(key, "x"), Verdict::Refused(_)),
            "{key}"
        );
    }
}
