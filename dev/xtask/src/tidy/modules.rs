//! The modules of a large crate form layers, and no circle.
//!
//! The crate's `lib.rs` names its top modules in order, in a table whose first column is `layer`.
//! A layer uses only those before it. Within a layer, no module reaches itself through others. A
//! module and its children count as one; the layer's own file counts as one more. Tests may use
//! everything.
//!
//! A module whose file only declares others is a group. The rule against circles holds within it too.
//!
//! A top module can be one type with its parts, and no group of modules. Its row then says
//! `(each one module)` after the names, and its files may use each other.
//!
//! The rule reads paths, not types. So it refuses imports that would hide from it which module is
//! used.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

/// Crates that must declare layers. Any other may.
const LAYERED: &[&str] = &[
    "crates/server/broker/src/",
    "crates/app/cli/src/",
    "crates/connect/src/",
    "crates/services/sql/src/",
    "crates/sql/ksql/src/",
    "crates/sql/sql_catalog/src/",
    "crates/sql/sql_relations/src/",
    "crates/sql/sql_runtime/src/",
    "crates/sql/sql_statements/src/",
    "crates/streams/src/",
];

/// Marks a row of the table whose layers are not divided into modules.
const ONE_MODULE: &str = "(each one module)";

struct Layer<'a> {
    name: &'a str,
    is_one_module: bool,
}

/// The segments of a path from the crate's root.
type Path<'a> = Vec<&'a str>;
/// For each module, the modules of its layer that it uses, each with a file that does so.
type Graph<'a> = BTreeMap<Path<'a>, BTreeMap<Path<'a>, &'a str>>;

/// `files` has the path and text of every file of the repository.
pub(super) fn problems(files: &[(String, String)]) -> Vec<String> {
    let mut problems = Vec::new();
    for (file, text) in files {
        let Some(folder) = file.strip_suffix("lib.rs") else {
            continue;
        };
        let layers = declared_layers(text);
        if !layers.is_empty() {
            problems.extend(crate_problems(folder, &layers, files));
        } else if LAYERED.contains(&folder) {
            problems.push(format!(
                "{file}: names no layers; add a table whose first column is `layer`"
            ));
        }
    }
    problems
}

/// Returns the names in the first column of the table of layers.
fn declared_layers(root: &str) -> Vec<Layer<'_>> {
    let from_start = root
        .lines()
        .skip_while(|line| !line.starts_with("//! | layer |"));
    let cells = from_start.map_while(|line| line.strip_prefix("//! |")?.split('|').next());

    let mut layers = Vec::new();
    for cell in cells {
        let is_one_module = cell.contains(ONE_MODULE);
        let names = cell.split('`').skip(1).step_by(2);
        layers.extend(names.map(|name| Layer {
            name,
            is_one_module,
        }));
    }
    layers
}

