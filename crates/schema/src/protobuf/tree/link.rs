//! Resolves the names of types, and checks what the parser cannot see.
use super::{
    Declaration, Definition, Enum, Field, File, Message, Names, Scalar, Type, built_in_files,
};
use crate::{
    ParseError,
    protobuf::syntax::{
        self, Definitions, Label, MAX_NUMBER, Position, Source, camel_case, error, flag, qualified,
    },
};
use base::ColdSort;
use std::{collections::HashMap, sync::Arc};

type Result<T> = std::result::Result<T, ParseError>;

pub(super) fn link(source: &Arc<Source>, references: &[(Arc<str>, Arc<Source>)]) -> Result<File> {
    let mut names = Names::default();
    let mut declared = Vec::new();
    for (name, source) in references {
        names
            .declare_file(Some(name), source, &mut declared)
            .map_err(|cause| cause.in_reference(name))?;
    }

    names.declare_file(None, source, &mut declared)?;
    let mut file = File {
        source: Arc::clone(source),
        names,
        references: references
            .iter()
            .map(|(name, _)| Arc::clone(name))
            .collect(),
        messages: Vec::new(),
        enums: Vec::new(),
        types: HashMap::new(),
        roots: Vec::new(),
        name: None,
    };

    let mut public_imports = references.iter().chain(built_in_files());
    let records = match &source.public_imports[..] {
        // Such a file stands for the one that it imports.
        [only] if has_only_public_imports(source) => public_imports
            .find(|(name, _)| **name == **only)
            .map_or(source, |(_, imported)| imported),
        _ => source,
    };

    let Definitions {
        messages, enums, ..
    } = &records.definitions;
    let first = messages
        .first()
        .map(|it| &it.name)
        .or(enums.first().map(|it| &it.name));
    file.name = first.map(|name| qualified(&records.package, name));
    file.roots = file.add_messages(&records.package, &records.definitions)?;

    // Of two declarations with one name, the later one counts.
    for declaration in declared.iter().rev() {
        file.add(declaration);
    }

    // Linking a message appends those that it uses.
    let mut next = 0;
    while let Some(message) = file.messages.get(next) {
        let declaration = Arc::clone(&message.declaration);
        file.link_message(next)
            .map_err(|cause| match &declaration.file {
                Some(name) => cause.in_reference(name),
                None => cause,
            })?;
        next += 1;
    }

    file.check_extends(&source.package, &source.definitions)?;
    for method in source.services.iter().flat_map(|service| &service.methods) {
        for type_ in [&method.request, &method.response] {
            file.resolve(&source.package, &type_.name, method.position)?;
        }
    }
    Ok(file)
}

fn has_only_public_imports(source: &Source) -> bool {
    let Definitions {
        messages,
        enums,
        extends,
    } = &source.definitions;
    messages.len() + enums.len() + extends.len() + source.imports.len() + source.services.len() == 0
}

impl File {
    /// Returns the type of a declaration. A new message has no fields until it is linked.
    fn add(&mut self, declaration: &Arc<Declaration>) -> Option<Type> {
        if let Some(known) = self.types.get(&declaration.full_name) {
            return Some(*known);
        }
        let type_ = match &declaration.definition {
            Definition::Message(syntax) => {
                self.push_message(declaration, syntax, syntax.is_map_entry())
            }
            Definition::Enum(syntax) => {
                let values = || syntax.values.iter().enumerate().rev();
                self.enums.push(Enum {
                    full_name: declaration.full_name.clone(),
                    syntax: Arc::clone(syntax),
                    by_number: values()
                        .map(|(index, value)| (value.number, index))
                        .collect(),
                    by_name: values()
                        .map(|(_, value)| (value.name.clone(), value.number))
                        .collect(),
                });
                Type::Enum(self.enums.len() - 1)
            }
            Definition::Extension(_) => return None,
        };
        self.types.insert(declaration.full_name.clone(), type_);
        Some(type_)
    }

