use super::*;

fn providers(folder: &Path, more: &[(&str, &str)]) -> Result<Providers> {
    let folder = folder.display().to_string();
    let mut worker = Settings::from([
        ("config.providers".to_owned(), "file,dir,env".to_owned()),
        (
            "config.providers.file.class".to_owned(),
            "org.apache.kafka.common.config.provider.FileConfigProvider".to_owned(),
        ),
        (
            "config.providers.file.param.allowed.paths".to_owned(),
            folder,
        ),
        (
            "config.providers.dir.class".to_owned(),
            "DirectoryConfigProvider".to_owned(),
        ),
        (
            "config.providers.env.class".to_owned(),
            "EnvVarConfigProvider".to_owned(),
        ),
        (
            "config.providers.env.param.allowlist.pattern".to_owned(),
            "CARGO_.*".to_owned(),
        ),
    ]);
    worker.extend(
        more.iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    Providers::new(&worker)
}

#[test]
fn references_are_replaced_by_what_they_name() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    fs::write(
        folder.path().join("db.properties"),
        "user=alice\npassword: a b",
    )
    .unwrap();
    fs::write(folder.path().join("token"), "abc").unwrap();

    let providers = providers(folder.path(), &[]).unwrap();
    let check = |value: String, expected: std::result::Result<&str, &str>| {
        let found = providers.resolve(&[("key".to_owned(), value)].into());
        match (found, expected) {
            (Ok(found), Ok(expected)) => assert_eq!(found["key"], expected),
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{error}"),
            (found, expected) => panic!("{found:?} instead of {expected:?}"),
        }
    };
    check(
        format!("${{file:{path}/db.properties:user}}/${{dir:{path}:token}}!"),
        Ok("alice/abc!"),
    );
    check(
        format!("${{file:{path}/db.properties:password}}"),
        Ok("a b"),
    );
    check(
        "${env:CARGO_PKG_NAME}".to_owned(),
        Ok(env!("CARGO_PKG_NAME")),
    );
    check(
        "${topic}-${other:a:b} $".to_owned(),
        Ok("${topic}-${other:a:b} $"),
    );
    check(
        format!("${{file:{path}/db.properties:pin}}"),
        Err("has no key pin"),
    );

    let other = tempfile::NamedTempFile::new().unwrap();
    check(
        format!("${{file:{}:a}}", other.path().display()),
        Err("`allowed.paths` does not have"),
    );
    check(
        format!("${{dir:{path}:../token}}"),
        Err("not the name of a file"),
    );
    check(
        "${env:OTHER}".to_owned(),
        Err("does not allow the variable OTHER"),
    );
    check(
        "${env:CARGO_NOT_SET}".to_owned(),
        Err("CARGO_NOT_SET is not set"),
    );
}

#[test]
fn unknown_providers_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let error = providers(
        folder.path(),
        &[("config.providers.env.class", "EnvConfigProvider")],
    )
    .unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("did you mean EnvVarConfigProvider?"),
        "{error}"
    );
}
