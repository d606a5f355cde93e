//! Names with a schema. This dialect has one namespace, in which `shop.orders` is `` `SHOP.ORDERS` ``.
use super::{
    lexer::{Kind, Token, tokens},
    quoted,
};

/// What a statement does with a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRole {
    /// It creates, changes or drops the object.
    Defined,
    /// It reads or writes a stream or table. After `FROM`, a column can look the same.
    Source,
    /// It calls a function.
    Function,
}

/// Writes each `schema.name` as one quoted name, if `is_known` accepts that.
pub fn join_qualified_names(text: &str, is_known: &dyn Fn(&str, NameRole) -> bool) -> String {
    let mut joined = String::new();
    let mut copied = 0;
    // The token before a name, its three tokens, and the one after it.
    let mut window: [Option<Token<'_>>; 5] = [None; 5];

    let is_filler = |token: &Token<'_>| ["IF", "NOT", "EXISTS"].iter().any(|word| token.is(word));
    for token in tokens(text).filter(|token| !is_filler(token)) {
        window.rotate_left(1);
        window[4] = Some(token);
        let [
            Some(keyword),
            Some(schema),
            Some(dot),
            Some(name),
            Some(next),
        ] = window
        else {
            continue;
        };

        if dot.is(".")
            && schema.start >= copied
            && let Some(role) = role_of(keyword, next)
            && let (Some(first), Some(second)) = (folded(schema), folded(name))
        {
            let whole = format!("{first}.{second}");
            if is_known(&whole, role) {
                joined.extend([&text[copied..schema.start], quoted(&whole).as_str()]);
                copied = name.start + name.text.len();
            }
        }
    }
    joined + &text[copied..]
}

fn role_of(keyword: Token<'_>, next: Token<'_>) -> Option<NameRole> {
    let follows = |words: &str| words.split(' ').any(|word| keyword.is(word));
    if follows("STREAM TABLE FUNCTION AGGREGATE") {
        Some(NameRole::Defined)
    } else if keyword.is("FROM") && next.is("(") {
        // This is the `FROM` of a call such as `EXTRACT` or `SUBSTRING`.
        Some(NameRole::Function)
    } else if follows("FROM JOIN INTO DESCRIBE") {
        Some(NameRole::Source)
    } else {
        next.is("(").then_some(NameRole::Function)
    }
}

/// PostgreSQL's tools quote all names, so a quoted name in lower case means the same as a bare one.
fn folded(token: Token<'_>) -> Option<String> {
    match token.kind {
        Kind::Word => Some(token.text.to_ascii_uppercase()),
        Kind::QuotedName if token.text.bytes().any(|byte| byte.is_ascii_uppercase()) => {
            Some(token.unquoted())
        }
        Kind::QuotedName => Some(token.unquoted().to_ascii_uppercase()),
        _ => None,
    }
}