fn crate_problems(folder: &str, layers: &[Layer<'_>], files: &[(String, String)]) -> Vec<String> {
    let names: Vec<_> = layers.iter().map(|layer| layer.name).collect();
    let rank = |path: &[&str]| names.iter().position(|name| path.first() == Some(name));
    let mut sources: Vec<_> = files
        .iter()
        .filter_map(|(file, text)| Source::read(folder, file, text))
        .collect();
    let tests: Vec<_> = sources
        .iter()
        .flat_map(|source| source.test_modules.clone())
        .collect();
    sources.retain(|source| !tests.iter().any(|test| source.module.starts_with(test)));
    let modules: BTreeSet<_> = sources.iter().map(|source| source.module.clone()).collect();
    let groups = BTreeSet::from_iter(
        sources
            .iter()
            .filter(|it| it.is_group)
            .map(|it| &it.module[..]),
    );
    let root = sources
        .iter()
        .find(|source| source.module.is_empty())
        .expect("it has named the layers");
    let reexports: BTreeMap<_, _> = root
        .uses
        .iter()
        .map(|used| (used.name, &used.path))
        .collect();

    let mut problems = BTreeSet::new();
    let mut graph = Graph::new();
    for Source {
        file, module, uses, ..
    } in sources.iter().filter(|source| !source.module.is_empty())
    {
        let Some(layer) = rank(module) else {
            problems.insert(format!(
                "{file}: is in no layer; move it into one of {}",
                names.join(", ")
            ));
            continue;
        };

        for Use { path, .. } in uses {
            let path = reexports
                .get(path[0])
                .filter(|_| rank(path).is_none())
                .map_or(path, |path| *path);
            let depth = depth_of_units(module, path, &groups);
            let from = unit(module, depth, &modules);
            let to = unit(path, depth, &modules);
            if layers[layer].is_one_module && path[0] == module[0] {
                continue;
            }

            let hides_modules =
                path[0] == "*" || path[0] == module[0] && matches!(path[1..], [] | ["*"]);

            if hides_modules {
                problems.insert(format!(
                    "{file}: imports all of `crate::{}`; name the modules",
                    path.join("::")
                ));
            } else if rank(path).is_some_and(|used| used > layer) {
                problems.insert(format!(
                    "{file}: `{}` uses `{}`, which is in a later layer",
                    module[0],
                    to.join("::")
                ));
            } else if rank(path) == Some(layer) && from != to {
                graph.entry(from).or_default().entry(to).or_insert(file);
            }
        }
    }
    problems.into_iter().chain(circles(&graph)).collect()
}

/// Two paths are compared below their layer, or below the innermost group that has both.
fn depth_of_units(from: &[&str], to: &[&str], groups: &BTreeSet<&[&str]>) -> usize {
    let mut depth = 2;
    while from
        .get(..depth)
        .is_some_and(|it| to.starts_with(it) && groups.contains(it))
    {
        depth += 1;
    }
    depth
}

/// The module at this depth that a path leads into, or else its parent.
fn unit<'a>(path: &[&'a str], depth: usize, modules: &BTreeSet<Path<'a>>) -> Path<'a> {
    path.get(..depth)
        .filter(|module| modules.contains(*module))
        .unwrap_or(&path[..depth - 1])
        .to_vec()
}

/// Names each module that is part of a circle at least once.
fn circles(graph: &Graph<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    let mut named = BTreeSet::new();
    for start in graph.keys() {
        let mut trail = vec![start];
        if named.contains(start) || !leads_back(graph, &mut trail, &mut BTreeSet::new()) {
            continue;
        }
        let names: Vec<_> = trail.iter().map(|module| module.join("::")).collect();
        let file = graph[start][trail[1]];
        problems.push(format!(
            "{file}: modules form a circle: {}; move what they share into a module of its own",
            names.join(" -> ")
        ));
        named.extend(trail);
    }
    problems
}

/// Extends the trail until it is at its start again, if that is possible.
fn leads_back<'g, 'a>(
    graph: &'g Graph<'a>,
    trail: &mut Vec<&'g Path<'a>>,
    seen: &mut BTreeSet<&'g Path<'a>>,
) -> bool {
    let last = trail[trail.len() - 1];
    for next in graph.get(last).into_iter().flat_map(BTreeMap::keys) {
        trail.push(next);
        if next == trail[0] || seen.insert(next) && leads_back(graph, trail, seen) {
            return true;
        }
        trail.pop();
    }
    false
}

/// What a file uses of its own crate, outside of tests.
struct Source<'a> {
    file: &'a str,
    module: Path<'a>,
    uses: Vec<Use<'a>>,
    test_modules: Vec<Path<'a>>,
    is_group: bool,
}

struct Use<'a> {
    /// Never empty.
    path: Path<'a>,
    /// The name that it is imported as.
    name: &'a str,
}

impl<'a> Source<'a> {
    fn read(folder: &str, file: &'a str, text: &'a str) -> Option<Self> {
        let name = file.strip_prefix(folder)?.strip_suffix(".rs")?;
        let module: Path<'a> = if name == "lib" {
            Vec::new()
        } else {
            name.split('/').collect()
        };
        let tokens = tokens(text);
        let mut items = tokens.split_inclusive(|token| *token == ";");
        let mut source = Self {
            is_group: items
                .all(|item| matches!(item, ["mod", _, ";"] | ["pub", .., "mod", _, ";"])),
            file,
            module: module.clone(),
            uses: Vec::new(),
            test_modules: Vec::new(),
        };
        let children: Vec<_> = tokens
            .windows(2)
            .filter(|pair| pair[0] == "mod")
            .map(|pair| pair[1])
            .collect();

