//! Pure: the body of a request.

use connect_api::{Error, Result, config_def::Config, record::Record};
use connector_support::service::{choice, endpoint, json, refusal};
use java::regex::Pattern;
use schema::data::Value;

pub(super) struct Format {
    pub is_json: bool,
    pub has_base64_decimals: bool,
    prefix: String,
    separator: String,
    suffix: String,
    replacements: Vec<(Pattern, String)>,
}

impl Format {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let is_json = choice::is(config, "request.body.format", "json");
        // White space counts here: a line break is a common separator.
        let exact = |key: &str| config.settings().get(key).map(String::as_str);
        let [open, close] = if is_json && config.boolean("batch.json.as.array") {
            ["[", "]"]
        } else {
            [""; 2]
        };
        let list = |key| {
            endpoint::text(config, key).map_or_else(Vec::new, |text| {
                text.split(config.string("regex.separator")).collect()
            })
        };
        let patterns = list("regex.patterns");
        let mut replacements = list("regex.replacements");
        if replacements.is_empty() && patterns.len() == 1 {
            replacements.push("");
        }

        if patterns.len() != replacements.len() {
            let message = format!(
                "has {} replacements for {} patterns",
                replacements.len(),
                patterns.len()
            );
            return Err(refusal("regex.replacements", message));
        }

        let replacement = |(pattern, replacement): (&str, &str)| match Pattern::new(pattern) {
            Ok(pattern) => Ok((pattern, replacement.to_owned())),
            Err(error) => Err(refusal(
                "regex.patterns",
                format!("has `{pattern}`: {error}"),
            )),
        };
        Ok(Self {
            is_json,
            has_base64_decimals: false,
            prefix: format!("{}{open}", exact("batch.prefix").unwrap_or_default()),
            separator: exact("batch.separator")
                .filter(|_| open.is_empty())
                .unwrap_or(",")
                .to_owned(),
            suffix: format!("{close}{}", exact("batch.suffix").unwrap_or_default()),
            replacements: patterns
                .into_iter()
                .zip(replacements)
                .map(replacement)
                .collect::<Result<_>>()?,
        })
    }

    pub(super) fn reads_keys(&self) -> bool {
        self.replacements
            .iter()
            .any(|(_, replacement)| replacement.contains("${key}"))
    }

    /// Returns a record's part of a body.
    pub(super) fn part(&self, record: &Record) -> Result<Vec<u8>> {
        let value = &record.value.value;
        let as_is = match value {
            Value::String(text) => Some(text.as_bytes()),
            _ => value.as_bytes(),
        };
        let is_json =
            |bytes: &&[u8]| serde_json::from_slice::<&serde_json::value::RawValue>(bytes).is_ok();
        let scalar = |out: &mut json::Json<'_>, value: &Value| {
            match value {
                Value::Decimal(number) if self.has_base64_decimals => {
                    out.scalar(&Value::Bytes(number.to_signed_bytes().into()));
                }
                _ => out.scalar(value),
            }
            Ok(())
        };

        let part = match as_is.filter(|bytes| !self.is_json || is_json(bytes)) {
            Some(bytes) => bytes.to_vec(),
            None => json::text(|out| json::write(out, record.value.view(), &scalar))?.into_bytes(),
        };
        if self.replacements.is_empty() {
            return Ok(part);
        }

        let mut text = String::from_utf8(part)
            .map_err(|_| Error::new("the value is no text, so regex.patterns cannot apply"))?;
        for (pattern, replacement) in &self.replacements {
            let mut replacement = replacement.replace("${topic}", &record.topic);
            if replacement.contains("${key}") {
                let key = json::name(record.key.view())
                    .replace('\\', "\\\\")
                    .replace('$', "\\$");
                replacement = replacement.replace("${key}", &key);
            }
            text = pattern
                .replace_all(&text, &replacement)
                .map_err(|error| Error::new(error.to_string()))?;
        }
        Ok(text.into_bytes())
    }

    pub(super) fn body(&self, parts: &[&[u8]]) -> Vec<u8> {
        [
            self.prefix.as_bytes(),
            &parts.join(self.separator.as_bytes()),
            self.suffix.as_bytes(),
        ]
        .concat()
    }
}
