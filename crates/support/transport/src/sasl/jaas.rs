//! Parses `sasl.jaas.config`: one login module with its options, as in
//! `org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="secret";`
use std::{collections::BTreeMap, fmt};

/// A login module with its options. `Debug` does not show their values.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Jaas {
    /// The whole name of the class.
    pub class: String,
    /// The last part of the class name, such as `PlainLoginModule`.
    pub module: String,
    /// The options by name, such as `username`.
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for Jaas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jaas")
            .field("module", &self.module)
            .finish_non_exhaustive()
    }
}

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

impl Jaas {
    /// Parses the text. The error does not repeat any of it, because it contains passwords.
    pub fn parse(text: &str) -> Result<Self, String> {
        let expected =
            |what: &str| format!("a login module, `required`, options and `;`, but {what}");
        let mut tokens = tokens(text, sign).map_err(expected)?.into_iter();
        let module = Self::read(&mut tokens).map_err(expected)?;
        match tokens.next() {
            None => Ok(module),
            Some(_) => Err(expected("there is more than one module")),
        }
    }

    /// Parses a JAAS file: sections such as `KafkaServer { MODULE required OPTIONS; };`. Returns
    /// the modules of each section.
    pub fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<Self>>, String> {
        let expected = |what: &str| {
            format!("sections such as `KafkaServer {{ MODULE required OPTIONS; }};`, but {what}")
        };
        let mut tokens = tokens(text, sign_in_file)
            .map_err(expected)?
            .into_iter()
            .peekable();
        let mut sections = BTreeMap::new();

        while let Some(first) = tokens.next() {
            let (Token::Word(name), Some(Token::Open)) = (first, tokens.next()) else {
                return Err(expected("a section does not begin with a name and `{`"));
            };
            let mut modules = Vec::new();
            while tokens.next_if_eq(&Token::Close).is_none() {
                modules.push(Self::read(&mut tokens).map_err(expected)?);
            }
            tokens.next_if_eq(&Token::Semicolon);
            if sections.insert(name, modules).is_some() {
                return Err(expected("two sections have the same name"));
            }
        }
        Ok(sections)
    }

    fn read(tokens: &mut impl Iterator<Item = Token>) -> Result<Self, &'static str> {
        let Some(Token::Word(class)) = tokens.next() else {
            return Err("the module is missing");
        };
        let module = class.rsplit('.').next().unwrap_or_default().to_owned();
        let is_flag = |word: &str| FLAGS.iter().any(|known| known.eq_ignore_ascii_case(word));
        if !matches!(tokens.next(), Some(Token::Word(flag)) if is_flag(&flag)) {
            return Err("`required` is missing after the module");
        }

        let mut options = BTreeMap::new();
        loop {
            match tokens.next() {
                None | Some(Token::Close) => return Err("the `;` is missing"),
                Some(Token::Semicolon) => {
                    return Ok(Self {
                        class,
                        module,
                        options,
                    });
                }
                Some(name) => match (name, tokens.next(), tokens.next()) {
                    (Token::Word(name), Some(Token::Equals), Some(Token::Word(value))) => {
                        options.insert(name, value);
                    }
                    _ => return Err("an option is not NAME=VALUE"),
                },
            }
        }
    }
}

#[derive(PartialEq, Eq)]
enum Token {
    /// A word, without its quotes.
    Word(String),
    Equals,
    Semicolon,
    Open,
    Close,
}

/// Splits the text as Java's `JaasConfig` does, except that a word without quotes can contain any
/// other character.
fn tokens(text: &str, sign: fn(char) -> Option<Token>) -> Result<Vec<Token>, &'static str> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if rest.starts_with("//") {
            rest = rest.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some(comment) = rest.strip_prefix("/*") {
            (_, rest) = comment.split_once("*/").ok_or("a comment does not end")?;
        } else if matches!(c, '"' | '\'') {
            let (word, after) = quoted(&rest[1..], c).ok_or("a quote does not end")?;
            tokens.push(Token::Word(word));
            rest = after;
        } else if let Some(sign) = sign(c) {
            tokens.push(sign);
            rest = &rest[1..];
        } else if c.is_whitespace() {
            rest = rest.trim_start();
        } else {
            let ends = |(at, c): (usize, char)| {
                let is_comment = rest[at..].starts_with("//") || rest[at..].starts_with("/*");
                is_comment || c.is_whitespace() || matches!(c, '"' | '\'') || sign(c).is_some()
            };
            let end = rest
                .char_indices()
                .find(|&indexed| ends(indexed))
                .map_or(rest.len(), |(at, _)| at);
            tokens.push(Token::Word(rest[..end].to_owned()));
            rest = &rest[end..];
        }
    }
    Ok(tokens)
}

fn sign(c: char) -> Option<Token> {
    match c {
        '=' => Some(Token::Equals),
        ';' => Some(Token::Semicolon),
        _ => None,
    }
}