        // The module at each open brace.
        let mut scopes = vec![module];
        let mut rest = &tokens[..];
        while let Some(scope) = scopes.last() {
            rest = match rest {
                [] => break,
                ["#", "[", "cfg", "(", "test", ..]
                | ["#", "[", "cfg", "(", "all", "(", "test", ..] => {
                    let (item, after) = split_item(rest);
                    if let [.., "mod", name, ";"] = item {
                        source.test_modules.push([scope, &[*name][..]].concat());
                    }
                    after
                }
                ["mod", name, "{", after @ ..] => {
                    scopes.push([scope, &[*name][..]].concat());
                    after
                }
                ["{", after @ ..] => {
                    scopes.push(scope.clone());
                    after
                }
                ["}", after @ ..] => {
                    scopes.pop();
                    after
                }
                // A later segment of another crate's path, or a visibility.
                ["::", name, after @ ..] if *name != "{" => after,
                ["pub", "(", "in", _, after @ ..] => after,
                [first, "::", ..]
                    if ["crate", "super", "self"].contains(first) || children.contains(first) =>
                {
                    source.read_paths(scope.clone(), rest)
                }
                [_, after @ ..] => after,
            };
        }
        Some(source)
    }

    /// Reads a path, or all those of a group in braces. Returns the tokens after it.
    fn read_paths<'t>(&mut self, mut path: Path<'a>, mut rest: &'t [&'a str]) -> &'t [&'a str] {
        loop {
            match rest {
                ["{", after @ ..] => {
                    rest = after;
                    loop {
                        rest = match rest {
                            [] => return rest,
                            ["}", after @ ..] => return after,
                            [",", after @ ..] => after,
                            _ => self.read_paths(path.clone(), rest),
                        };
                    }
                }
                ["crate", ..] => path.clear(),
                ["super", ..] => _ = path.pop(),
                ["self", ..] => {}
                [segment, ..] => path.push(segment),
                [] => return rest,
            }

            match &rest[1..] {
                ["::", after @ ..] => rest = after,
                after => {
                    // The root itself gives access to everything.
                    let path = if path.is_empty() { vec!["*"] } else { path };
                    let (name, after) = match after {
                        ["as", name, after @ ..] => (*name, after),
                        _ => (path[path.len() - 1], after),
                    };
                    self.uses.push(Use { path, name });
                    return after;
                }
            }
        }
    }
}

/// Splits after the item, field or statement that the tokens begin with.
fn split_item<'t, 'a>(tokens: &'t [&'a str]) -> (&'t [&'a str], &'t [&'a str]) {
    let mut depth = 0;
    for (index, token) in tokens.iter().enumerate() {
        match *token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" if depth == 0 => return tokens.split_at(index),
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        if depth == 0 && [";", ",", "}"].contains(token) {
            return tokens.split_at(index + 1);
        }
    }
    (tokens, &[])
}

/// The words and punctuation of Rust code, without comments, strings and character literals.
fn tokens(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        if let Some(length) = comment_or_literal(text) {
            text = &text[length..];
            continue;
        }

        let word = text
            .find(|c: char| !c.is_alphanumeric() && c != '_')
            .unwrap_or(text.len());
        let length = if text.starts_with("::") {
            2
        } else {
            word.max(first.len_utf8())
        };
        if !first.is_whitespace() {
            tokens.push(&text[..length]);
        }
        text = &text[length..];
    }
    tokens
}

/// The length of the comment or literal that the text begins with.
fn comment_or_literal(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| {
        text[from..]
            .find(end)
            .map_or(text.len(), |at| from + at + end.len())
    };
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let body = raw.trim_start_matches('#').strip_prefix('"')?;
        let hashes = &raw[..raw.len() - body.len() - 1];
        return Some(through(text.len() - body.len(), &format!("\"{hashes}")));
    }

    let mut characters = text.char_indices();
    match (characters.next()?.1, characters.clone().next()?.1) {
        ('/', '/') => Some(through(2, "\n")),
        ('/', '*') => Some(through(2, "*/")),
        // A lifetime.
        ('\'', second) if second != '\\' && characters.clone().nth(1)?.1 != '\'' => None,
        (quote @ ('"' | '\''), _) => loop {
            match characters.next()? {
                (_, '\\') => _ = characters.next(),
                (at, end) if end == quote => return Some(at + 1),
                _ => {}
            }
        },
        _ => None,
    }
}
