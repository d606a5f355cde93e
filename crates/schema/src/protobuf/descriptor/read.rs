//! From a descriptor to a file: the same one whose text Confluent's serializer for Java sends for
//! that descriptor.
use super::{Decoded, options};
use crate::{
    Error, ParseError,
    protobuf::{
        lexer::unescape,
        parser, printer,
        syntax::{
            Constant, Definitions, Enum, EnumValue, Extend, Extensions, Field, Label, MAX_DEPTH,
            MAX_NUMBER, Message, Method, MethodType, Oneof, Reserved, Service, Source, Syntax,
            error, is_identifier, is_type_name,
        },
        tree::Scalar,
    },
};
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

type Result<T> = std::result::Result<T, Error>;

pub(in crate::protobuf) fn read(bytes: &[u8]) -> std::result::Result<Source, ParseError> {
    file(bytes).map_err(|cause| {
        error(
            None,
            format!("the descriptor in Base64 is invalid: {cause}"),
        )
    })
}

fn file(bytes: &[u8]) -> Result<Source> {
    let encoded = Decoded::new(bytes)?;
    let syntax = encoded.text(12).and_then(|name| Syntax::named(&name));
    let package = encoded.text(2).unwrap_or_default();
    if !package.is_empty() && !package.split('.').all(is_identifier) {
        return Err(invalid(&package));
    }

    let reader = Reader {
        is_proto3: syntax == Some(Syntax::Proto3),
    };
    let mut source = Source {
        syntax,
        package,
        options: options::FILE.read(&encoded, 8)?,
        definitions: reader.definitions(&encoded, [4, 5, 7], 0)?,
        services: encoded
            .messages(6)?
            .iter()
            .map(service)
            .collect::<Result<_>>()?,
        ..Source::default()
    };

    let public: HashSet<i32> = encoded.integers(10).into_iter().collect();
    for (import, index) in encoded.texts(3).zip(0..) {
        if public.contains(&index) {
            &mut source.public_imports
        } else {
            &mut source.imports
        }
        .push(import);
    }

    // A registry stores the text, so that must be a schema too.
    parser::parse(&printer::print(&source, None)).map_err(|cause| Error::data(cause.message))?;
    Ok(source)
}

struct Reader {
    is_proto3: bool,
}

impl Reader {
    /// `numbers` are those of the fields with messages, enums and extensions.
    fn definitions(
        &self,
        owner: &Decoded<'_>,
        numbers: [u32; 3],
        depth: usize,
    ) -> Result<Definitions> {
        if depth > MAX_DEPTH {
            return Err(Error::data(format!(
                "it is nested more than {MAX_DEPTH} levels deep"
            )));
        }

        let mut definitions = Definitions::default();
        for encoded in owner.messages(numbers[0])? {
            let nested = self.definitions(&encoded, [3, 4, 6], depth + 1)?;
            definitions.messages.push(self.message(&encoded, nested)?);
        }

        definitions.enums = owner
            .messages(numbers[1])?
            .iter()
            .map(enumeration)
            .collect::<Result<_>>()?;

        let extends = &mut definitions.extends;
        let mut indexes = HashMap::new();
        for encoded in owner.messages(numbers[2])? {
            let message = type_name(&encoded, 2)?;
            let index = *indexes.entry(message.clone()).or_insert(extends.len());
            if index == extends.len() {
                extends.push(Extend {
                    message,
                    position: None,
                    fields: Vec::new(),
                });
            }
            extends[index].fields.push(Arc::new(self.field(&encoded)?));
        }
        Ok(definitions)
    }

    fn message(&self, encoded: &Decoded<'_>, definitions: Definitions) -> Result<Arc<Message>> {
        let mut message = Message {
            name: name(encoded)?,
            reserved: reserved(encoded, (9, 10), 1)?,
            options: options::MESSAGE.read(encoded, 7)?,
            definitions,
            ..Message::default()
        };

        for oneof in encoded.messages(8)? {
            let options = options::ONEOF.read(&oneof, 2)?;
            message.oneofs.push(Oneof {
                name: name(&oneof)?,
                options,
                ..Oneof::default()
            });
        }

        for encoded in encoded.messages(2)? {
            let field = self.field(&encoded)?;
            match encoded
                .integer(9)
                .filter(|_| encoded.integer(17) != Some(1))
            {
                Some(index) => {
                    let oneof = usize::try_from(index)
                        .ok()
                        .and_then(|index| message.oneofs.get_mut(index));
                    let oneof =
                        oneof.ok_or_else(|| Error::data(format!("there is no `oneof` {index}")))?;
                    oneof.fields.push(Arc::new(Field {
                        label: None,
                        ..field
                    }));
                }
                None => message.fields.push(Arc::new(field)),
            }
        }

        // Each `optional` field of proto3 has a `oneof` of its own.
        message.oneofs.retain(|oneof| !oneof.fields.is_empty());
        for encoded in encoded.messages(5)? {
            let options = options::EXTENSION_RANGE.read(&encoded, 3)?;
            message.extensions.push(Extensions {
                ranges: vec![range(&encoded, 1)],
                options,
            });
        }
        Ok(Arc::new(message))
    }