fn sign_in_file(c: char) -> Option<Token> {
    match c {
        '{' => Some(Token::Open),
        '}' => Some(Token::Close),
        _ => sign(c),
    }
}

/// Returns the text up to the closing `quote`, and the rest after it.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut word = String::new();
    let mut rest = text;
    loop {
        let c = rest.chars().next()?;
        rest = &rest[c.len_utf8()..];
        if c == quote {
            return Some((word, rest));
        }
        if c == '\\' {
            let (meant, length) = escaped(rest)?;
            word.push(meant);
            rest = &rest[length..];
        } else {
            word.push(c);
        }
    }
}

/// Returns the character that an escape stands for, and the length of the escape. `text` begins
/// after the backslash.
fn escaped(text: &str) -> Option<(char, usize)> {
    let digits = text
        .bytes()
        .take_while(|digit| matches!(digit, b'0'..=b'7'))
        .count();

    // The largest octal escape is `\377`.
    let digits = digits.min(if text.starts_with(['0', '1', '2', '3']) {
        3
    } else {
        2
    });
    if let Ok(octal) = u8::from_str_radix(&text[..digits], 8) {
        return Some((octal.into(), digits));
    }

    let c = text.chars().next()?;
    let meant = match c {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        other => other,
    };
    Some((meant, c.len_utf8()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_modules_with_options() {
        for (text, module, options) in [
            (
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" \
                 password=\"a b;\\\"c\\\\\";",
                "PlainLoginModule",
                &[("password", "a b;\"c\\"), ("username", "alice")][..],
            ),
            (
                " ScramLoginModule REQUIRED\n username=u password=p tokenauth=true ; ",
                "ScramLoginModule",
                &[("password", "p"), ("tokenauth", "true"), ("username", "u")],
            ),
            (
                "x.OAuthBearerLoginModule required;",
                "OAuthBearerLoginModule",
                &[],
            ),
            ("M required a=\"\" b=\"=\";", "M", &[("a", ""), ("b", "=")]),
            (
                "M required username='a b' password='x;\"y';",
                "M",
                &[("password", "x;\"y"), ("username", "a b")],
            ),
            (
                "M required username = \"a\" b= 'c' d ='e';",
                "M",
                &[("b", "c"), ("d", "e"), ("username", "a")],
            ),
            (
                "/* who\n; */ M // 'how\nrequired a='/*//';",
                "M",
                &[("a", "/*//")],
            ),
            (
                "M required a=x/y b='\\t\\n\\101\\1018\\477\\'\\q';",
                "M",
                &[("a", "x/y"), ("b", "\t\nAA8'7'q")],
            ),
        ] {
            let jaas = Jaas::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            let found: Vec<_> = jaas
                .options
                .iter()
                .map(|(k, v)| (k.as_str(), v.as_str()))
                .collect();
            assert_eq!(
                (jaas.module.as_str(), &found[..]),
                (module, options),
                "{text}"
            );
        }
    }

    #[test]
    fn reads_the_sections_of_a_file() {
        let text = "// users\r\nKafkaServer{\r\n a.M required user_a=\"}\";\r\n b.N required;\r\n};\r\nClient {}";
        let sections = Jaas::parse_file(text).unwrap();
        let classes: Vec<_> = sections["KafkaServer"]
            .iter()
            .map(|module| &module.class)
            .collect();
        assert_eq!(classes, ["a.M", "b.N"]);
        assert_eq!(sections["KafkaServer"][0].options["user_a"], "}");
        assert!(sections["Client"].is_empty());

        for (text, said) in [
            ("M required;", "does not begin with a name and `{`"),
            ("A { M required a=b };", "the `;` is missing"),
            ("A { M required;", "the module is missing"),
            ("A {}; A {};", "the same name"),
        ] {
            assert!(
                Jaas::parse_file(text).unwrap_err().ends_with(said),
                "{text}"
            );
        }
    }

    #[test]
    fn says_what_is_missing() {
        for (text, said) in [
            ("", "the module is missing"),
            ("M username=a;", "`required` is missing after the module"),
            ("M required username=a", "the `;` is missing"),
            ("M required username=\"a;", "a quote does not end"),
            ("M required username='a\";", "a quote does not end"),
            ("M required username;", "an option is not NAME=VALUE"),
            ("M required username=;", "an option is not NAME=VALUE"),
            ("M required username='a'b;", "an option is not NAME=VALUE"),
            (
                "M required username \"=\" a;",
                "an option is not NAME=VALUE",
            ),
            ("M required password=a==;", "an option is not NAME=VALUE"),
            ("M required a=b; /* never ends", "a comment does not end"),
            ("M required; N required;", "there is more than one module"),
        ] {
            let error = Jaas::parse(text).err().unwrap_or_else(|| panic!("{text}"));
            assert!(error.ends_with(said), "{text}: {error}");
        }
    }
}
