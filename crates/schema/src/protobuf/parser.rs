//! Reads the text of a `.proto` file with the syntax `proto2` or `proto3`.
use super::{
    lexer::{Lexer, Token},
    syntax::{
        Constant, Definitions, Enum, EnumValue, Extend, Extensions, Field, Group, Label, MAX_DEPTH,
        MAX_NUMBER, Message, Method, MethodType, Oneof, Position, ProtoOption, Reserved, Service,
        Source, Syntax, error, integer, is_identifier, is_type_name,
    },
};
use crate::ParseError;
use std::{collections::HashMap, mem, sync::Arc};

type Result<T> = std::result::Result<T, ParseError>;

pub(super) fn parse(text: &str) -> Result<Source> {
    let mut lexer = Lexer::new(text);
    let (token, position) = lexer.token()?;
    Parser {
        lexer,
        token,
        position,
        depth: 0,
        is_proto3: false,
    }
    .file()
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The next token, and where it begins.
    token: Token<'a>,
    position: Position,
    depth: usize,
    is_proto3: bool,
}

impl<'a> Parser<'a> {
    fn file(&mut self) -> Result<Source> {
        let mut source = Source {
            syntax: self.syntax()?,
            ..Source::default()
        };
        self.is_proto3 = source.syntax == Some(Syntax::Proto3);
        while self.token != Token::End {
            if self.symbol(';')? || self.definition(&mut source.definitions)? {
                continue;
            }
            if source.package.is_empty() && self.keyword("package")? {
                let is_package = |name: &str| name.split('.').all(is_identifier);
                source.package = self.word("the name of the package", is_package)?;
                self.expect(';')?;
            } else if self.keyword("import")? {
                let imports = if self.keyword("public")? {
                    &mut source.public_imports
                } else {
                    &mut source.imports
                };
                self.keyword("weak")?;
                imports.push(self.string()?);
                self.expect(';')?;
            } else if self.keyword("service")? {
                source.services.push(self.service()?);
            } else if !self.option_statement(&mut source.options)? {
                return Err(
                    self.unexpected("`message`, `enum`, `import`, `option`, `extend` or `service`")
                );
            }
        }
        Ok(source)
    }

    fn syntax(&mut self) -> Result<Option<Syntax>> {
        if self.token == Token::Word("edition") {
            return Err(error(
                self.position,
                "editions are not supported; use `syntax = \"proto3\";`",
            ));
        }
        if !self.keyword("syntax")? {
            return Ok(None);
        }
        self.expect('=')?;
        let unknown = self.unexpected("\"proto2\" or \"proto3\"");
        let syntax = Syntax::named(&self.string()?).ok_or(unknown)?;
        self.expect(';')?;
        Ok(Some(syntax))
    }