    fn field(&self, encoded: &Decoded<'_>) -> Result<Field> {
        let scalar = Scalar::ALL
            .iter()
            .map(|(it, _)| *it)
            .find(|it| encoded.integer(5) == Some(*it as i32));
        let type_name = match scalar {
            Some(scalar) => scalar.name().to_owned(),
            None => type_name(encoded, 6)?,
        };
        let label = match Label::ALL
            .into_iter()
            .find(|label| encoded.integer(4) == Some(*label as i32))
        {
            Some(Label::Repeated) => Some(Label::Repeated),
            _ if self.is_proto3 => (encoded.integer(17) == Some(1)).then_some(Label::Optional),
            label => label.or(Some(Label::Optional)),
        };

        let default = encoded
            .text(7)
            .filter(|_| !self.is_proto3)
            .map(|text| match scalar {
                Some(Scalar::String) => Ok(Constant::String(text)),
                Some(Scalar::Bytes) => unescape(&text)
                    .map(Constant::String)
                    .ok_or_else(|| invalid(&text)),
                _ if is_identifier(&text) || text.parse::<f64>().is_ok() => {
                    Ok(Constant::Word(text))
                }
                _ => Err(invalid(&text)),
            });
        Ok(Field {
            name: name(encoded)?,
            label,
            type_name,
            number: encoded.integer(3).unwrap_or_default(),
            default: default.transpose()?,
            json_name: encoded.text(10),
            options: options::FIELD.read(encoded, 8)?,
            ..Field::default()
        })
    }
}

fn enumeration(encoded: &Decoded<'_>) -> Result<Arc<Enum>> {
    let value = |value: &Decoded<'_>| {
        let number = value.integer(2).unwrap_or_default();
        let options = options::ENUM_VALUE.read(value, 3)?;
        Ok(EnumValue {
            name: name(value)?,
            number,
            options,
        })
    };
    Ok(Arc::new(Enum {
        name: name(encoded)?,
        position: None,
        reserved: reserved(encoded, (4, 5), 0)?,
        options: options::ENUM.read(encoded, 3)?,
        values: encoded
            .messages(2)?
            .iter()
            .map(value)
            .collect::<Result<_>>()?,
    }))
}

fn service(encoded: &Decoded<'_>) -> Result<Service> {
    let method = |method: &Decoded<'_>| {
        let type_ = |number, stream| {
            type_name(method, number).map(|name| MethodType {
                name,
                is_stream: method.integer(stream) == Some(1),
            })
        };
        let request = type_(2, 5)?;
        let response = type_(3, 6)?;
        let options = options::METHOD.read(method, 4)?;
        Ok(Method {
            name: name(method)?,
            position: None,
            request,
            response,
            options,
        })
    };

    let methods = encoded
        .messages(2)?
        .iter()
        .map(method)
        .collect::<Result<_>>()?;
    Ok(Service {
        name: name(encoded)?,
        options: options::SERVICE.read(encoded, 3)?,
        methods,
    })
}

fn reserved(
    owner: &Decoded<'_>,
    (ranges, names): (u32, u32),
    excess: i32,
) -> Result<Vec<Vec<Reserved>>> {
    let ranges = owner.messages(ranges)?;
    let all = ranges
        .iter()
        .map(|it| range(it, excess))
        .chain(owner.texts(names).map(Reserved::Name));
    Ok(all.map(|it| vec![it]).collect())
}

/// `excess` is how far the end lies behind the last number: 1 in messages, and 0 in enums.
fn range(encoded: &Decoded<'_>, excess: i32) -> Reserved {
    let first = encoded.integer(1).unwrap_or_default();
    let last = encoded
        .integer(2)
        .unwrap_or_default()
        .saturating_sub(excess);
    Reserved::Numbers(first, (last != first).then_some(last.min(MAX_NUMBER)))
}

/// Names are checked, because they are printed without quotes.
fn name(encoded: &Decoded<'_>) -> Result<String> {
    let name = encoded.text(1).unwrap_or_default();
    if is_identifier(&name) {
        Ok(name)
    } else {
        Err(invalid(&name))
    }
}

fn type_name(encoded: &Decoded<'_>, number: u32) -> Result<String> {
    let name = encoded.text(number).unwrap_or_default();
    if is_type_name(&name) {
        Ok(name)
    } else {
        Err(invalid(&name))
    }
}

fn invalid(word: &str) -> Error {
    Error::data(format!("`{word:.200}` is not a valid name or value"))
}
