//! What the files of a schema declare, and what a name means in a scope.
use crate::{
    ParseError,
    protobuf::{
        parser,
        syntax::{
            Definitions, Enum, Field, MAX_DEPTH, Message, Position, Source, error, qualified,
        },
    },
};
use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

/// Maximum length of a full name. Each declaration holds its own.
const MAX_NAME_BYTES: usize = 2_048;

#[derive(Debug)]
pub(in crate::protobuf) struct Declaration {
    pub(in crate::protobuf) full_name: String,
    /// The name of its file, or `None` in the schema's own one.
    pub(in crate::protobuf) file: Option<Arc<str>>,
    pub(in crate::protobuf) source: Arc<Source>,
    pub(in crate::protobuf) definition: Definition,
}

#[derive(Clone, Debug)]
pub(in crate::protobuf) enum Definition {
    Message(Arc<Message>),
    Enum(Arc<Enum>),
    Extension(Arc<Field>),
}

impl Declaration {
    /// Returns the name without the package.
    pub(in crate::protobuf) fn local_name(&self) -> &str {
        self.full_name[self.source.package.len()..].trim_start_matches('.')
    }
}

/// A package or a declaration, with the names in it.
#[derive(Debug, Default)]
pub(in crate::protobuf) struct Names {
    declaration: Option<Arc<Declaration>>,
    children: HashMap<String, Names>,
}

/// Returns the files that need no reference, with their names.
pub(in crate::protobuf) fn built_in_files() -> &'static [(Arc<str>, Arc<Source>)] {
    static FILES: LazyLock<Vec<(Arc<str>, Arc<Source>)>> = LazyLock::new(|| {
        let file = |section: &str| {
            let (name, body) = section.split_once('\n')?;
            let package = name.rsplit_once('/')?.0.replace('/', ".");
            let syntax = if name.ends_with("/descriptor.proto") {
                "proto2"
            } else {
                "proto3"
            };
            let source =
                parser::parse(&format!("syntax = \"{syntax}\"; package {package}; {body}")).ok()?;
            Some((Arc::from(name), Arc::new(source)))
        };

        let sections = include_str!("../built_in.txt").split("\n// file ").skip(1);
        sections
            .map(|section| file(section).expect("the built-in files are valid"))
            .collect()
    });
    &FILES
}

static BUILT_IN_NAMES: LazyLock<Names> = LazyLock::new(|| {
    let mut names = Names::default();
    for (name, source) in built_in_files() {
        names
            .declare_file(Some(name), source, &mut Vec::new())
            .expect("the built-in files are valid");
    }
    names
});

impl Names {
    /// Adds the names of a file, and appends its declarations to `declared`. They replace those of
    /// earlier files.
    pub(super) fn declare_file(
        &mut self,
        file: Option<&Arc<str>>,
        source: &Arc<Source>,
        declared: &mut Vec<Arc<Declaration>>,
    ) -> Result<(), ParseError> {
        if source.package.split('.').count() > MAX_DEPTH {
            return Err(error(
                None,
                format!("the package has more than {MAX_DEPTH} parts"),
            ));
        }

        let parts = source.package.split('.').filter(|part| !part.is_empty());
        let package = parts.fold(self, |names, part| {
            names.children.entry(part.to_owned()).or_default()
        });
        Declarer {
            file,
            source,
            declared,
        }
        .declare_all(package, &source.package, &source.definitions)
    }

    /// Returns the message or the enum that a name means in a scope.
    pub(in crate::protobuf) fn find_type(
        &self,
        scope: &str,
        name: &str,
    ) -> Option<&Arc<Declaration>> {
        self.find(scope, name, false)
    }

    /// Returns the extension that the name of a custom option means in a scope.
    pub(in crate::protobuf) fn find_extension(
        &self,
        scope: &str,
        name: &str,
    ) -> Option<&Arc<Declaration>> {
        self.find(scope, name, true)
    }

    fn find(&self, scope: &str, name: &str, is_extension: bool) -> Option<&Arc<Declaration>> {
        let (scope, name) = name
            .strip_prefix('.')
            .map_or((scope, name), |name| ("", name));
        let built_in = BUILT_IN_NAMES.innermost(scope, name, is_extension);
        // The last of two equal ones wins, so a reference replaces a built-in file.
        let found = built_in
            .into_iter()
            .chain(self.innermost(scope, name, is_extension));
        found.max_by_key(|declaration| declaration.full_name.len())
    }

    fn innermost(&self, scope: &str, name: &str, is_extension: bool) -> Option<&Arc<Declaration>> {
        let mut parts = scope.split('.');
        let scopes = std::iter::successors(Some(self), |names| names.children.get(parts.next()?));
        let declarations = scopes.filter_map(|names| {
            name.split('.')
                .try_fold(names, |names, part| names.children.get(part))?
                .declaration
                .as_ref()
        });
        declarations
            .filter(|it| matches!(it.definition, Definition::Extension(_)) == is_extension)
            .last()
    }
}

struct Declarer<'a> {
    file: Option<&'a Arc<str>>,
    source: &'a Arc<Source>,
    declared: &'a mut Vec<Arc<Declaration>>,
}

impl Declarer<'_> {
    fn declare_all(
        &mut self,
        names: &mut Names,
        scope: &str,
        all: &Definitions,
    ) -> Result<(), ParseError> {
        for message in &all.messages {
            let definition = Definition::Message(Arc::clone(message));
            let inner =
                self.declare(names, scope, (&message.name, message.position), definition)?;
            self.declare_all(
                inner,
                &qualified(scope, &message.name),
                &message.definitions,
            )?;
        }

        for it in &all.enums {
            self.declare(
                names,
                scope,
                (&it.name, it.position),
                Definition::Enum(Arc::clone(it)),
            )?;
        }

        for it in all.extends.iter().flat_map(|extend| &extend.fields) {
            self.declare(
                names,
                scope,
                (&it.name, it.position),
                Definition::Extension(Arc::clone(it)),
            )?;
        }
        Ok(())
    }

    fn declare<'n>(
        &mut self,
        names: &'n mut Names,
        scope: &str,
        (name, position): (&str, Position),
        definition: Definition,
    ) -> Result<&'n mut Names, ParseError> {
        let full_name = qualified(scope, name);
        if full_name.len() > MAX_NAME_BYTES {
            return Err(error(
                position,
                format!("`{full_name:.60}...` is longer than {MAX_NAME_BYTES} bytes"),
            ));
        }

        let inner = names.children.entry(name.to_owned()).or_default();
        if inner
            .declaration
            .as_ref()
            .is_some_and(|known| Arc::ptr_eq(&known.source, self.source))
        {
            return Err(error(position, format!("`{full_name}` is defined twice")));
        }

        let file = self.file.cloned();
        let source = Arc::clone(self.source);
        let declaration = Arc::new(Declaration {
            full_name,
            file,
            source,
            definition,
        });
        self.declared.push(Arc::clone(&declaration));
        inner.declaration = Some(declaration);
        Ok(inner)
    }
}