    /// Reads a message, an enum or an `extend`, if one comes next.
    fn definition(&mut self, definitions: &mut Definitions) -> Result<bool> {
        if self.keyword("message")? {
            definitions.messages.push(self.message()?);
        } else if self.keyword("enum")? {
            definitions.enums.push(self.enumeration()?);
        } else if self.keyword("extend")? {
            let position = self.position;
            let message = self.type_name()?;
            definitions.extends.push(Extend {
                message,
                position,
                fields: self.fields()?,
            });
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Reads statements in braces.
    fn block(&mut self, statement: &mut dyn FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.expect('{')?;
        self.enter()?;
        while !self.symbol('}')? {
            if self.token == Token::End {
                return Err(self.unexpected("`}`"));
            }
            if !self.symbol(';')? {
                statement(self)?;
            }
        }
        self.depth -= 1;
        Ok(())
    }

    fn enter(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(error(
                self.position,
                format!("the schema is nested more than {MAX_DEPTH} levels deep"),
            ));
        }
        Ok(())
    }

    fn message(&mut self) -> Result<Arc<Message>> {
        let mut message = Message {
            position: self.position,
            name: self.name()?,
            ..Message::default()
        };
        self.block(&mut |parser| {
            if parser.definition(&mut message.definitions)? {
                Ok(())
            } else {
                parser.member(&mut message)
            }
        })?;
        Ok(Arc::new(message))
    }

    fn member(&mut self, message: &mut Message) -> Result<()> {
        if self.keyword("reserved")? {
            message.reserved.push(self.ranges()?);
            self.expect(';')
        } else if self.keyword("extensions")? {
            if matches!(self.token, Token::String(_)) {
                return Err(self.unexpected("a number"));
            }
            message.extensions.push(Extensions {
                ranges: self.ranges()?,
                options: self.options()?,
            });
            self.expect(';')
        } else if self.keyword("oneof")? {
            let mut oneof = Oneof {
                name: self.name()?,
                ..Oneof::default()
            };
            self.block(&mut |parser| {
                if parser.option_statement(&mut oneof.options)? {
                    return Ok(());
                }
                if Label::ALL
                    .iter()
                    .any(|label| parser.token == Token::Word(label.name()))
                {
                    return Err(error(
                        parser.position,
                        "a field in a `oneof` cannot have a label",
                    ));
                }
                parser.field_or_group(None, &mut oneof.fields, &mut oneof.groups)
            })?;
            message.oneofs.push(oneof);
            Ok(())
        } else if self.option_statement(&mut message.options)? {
            Ok(())
        } else {
            let label = self.label()?;
            self.field_or_group(label, &mut message.fields, &mut message.groups)
        }
    }

    fn label(&mut self) -> Result<Option<Label>> {
        let label = Label::ALL
            .into_iter()
            .find(|label| self.token == Token::Word(label.name()));
        match label {
            Some(Label::Required) if self.is_proto3 => {
                return Err(error(
                    self.position,
                    "proto3 has no required fields; remove `required`",
                ));
            }
            Some(_) => drop(self.advance()?),
            None if self.is_proto3 || self.token == Token::Word("map") => {}
            None => {
                let mut failure = self.unexpected("`optional`, `required` or `repeated`");
                failure.message +=
                    "; only a file that begins with `syntax = \"proto3\";` needs no labels";
                return Err(failure);
            }
        }
        Ok(label)
    }

    fn field_or_group(
        &mut self,
        label: Option<Label>,
        fields: &mut Vec<Arc<Field>>,
        groups: &mut Vec<Group>,
    ) -> Result<()> {
        if !self.is_proto3 && self.keyword("group")? {
            let name = self.name()?;
            self.expect('=')?;
            let number = self.number()?;
            self.options()?;
            groups.push(Group {
                label,
                name,
                number,
                fields: self.fields()?,
            });
        } else {
            fields.push(self.field(label)?);
        }
        Ok(())
    }

    fn fields(&mut self) -> Result<Vec<Arc<Field>>> {
        let mut fields = Vec::new();
        self.block(&mut |parser| {
            let label = parser.label()?;
            fields.push(parser.field(label)?);
            Ok(())
        })?;
        Ok(fields)
    }

    fn field(&mut self, label: Option<Label>) -> Result<Arc<Field>> {
        let mut field = Field {
            position: self.position,
            label,
            type_name: self.type_name()?,
            ..Field::default()
        };

        if field.type_name == "map" && self.symbol('<')? {
            if label.is_some() {
                return Err(error(field.position, "a map cannot have a label"));
            }
            field.key_type = Some(self.type_name()?);
            self.expect(',')?;
            field.type_name = self.type_name()?;
            self.expect('>')?;
        }

        field.name = self.name()?;
        self.expect('=')?;
        field.number = self.number()?;
        for option in self.options()? {
            let is_plain = !option.is_custom && option.path.is_empty();
            match (option.name.as_str(), option.value.text()) {
                ("default", Some(_)) if is_plain => field.default = Some(option.value),
                ("json_name", Some(name)) if is_plain => field.json_name = Some(name.to_owned()),
                _ => field.options.push(option),
            }
        }

        self.expect(';')?;
        Ok(Arc::new(field))
    }

    fn ranges(&mut self) -> Result<Vec<Reserved>> {
        let mut ranges = Vec::new();
        let are_names = matches!(self.token, Token::String(_));
        loop {
            ranges.push(if are_names {
                Reserved::Name(self.string()?)
            } else {
                let first = self.number()?;
                let last = match self.keyword("to")? {
                    true if self.keyword("max")? => Some(MAX_NUMBER),
                    true => Some(self.number()?.min(MAX_NUMBER)),
                    false => None,
                };
                Reserved::Numbers(first, last)
            });
            if !self.symbol(',')? {
                return Ok(ranges);
            }
        }
    }

    fn enumeration(&mut self) -> Result<Arc<Enum>> {
        let mut found = Enum {
            position: self.position,
            name: self.name()?,
            ..Enum::default()
        };
        self.block(&mut |parser| {
            if parser.option_statement(&mut found.options)? {
                return Ok(());
            }
            if parser.keyword("reserved")? {
                found.reserved.push(parser.ranges()?);
            } else {
                let name = parser.name()?;
                parser.expect('=')?;
                found.values.push(EnumValue {
                    name,
                    number: parser.number()?,
                    options: parser.options()?,
                });
            }
            parser.expect(';')
        })?;
        Ok(Arc::new(found))
    }

    fn service(&mut self) -> Result<Service> {
        let mut service = Service {
            name: self.name()?,
            ..Service::default()
        };
        self.block(&mut |parser| {
            if parser.keyword("rpc")? {
                service.methods.push(parser.method()?);
            } else if !parser.option_statement(&mut service.options)? {
                return Err(parser.unexpected("`rpc` or `option`"));
            }
            Ok(())
        })?;
        Ok(service)
    }

    fn method(&mut self) -> Result<Method> {
        let position = self.position;
        let name = self.name()?;
        let request = self.method_type()?;
        self.word("`returns`", |word| word == "returns")?;

        let response = self.method_type()?;
        let mut options = Vec::new();
        if !self.symbol(';')? {
            self.block(&mut |parser| {
                if parser.option_statement(&mut options)? {
                    Ok(())
                } else {
                    Err(parser.unexpected("`option`"))
                }
            })?;
        }

        Ok(Method {
            name,
            position,
            request,
            response,
            options,
        })
    }

    fn method_type(&mut self) -> Result<MethodType> {
        self.expect('(')?;
        let found = MethodType {
            is_stream: self.keyword("stream")?,
            name: self.type_name()?,
        };
        self.expect(')')?;
        Ok(found)
    }

    fn option_statement(&mut self, options: &mut Vec<ProtoOption>) -> Result<bool> {
        let is_option = self.keyword("option")?;
        if is_option {
            options.push(self.option()?);
            self.expect(';')?;
        }
        Ok(is_option)
    }

    /// Reads options in brackets, if there are any.
    fn options(&mut self) -> Result<Vec<ProtoOption>> {
        let mut options = Vec::new();
        if self.symbol('[')? {
            while !self.symbol(']')? {
                options.push(self.option()?);
                if self.token != Token::Symbol(']') {
                    self.expect(',')?;
                }
            }
        }
        Ok(options)
    }

    fn option(&mut self) -> Result<ProtoOption> {
        let is_custom = self.token == Token::Symbol('(');
        let depth = self.depth;
        let mut path = Vec::new();
        while path.is_empty() || !self.symbol('=')? {
            if self.symbol('(')? {
                let name = self.type_name()?;
                path.push(if path.is_empty() {
                    name
                } else {
                    format!("({name})")
                });
                self.expect(')')?;
            } else {
                let expected = if path.is_empty() {
                    "the name of an option"
                } else {
                    "`=`"
                };
                let is_path = |word: &str| {
                    word.starts_with('.') != path.is_empty()
                        && word
                            .split('.')
                            .all(|part| part.is_empty() || is_identifier(part))
                };
                let word = self.word(expected, is_path)?;
                path.extend(
                    word.split('.')
                        .filter(|part| !part.is_empty())
                        .map(str::to_owned),
                );
            }
        }

        let name = path.remove(0);
        path.iter().try_for_each(|_| self.enter())?;
        let value = self.constant()?;
        self.depth = depth;
        Ok(ProtoOption {
            name,
            is_custom,
            path,
            value,
        })
    }

    fn constant(&mut self) -> Result<Constant> {
        let end = match self.token {
            Token::String(_) => return self.string().map(Constant::String),
            Token::Symbol('{') => '}',
            Token::Symbol('<') => '>',
            Token::Symbol('[') => ']',
            _ => return self.word("a value", |_| true).map(Constant::Word),
        };
        self.advance()?;
        self.enter()?;

        let constant = if end == ']' {
            self.list()
        } else {
            self.message_constant(end)
        };
        self.depth -= 1;
        constant
    }

    fn list(&mut self) -> Result<Constant> {
        let mut items = Vec::new();
        while !self.symbol(']')? {
            items.push(self.constant()?);
            if self.token != Token::Symbol(']') {
                self.expect(',')?;
            }
        }
        Ok(Constant::List(items))
    }

    /// Reads a message in Protobuf's text format. The values of a field that comes twice become one
    /// list.
    fn message_constant(&mut self, end: char) -> Result<Constant> {
        let mut fields = Vec::<(String, Constant)>::new();
        let mut indexes = HashMap::new();
        while !self.symbol(end)? {
            let name = if self.symbol('[')? {
                let name = format!("[{}]", self.type_name()?);
                self.expect(']')?;
                name
            } else {
                self.name()?
            };
            self.symbol(':')?;

            let value = self.constant()?;
            let index = *indexes.entry(name.clone()).or_insert(fields.len());
            match fields.get_mut(index) {
                Some((_, known)) => {
                    let mut items = mem::replace(known, Constant::List(Vec::new())).into_items();
                    items.extend(value.into_items());
                    *known = Constant::List(items);
                }
                None => fields.push((name, value)),
            }

            if !self.symbol(',')? {
                self.symbol(';')?;
            }
        }
        Ok(Constant::Message(fields))
    }

    fn advance(&mut self) -> Result<Token<'a>> {
        let (token, position) = self.lexer.token()?;
        self.position = position;
        Ok(mem::replace(&mut self.token, token))
    }

