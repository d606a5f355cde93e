//! Pure: turns a Kerberos principal into the name of a user, by
//! `sasl.kerberos.principal.to.local.rules`.
use java::regex::{AnchoredPattern, Pattern};

const KEY: &str = "sasl.kerberos.principal.to.local.rules";
const FORM: &str = "expected `DEFAULT` or `RULE:[COUNT:FORMAT](FILTER)s/FROM/TO/`, which `g`, and \
     `/L` or `/U` may follow";

pub(super) struct ShortNames {
    rules: Vec<Rule>,
    default_realm: String,
}

enum Rule {
    /// Takes the first component of principals in the default realm.
    Default,
    Rewrite(Box<Rewrite>),
}

struct Rewrite {
    /// How many components a principal must have before its realm.
    components: usize,
    /// `$0` is the realm, and `$1` and `$2` are the components.
    format: String,
    filter: Option<AnchoredPattern>,
    substitution: Option<Substitution>,
    change_case: fn(&str) -> String,
}

struct Substitution {
    from: Pattern,
    to: String,
    is_global: bool,
}

impl ShortNames {
    pub(super) fn parse(rules: &[String], default_realm: String) -> Result<Self, String> {
        let parse = |text: &String| match text.trim() {
            "DEFAULT" => Ok(Rule::Default),
            text => Rewrite::parse(text)
                .map(|rewrite| Rule::Rewrite(Box::new(rewrite)))
                .map_err(|reason| format!("`{KEY}` cannot have `{text}`: {reason}")),
        };
        Ok(Self {
            rules: rules.iter().map(parse).collect::<Result<_, _>>()?,
            default_realm,
        })
    }

    pub(super) fn apply(&self, principal: &str) -> Result<String, String> {
        let (name, realm) = principal
            .split_once('@')
            .unwrap_or((principal, &self.default_realm));
        let parts: Vec<_> = [realm].into_iter().chain(name.split('/')).collect();
        // A backslash escapes a separator, which would be taken for a real one.
        if parts.len() > 3 || principal.contains('\\') {
            return Err(format!(
                "`{principal}` is not NAME@REALM or NAME/HOST@REALM"
            ));
        }

        for rule in &self.rules {
            let short = match rule {
                Rule::Default => (realm == self.default_realm).then(|| parts[1].to_owned()),
                Rule::Rewrite(rewrite) => rewrite.apply(&parts)?,
            };
            match short {
                Some(short) if short.is_empty() || short.contains(['/', '@']) => {
                    return Err(format!(
                        "`{KEY}` turns `{principal}` into the invalid `{short}`"
                    ));
                }
                Some(short) => return Ok(short),
                None => {}
            }
        }
        Err(format!("no rule of `{KEY}` matches `{principal}`"))
    }
}

impl Rewrite {
    fn parse(text: &str) -> Result<Self, String> {
        let (head, mut rest) = text
            .strip_prefix("RULE:[")
            .and_then(|it| it.split_once(']'))
            .ok_or(FORM)?;
        let (count, format) = head.split_once(':').ok_or(FORM)?;
        let components = usize::from(count.parse::<u8>().map_err(|_| FORM)?);
        expand(format, &vec![""; components + 1])?;

        let mut filter = None;
        if let Some((source, after)) = rest.strip_prefix('(').and_then(|it| it.split_once(')')) {
            filter = Some(AnchoredPattern::new(source).map_err(|error| error.to_string())?);
            rest = after;
        }

        let mut substitution = None;
        if let ["s", from, to, after] = rest.splitn(4, '/').collect::<Vec<_>>()[..] {
            let from = Pattern::new(from).map_err(|error| error.to_string())?;
            from.check_replacement(to)
                .map_err(|error| error.to_string())?;
            substitution = Some(Substitution {
                from,
                to: to.to_owned(),
                is_global: after.starts_with('g'),
            });
            rest = after.strip_prefix('g').unwrap_or(after);
        }

        let change_case: fn(&str) -> String = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(FORM.to_owned()),
        };
        Ok(Self {
            components,
            format: format.to_owned(),
            filter,
            substitution,
            change_case,
        })
    }

    /// `parts` are the realm and the components. Returns `None` if the rule does not match.
    fn apply(&self, parts: &[&str]) -> Result<Option<String>, String> {
        if parts.len() != self.components + 1 {
            return Ok(None);
        }
        let failed = |error| format!("`{KEY}` fails: {error}");
        let text = expand(&self.format, parts)?;
        if let Some(filter) = &self.filter
            && !filter.matches(&text).map_err(failed)?
        {
            return Ok(None);
        }

        let replaced = match &self.substitution {
            Some(it) if it.is_global => it.from.replace_all(&text, &it.to),
            Some(it) => it.from.replace_first(&text, &it.to),
            None => Ok(text),
        };
        Ok(Some((self.change_case)(&replaced.map_err(failed)?)))
    }
}

/// Replaces each `$N` with that part.
fn expand(format: &str, parts: &[&str]) -> Result<String, String> {
    let mut pieces = format.split('$');
    let mut expanded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = &piece[..piece.len() - rest.len()];
        let part = number
            .parse()
            .ok()
            .and_then(|index: usize| parts.get(index));
        expanded.push_str(part.ok_or_else(|| format!("the principal has no part `${number}`"))?);
        expanded.push_str(rest);
    }
    Ok(expanded)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rules: &str) -> Result<ShortNames, String> {
        let rules: Vec<_> = rules.split(',').map(str::to_owned).collect();
        ShortNames::parse(&rules, "HOME".to_owned())
    }

    #[test]
    fn the_first_rule_that_matches_counts() {
        for (rules, principal, expected) in [
            ("DEFAULT", "kafka/host@HOME", Some("kafka")),
            ("DEFAULT", "ann@AWAY", None),
            ("DEFAULT", "a/b/c@HOME", None),
            ("DEFAULT", r"ann\@HOME@AWAY", None),
            ("RULE:[1:$1@$0](.*@AWAY)s/@.*///L", "Ann@AWAY", Some("ann")),
            ("RULE:[1:$1@$0](.*@AWAY)s/@.*//", "ann@AWAYS", None),
            ("RULE:[2:$2-$1]s/a/o/g/U,DEFAULT", "a/ba@X", Some("BO-O")),
            ("RULE:[2:$2],DEFAULT", "ann@HOME", Some("ann")),
            ("RULE:[1:$1@$0],DEFAULT", "ann@HOME", None),
        ] {
            let short = parse(rules).unwrap().apply(principal);
            assert_eq!(short.ok().as_deref(), expected, "{rules} {principal}");
        }
    }

    #[test]
    fn a_malformed_rule_is_refused() {
        for rule in [
            "default",
            "RULE:[1:$2]",
            "RULE:[1:$1]s/a",
            "RULE:[1:$1]([)",
            "RULE:[:a]",
        ] {
            assert!(parse(rule).is_err(), "{rule}");
        }
    }
}
