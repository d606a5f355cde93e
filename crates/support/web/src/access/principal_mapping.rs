//! Pure: turns the distinguished name of a certificate into the name of a principal
//! (`ssl.principal.mapping.rules`, KIP-371).
use java::regex::{AnchoredPattern, Pattern};

/// Rules such as `RULE:^CN=(.*?),.*$/$1/L, DEFAULT`. The first one that matches the whole name
/// counts.
#[derive(Debug)]
pub(super) struct MappingRules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    Default,
    Replace(Box<Replacement>),
}

#[derive(Debug)]
struct Replacement {
    whole: AnchoredPattern,
    pattern: Pattern,
    replacement: String,
    change_case: ChangeCase,
}

type ChangeCase = fn(&str) -> String;

impl MappingRules {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let bad = |expected| {
                format!("`ssl.principal.mapping.rules` cannot have `{rest}`: {expected}")
            };
            let (rule, after) = Rule::parse(rest).map_err(bad)?;
            let after = after.trim_start();
            let next = after.strip_prefix(',').or(after.is_empty().then_some(""));
            rest = next.ok_or_else(|| bad(FORM.to_owned()))?.trim_start();
            rules.push(rule);
        }
        Ok(Self(rules))
    }

    pub(super) fn apply(&self, name: &str) -> Result<String, String> {
        let failed = |error| format!("`ssl.principal.mapping.rules` fails for `{name}`: {error}");
        for rule in &self.0 {
            let Rule::Replace(rule) = rule else {
                return Ok(name.to_owned());
            };
            if rule.whole.matches(name).map_err(failed)? {
                return Ok((rule.change_case)(
                    &rule
                        .pattern
                        .replace_all(name, &rule.replacement)
                        .map_err(failed)?,
                ));
            }
        }

        Err(format!(
            "no rule of `ssl.principal.mapping.rules` matches `{name}`"
        ))
    }
}

const FORM: &str = "expected `DEFAULT` or `RULE:PATTERN/REPLACEMENT/`, which `L` or `U` may follow, with commas \
     between them";

impl Rule {
    /// Returns the first rule, and the text after it.
    fn parse(text: &str) -> Result<(Self, &str), String> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Self::Default, rest));
        }
        let (source, rest) = text
            .strip_prefix("RULE:")
            .and_then(up_to_slash)
            .ok_or(FORM)?;
        let (replacement, rest) = up_to_slash(rest).ok_or(FORM)?;
        let (change_case, rest): (ChangeCase, _) = match rest.split_at_checked(1) {
            Some(("L", rest)) => (str::to_lowercase, rest),
            Some(("U", rest)) => (str::to_uppercase, rest),
            _ => (str::to_owned, rest),
        };
        let whole = AnchoredPattern::new(source).map_err(|error| error.to_string())?;
        let pattern = Pattern::new(source).map_err(|error| error.to_string())?;
        let replacement = without_missing_groups(replacement, pattern.group_count());
        pattern
            .check_replacement(&replacement)
            .map_err(|error| error.to_string())?;
        Ok((
            Self::Replace(Box::new(Replacement {
                whole,
                pattern,
                replacement,
                change_case,
            })),
            rest,
        ))
    }
}

/// Splits at the first slash that no backslash escapes.
fn up_to_slash(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.char_indices();
    loop {
        match characters.next()? {
            (at, '/') => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => drop(characters.next()),
            _ => {}
        }
    }
}

/// As in Kafka, `$3` is plain text if the pattern has two groups.
fn without_missing_groups(replacement: &str, groups: usize) -> String {
    let mut escaped = String::new();
    for (at, character) in replacement.char_indices() {
        let group = || replacement[at + 1..].chars().next()?.to_digit(10);
        if character == '$'
            && !escaped.ends_with('\\')
            && group().is_some_and(|group| group as usize > groups)
        {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_name_counts() {
        let rules = r"RULE:^CN=(.*?),OU=Services.*$/$1/, RULE:^CN=(.*?),OU=(.*?),O=A\/B$/$1@$2/L ,
                      RULE:CN=(x+)/$1$2/U,DEFAULT";
        let rules = MappingRules::parse(rules).unwrap();
        for (name, expected) in [
            ("CN=Orders,OU=Services,O=A", "Orders"),
            ("CN=Ann,OU=Staff,O=A/B", "ann@staff"),
            ("CN=xx", "XX$2"),
            ("CN=xx,O=A", "CN=xx,O=A"),
        ] {
            assert_eq!(rules.apply(name).as_deref(), Ok(expected));
        }

        let error = MappingRules::parse("RULE:CN=a/a/")
            .unwrap()
            .apply("CN=b")
            .unwrap_err();
        assert!(error.starts_with("no rule"), "{error}");
    }

    #[test]
    fn a_malformed_rule_is_named() {
        for text in [
            "default",
            "RULE:a",
            "RULE:a/b",
            "RULE:a/b/X",
            "RULE:(/b/",
            "DEFAULT DEFAULT",
            "RULE:a/$/",
        ] {
            let error = MappingRules::parse(text).unwrap_err();
            assert!(error.contains(&format!("cannot have `{text}`")), "{error}");
        }
    }
}