    /// Passes the next token if it is this one.
    fn accept(&mut self, token: &Token<'_>) -> Result<bool> {
        let is_it = self.token == *token;
        if is_it {
            self.advance()?;
        }
        Ok(is_it)
    }

    fn symbol(&mut self, symbol: char) -> Result<bool> {
        self.accept(&Token::Symbol(symbol))
    }

    fn keyword(&mut self, keyword: &str) -> Result<bool> {
        self.accept(&Token::Word(keyword))
    }

    fn expect(&mut self, symbol: char) -> Result<()> {
        if self.symbol(symbol)? {
            Ok(())
        } else {
            Err(self.unexpected(&format!("`{symbol}`")))
        }
    }

    fn word(&mut self, expected: &str, is_valid: impl FnOnce(&str) -> bool) -> Result<String> {
        match self.token {
            Token::Word(word) if is_valid(word) => self.advance().map(|_| word.to_owned()),
            _ => Err(self.unexpected(expected)),
        }
    }

    fn name(&mut self) -> Result<String> {
        self.word("a name", is_identifier)
    }

    /// A long name may go on in the next line, before or behind a point.
    fn type_name(&mut self) -> Result<String> {
        let mut name = self.word("a type", |word| {
            is_type_name(word.strip_suffix('.').unwrap_or(word))
        })?;
        loop {
            if name.ends_with('.') {
                name += &self.word("a type", |word| {
                    !word.starts_with('.') && is_type_name(word)
                })?;
            } else if matches!(self.token, Token::Word(word) if word.starts_with('.')) {
                name += &self.word("a type", is_type_name)?;
            } else {
                return Ok(name);
            }
        }
    }

    fn number(&mut self) -> Result<i32> {
        let Token::Word(word) = self.token else {
            return Err(self.unexpected("a number"));
        };
        let number = integer(word).ok_or_else(|| self.unexpected("a number"))?;
        let number = i32::try_from(number).map_err(|_| self.unexpected("a number of 32 bits"))?;
        self.advance().map(|_| number)
    }

    /// Strings that follow each other are one.
    fn string(&mut self) -> Result<String> {
        let mut whole = None;
        while let Token::String(part) = &self.token {
            whole.get_or_insert_with(String::new).push_str(part);
            self.advance()?;
        }
        whole.ok_or_else(|| self.unexpected("a string in quotes"))
    }

    fn unexpected(&self, expected: &str) -> ParseError {
        error(
            self.position,
            format!("expected {expected}, but found {}", self.token),
        )
    }
}