    fn push_message(
        &mut self,
        declaration: &Arc<Declaration>,
        syntax: &Arc<syntax::Message>,
        is_map_entry: bool,
    ) -> Type {
        self.messages.push(Message {
            declaration: Arc::clone(declaration),
            syntax: Arc::clone(syntax),
            fields: Vec::new(),
            by_number: Vec::new(),
            by_name: HashMap::new(),
            nested: Vec::new(),
            is_map_entry,
        });
        Type::Message(self.messages.len() - 1)
    }

    fn add_messages(&mut self, scope: &str, definitions: &Definitions) -> Result<Vec<usize>> {
        let add = |message: &Arc<syntax::Message>| {
            let name = qualified(scope, &message.name);
            match self.resolve("", &format!(".{name}"), message.position)? {
                Type::Message(index) => Ok(index),
                _ => Err(error(
                    message.position,
                    format!("`{name}` is both a message and an enum"),
                )),
            }
        };
        definitions.messages.iter().map(add).collect()
    }

    fn resolve(&mut self, scope: &str, name: &str, position: Position) -> Result<Type> {
        if let Some(scalar) = Scalar::named(name) {
            return Ok(Type::Scalar(scalar));
        }
        let declaration = self.names.find_type(scope, name).cloned();
        declaration
            .and_then(|declaration| self.add(&declaration))
            .ok_or_else(|| {
                let mut imports = self
                    .source
                    .imports
                    .iter()
                    .chain(&self.source.public_imports);
                let hint = match imports.find(|import| !self.has_file(import)) {
                    Some(import) => format!("; the import \"{import:.200}\" has no reference"),
                    None => String::new(),
                };
                error(
                    position,
                    format!("the type `{name:.200}` is not defined{hint}"),
                )
            })
    }

    /// Whether a reference or a built-in file has this name.
    pub(in crate::protobuf) fn has_file(&self, name: &str) -> bool {
        self.references
            .iter()
            .chain(built_in_files().iter().map(|(name, _)| name))
            .any(|it| **it == *name)
    }

    fn link_message(&mut self, index: usize) -> Result<()> {
        let (declaration, syntax) = {
            let message = &self.messages[index];
            (
                Arc::clone(&message.declaration),
                Arc::clone(&message.syntax),
            )
        };

        let oneofs = syntax.oneofs.iter().enumerate();
        let members =
            oneofs.flat_map(|(index, oneof)| oneof.fields.iter().map(move |it| (it, Some(index))));
        let all = members.chain(syntax.fields.iter().map(|field| (field, None)));
        let fields: Vec<Field> = all
            .map(|(field, oneof)| self.link_field(&declaration, field, oneof))
            .collect::<Result<_>>()?;
        let mut by_number: Vec<usize> = (0..fields.len()).collect();
        by_number.cold_sort_by_key(|index| fields[*index].number);
        if self.messages[index].is_map_entry {
            check_map_entry(&syntax, &fields)?;
        }

        let json_names = fields.iter().map(|field| field.json_name.clone()).zip(0..);
        let by_name = json_names
            .chain(fields.iter().map(|field| field.name().to_owned()).zip(0..))
            .collect();
        let nested = self.add_messages(&declaration.full_name, &syntax.definitions)?;
        let is_map_entry = self.messages[index].is_map_entry;
        self.messages[index] = Message {
            declaration,
            syntax,
            fields,
            by_number,
            by_name,
            nested,
            is_map_entry,
        };
        Ok(())
    }

    fn link_field(
        &mut self,
        message: &Declaration,
        syntax: &Arc<syntax::Field>,
        oneof: Option<usize>,
    ) -> Result<Field> {
        let type_ = match &syntax.key_type {
            Some(_) if oneof.is_some() => {
                return Err(error(syntax.position, "a `oneof` cannot have a map"));
            }
            Some(key_type) => self.add_map_entry(message, syntax, key_type)?,
            None => self.resolve(&message.full_name, &syntax.type_name, syntax.position)?,
        };

        let is_repeated = syntax.label == Some(Label::Repeated) || syntax.key_type.is_some();
        let packs = flag(&syntax.options, "packed").unwrap_or(message.source.is_proto3());
        let is_explicit =
            syntax.label.is_some() || oneof.is_some() || matches!(type_, Type::Message(_));
        Ok(Field {
            syntax: Arc::clone(syntax),
            number: field_number(syntax)?,
            json_name: syntax
                .json_name
                .clone()
                .unwrap_or_else(|| camel_case(&syntax.name, false)),
            type_,
            oneof,
            is_repeated,
            is_packed: is_repeated && packs && type_.wire() != 2,
            has_presence: is_explicit && !is_repeated,
        })
    }

