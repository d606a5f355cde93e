//! Fills in `${provider:path:key}` in the settings of TLS and SASL, so that the broker's file needs
//! no secret (KIP-421).
//!
//! Only values of the broker's own file are filled in. Otherwise whoever may change a setting could
//! read any file or variable.
use config::{Properties, Scope};
use std::{env, fs, path::Path};

/// Whether a key is that of a setting of TLS or SASL, of all listeners or of one.
pub(super) fn is_security_setting(key: &str) -> bool {
    let prefixes = ["ssl.", "sasl.", "ldap.", "mainstem.http.ssl."];
    config::lookup(Scope::Broker, key).is_ok_and(|setting| {
        prefixes
            .iter()
            .any(|prefix| setting.key.starts_with(prefix))
    })
}

/// Returns the values of `file` with their references filled in, under those of `dynamic`.
pub(crate) fn resolve(file: &Properties, dynamic: &Properties) -> Result<Properties, String> {
    let names = file
        .get("config.providers")
        .into_iter()
        .flat_map(|names| names.split(','))
        .map(str::trim);
    let mut resolved = file.clone();

    for name in names {
        let begin = format!("${{{name}:");
        if let Some((key, _)) = dynamic.iter().find(|(_, value)| value.contains(&begin)) {
            return Err(format!(
                "`{key}` has `{begin}...}}`, which is filled in only in the broker's file"
            ));
        }

        let class = file
            .get(&format!("config.providers.{name}.class"))
            .map_or("", |class| class.trim());
        for (key, value) in resolved
            .iter_mut()
            .filter(|(key, value)| value.contains(&begin) && is_security_setting(key))
        {
            let filled = fill(value, &begin, |reference| look_up(name, class, reference));
            *value = filled.map_err(|reason| format!("`{key}` cannot be filled in: {reason}"))?;
            config::check_override(key, value).map_err(|error| error.to_string())?;
        }
    }

    resolved.extend(dynamic.clone());
    Ok(resolved)
}

/// Replaces each `BEGIN reference }`.
pub(super) fn fill(
    mut text: &str,
    begin: &str,
    look_up: impl Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::new();
    while let Some((before, rest)) = text.split_once(begin)
        && let Some((reference, after)) = rest.split_once('}')
    {
        filled += before;
        filled += &look_up(reference)?;
        text = after;
    }
    Ok(filled + text)
}

fn look_up(provider: &str, class: &str, reference: &str) -> Result<String, String> {
    let (path, key) = reference.split_once(':').unwrap_or(("", reference));
    let read = |path: &Path| {
        fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
    };
    match class.strip_prefix("org.apache.kafka.common.config.provider.") {
        Some("EnvVarConfigProvider") => {
            env::var(key).map_err(|_| format!("the variable {key} is not set"))
        }
        Some("DirectoryConfigProvider") => read(&Path::new(path).join(key))
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
        Some("FileConfigProvider") => {
            let values = config::read_properties(&read(Path::new(path))?);
            let mut values = values.map_err(|error| match error {
                // The reason could quote a secret.
                config::Error::Syntax { line, .. } => {
                    format!("{path} is not a properties file in UTF-8; see its line {line}")
                }
                _ => format!("{path} is not a properties file"),
            })?;
            values
                .remove(key)
                .ok_or_else(|| format!("{path} has no `{key}`"))
        }
        _ => Err(format!(
            "`config.providers.{provider}.class` cannot be `{class}`: expected \
             FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider of the package \
             org.apache.kafka.common.config.provider"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_file_can_refer_to_secrets() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("secrets"), "\u{feff}key=hush\r\n").unwrap();
        let file = |value: &str| {
            let text = "config.providers=f, d\nconfig.providers.f.class=PACKAGE.FileConfigProvider\n\
                        config.providers.d.class=a.Vault\nlistener.name.a.ssl.key.password=";
            let text = text.replace("PACKAGE", "org.apache.kafka.common.config.provider") + value;
            config::parse_properties(&text.replace("DIR", &folder.path().display().to_string()))
                .unwrap()
        };

        let password = |value| {
            resolve(&file(value), &Properties::new())
                .map(|all| all["listener.name.a.ssl.key.password"].clone())
        };
        assert_eq!(
            password("a${f:DIR/secrets:key}b${x:y}").as_deref(),
            Ok("ahushb${x:y}")
        );

        for (value, said) in [
            ("${f:DIR/secrets:other}", "has no `other`"),
            ("${f:DIR/none:key}", "cannot read"),
            ("${d:key}", "cannot be `a.Vault`"),
        ] {
            assert!(password(value).unwrap_err().contains(said), "{value}");
        }

        let error = resolve(&file(""), &file("${f:DIR/secrets:key}")).unwrap_err();
        assert!(error.ends_with("only in the broker's file"), "{error}");
    }
}
