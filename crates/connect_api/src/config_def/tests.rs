use super::*;

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn definition() -> ConfigDef {
    ConfigDef::new()
        .define(
            Key::new("file", Type::String)
                .importance(Importance::High)
                .non_empty()
                .group("File", 1),
        )
        .define(
            Key::new("batch.size", Type::Int)
                .default("2000")
                .at_least(1)
                .at_most(10_000),
        )
        .define(
            Key::new("mode", Type::String)
                .default("bulk")
                .one_of(&["bulk", "incrementing"]),
        )
        .define(Key::new("tables", Type::List).default(""))
        .define(Key::new("factor", Type::Double).default("1"))
        .define(Key::new("validate", Type::Boolean).default("true"))
        .define(Key::new("password", Type::Password).optional())
}

/// Checks the error that a value of a key causes.
#[track_caller]
fn check(key: &str, value: &str, expected: Option<&str>) {
    let error = definition()
        .parse(&settings(&[("file", "a"), (key, value)]))
        .err();
    assert_eq!(
        error.map(|error| error.to_string()).as_deref(),
        expected,
        "{key}={value}"
    );
}

#[test]
fn wrong_values_are_refused_with_kafkas_words() {
    check("batch.size", " 5 ", None);
    check("mode", "incrementing", None);
    check("validate", "TRUE", None);
    check(
        "file",
        "",
        Some("Invalid value  for configuration file: String must be non-empty"),
    );
    check(
        "batch.size",
        "ten",
        Some("Invalid value ten for configuration batch.size: Not a number of type INT"),
    );

    let min = "Invalid value 0 for configuration batch.size: Value must be at least 1";
    check("batch.size", "0", Some(min));
    check(
        "mode",
        "bulky",
        Some(
            "Invalid value bulky for configuration mode: String must be one of: bulk, incrementing",
        ),
    );

    let boolean =
        "Invalid value yes for configuration validate: Expected value to be either true or false";
    check("validate", "yes", Some(boolean));
    let missing = definition()
        .parse(&Settings::new())
        .expect_err("a required setting is absent");
    assert_eq!(
        missing.to_string(),
        "Missing required configuration \"file\" which has no default value."
    );
}

#[test]
fn values_are_parsed_by_their_type() {
    let given = settings(&[
        ("file", "a"),
        ("tables", "x, y"),
        ("factor", "0.5"),
        ("other", "kept"),
    ]);
    let config = definition().parse(&given).expect("the settings are right");
    assert_eq!(config.list("tables"), ["x", "y"]);
    assert_eq!(
        (
            config.double("factor"),
            config.int("batch.size"),
            config.boolean("validate")
        ),
        (0.5, 2000, true)
    );
    assert_eq!(config.password("password"), None);
    assert_eq!(config.settings()["other"], "kept");
}

#[test]
fn passwords_are_not_shown() {
    let given = settings(&[("file", "a"), ("password", "secret-1")]);
    let config = definition().parse(&given).expect("the settings are right");
    assert_eq!(
        config.password("password").expect("it is set").reveal(),
        "secret-1"
    );
    assert!(!format!("{config:?}").contains("secret-1"));

    let refusing = ConfigDef::new()
        .define(Key::new("password", Type::Password).check(|_| Err("too short".into())));
    let error = refusing
        .parse(&given)
        .expect_err("the check refuses everything");
    assert_eq!(
        error.to_string(),
        "Invalid value [hidden] for configuration password: too short"
    );

    let shown = serde_json::to_string(&definition().validate(&given)).expect("it can be shown");
    assert!(
        !shown.contains("secret-1") && shown.contains("[hidden]"),
        "{shown}"
    );
}