    /// Adds the message that a field `map<..>` is a list of. No name leads to it.
    fn add_map_entry(
        &mut self,
        message: &Declaration,
        map: &syntax::Field,
        key_type: &str,
    ) -> Result<Type> {
        self.resolve(&message.full_name, &map.type_name, map.position)?;
        let value_type = match self.names.find_type(&message.full_name, &map.type_name) {
            Some(declaration) if Scalar::named(&map.type_name).is_none() => {
                format!(".{}", declaration.full_name)
            }
            _ => map.type_name.clone(),
        };
        let field = |name: &str, type_name: String, number| {
            let name = name.to_owned();
            let position = map.position;
            Arc::new(syntax::Field {
                name,
                position,
                type_name,
                number,
                ..syntax::Field::default()
            })
        };

        let entry = Arc::new(syntax::Message {
            name: format!("{}Entry", camel_case(&map.name, true)),
            position: map.position,
            fields: vec![
                field("key", key_type.to_owned(), 1),
                field("value", value_type, 2),
            ],
            ..syntax::Message::default()
        });

        let declaration = Arc::new(Declaration {
            full_name: qualified(&message.full_name, &entry.name),
            file: message.file.clone(),
            source: Arc::clone(&message.source),
            definition: Definition::Message(Arc::clone(&entry)),
        });
        Ok(self.push_message(&declaration, &entry, true))
    }

    /// Checks the extensions of the schema's own file.
    fn check_extends(&self, scope: &str, definitions: &Definitions) -> Result<()> {
        for extend in &definitions.extends {
            let types = extend
                .fields
                .iter()
                .map(|field| (&field.type_name, field.position));
            let mut types = types
                .filter(|(name, _)| Scalar::named(name).is_none())
                .chain([(&extend.message, extend.position)]);

            if let Some((name, position)) =
                types.find(|(name, _)| self.names.find_type(scope, name).is_none())
            {
                return Err(error(
                    position,
                    format!("the type `{name:.200}` is not defined"),
                ));
            }

            for field in &extend.fields {
                field_number(field)?;
                if field.key_type.is_some() {
                    return Err(error(field.position, "an extension cannot be a map"));
                }
            }
        }

        let mut messages = definitions.messages.iter();
        messages.try_for_each(|it| self.check_extends(&qualified(scope, &it.name), &it.definitions))
    }
}

fn field_number(field: &syntax::Field) -> Result<u32> {
    let syntax::Field {
        name,
        number,
        position,
        ..
    } = field;
    if !(1..=MAX_NUMBER).contains(number) {
        let message = format!(
            "the field `{name:.200}` has the number {number}; use one from 1 to {MAX_NUMBER}"
        );
        return Err(error(*position, message));
    }
    Ok(number.cast_unsigned())
}

fn check_map_entry(entry: &syntax::Message, fields: &[Field]) -> Result<()> {
    let is_single = |field: &Field, number| field.number == number && !field.is_repeated;
    let problem = match fields {
        [key, value] if is_single(key, 1) && is_single(value, 2) => match key.type_ {
            Type::Scalar(scalar)
                if !matches!(scalar, Scalar::Float | Scalar::Double | Scalar::Bytes) =>
            {
                return Ok(());
            }
            _ => format!(
                "the keys of a map cannot be `{:.200}`; use integers, `bool` or `string`",
                key.syntax.type_name
            ),
        },
        _ => format!(
            "the map entry `{}` must have only the fields `key = 1` and `value = 2`",
            entry.name
        ),
    };
    Err(error(entry.position, problem))
}