#[test]
fn misspelled_keys_get_a_suggestion() {
    let check = |pairs: &[(&str, &str)]| {
        let found = definition().misspelled(&settings(pairs));
        found
            .into_iter()
            .flat_map(|info| info.value.errors)
            .collect::<Vec<_>>()
    };

    let error = "Configuration is not defined: bacth.size, did you mean batch.size?";
    assert_eq!(check(&[("file", "a"), ("bacth.size", "1")]), [error]);
    let error = "Configuration is not defined: batch.sizes, did you mean batch.size?";
    assert_eq!(
        check(&[("file", "a"), ("batch.size", "5"), ("batch.sizes", "1")]),
        [error]
    );
    assert!(
        check(&[("file", "a"), ("batch.size", "5"), ("batch.sizing", "1")]).is_empty(),
        "the right one is set, and this is another word"
    );
    assert!(check(&[("file", "a"), ("something.else", "1")]).is_empty());
    assert!(check(&[("file", "a"), ("_batch.size", "1"), ("#file", "b")]).is_empty());
}

#[test]
fn answers_have_kafkas_form() {
    let definition = ConfigDef::new().define(
        Key::new("file", Type::String)
            .importance(Importance::High)
            .doc("The file.")
            .group("File", 1)
            .width(Width::Long),
    );

    let infos = ConfigInfos::new("FileStreamSource", definition.validate(&Settings::new()));
    let expected = serde_json::json!({
        "name": "FileStreamSource", "error_count": 1, "groups": ["File"],
        "configs": [{
            "definition": {
                "name": "file", "type": "STRING", "required": true, "default_value": null, "importance": "HIGH",
                "documentation": "The file.", "group": "File", "width": "LONG", "display_name": "file",
                "dependents": [], "order_in_group": 1
            },
            "value": {
                "name": "file", "value": null, "recommended_values": [],
                "errors": ["Missing required configuration \"file\" which has no default value."], "visible": true
            }
        }]
    });
    assert_eq!(
        serde_json::to_value(&infos).expect("it can be shown"),
        expected
    );
}

#[test]
fn embedded_settings_have_the_prefix() {
    let inner = ConfigDef::new().define(Key::new("field", Type::String).dependents(&["other"]));
    let definition = ConfigDef::new().embed("transforms.a.", "Transforms: a", 2, &inner);
    let key = definition
        .get("transforms.a.field")
        .expect("it was embedded");
    assert_eq!(key.group, Some(("Transforms: a".to_owned(), 2)));
    assert_eq!(key.dependents, ["transforms.a.other"]);
}

/// Returns the keys without effect, or the refused ones.
fn review(definition: &ConfigDef, pairs: &[(&str, &str)]) -> Result<String, String> {
    match definition.review(&settings(pairs)) {
        Ok(notices) => Ok(notices.into_iter().map(|notice| notice.key).collect()),
        Err(refusals) => Err(refusals.0.into_iter().map(|refusal| refusal.key).collect()),
    }
}

#[test]
fn only_a_plugin_with_a_policy_refuses_unknown_settings() {
    let given = [("file", "a"), ("ssl.mode", "require")];
    assert_eq!(review(&definition(), &given), Ok("ssl.mode".to_owned()));
    assert_eq!(
        review(&definition().with_policy(Policy::new()), &given),
        Err("ssl.mode".to_owned())
    );
    assert_eq!(
        review(
            &definition().with_policy(Policy::new().obey(["ssl.*"])),
            &given
        ),
        Ok(String::new())
    );
}

#[test]
fn embedded_definitions_keep_their_rules() {
    let inner = definition()
        .with_policy(Policy::new().without_effect(["factor", "batchsize"], "no reason"));
    let inner = inner.with_review(|settings| {
        let refused = |file: &String| Verdict::Refused(Refusal::new("file", file, "no reason"));
        settings.get("file").map(refused).into_iter().collect()
    });
    assert!(
        inner
            .misspelled(&settings(&[("batchsize", "1")]))
            .is_empty()
    );

    let outer = ConfigDef::new().embed("inner.", "Inner", 1, &inner);
    assert_eq!(
        review(&outer, &[("inner.factor", "2")]),
        Ok("inner.factor".to_owned())
    );
    assert_eq!(
        review(&outer, &[("inner.file", "a")]),
        Err("inner.file".to_owned())
    );
}
