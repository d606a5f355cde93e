//! The order in which Java goes through its sets, since descriptions are printed from them.

/// The elements in the order of a `java.util.HashSet` that they were added to one by one.
pub(crate) fn hash_set_order<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut names: Vec<&str> = names.into_iter().collect();
    java::sort_in_hash_order(&mut names, |name| name);
    names
}

/// A `java.util.TreeSet` whose order changes while it is filled.
///
/// Java compares nodes by sizes that still grow, so the place of a node depends on the moment at
/// which it was added. Trees of more than three elements may differ, because this one is never
/// balanced.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree {
    root: Option<Box<Branch>>,
}

#[derive(Clone, Debug)]
struct Branch {
    element: usize,
    left: Tree,
    right: Tree,
}

impl Tree {
    /// Adds an element, which `before` compares with those on its way.
    pub(crate) fn insert(&mut self, element: usize, before: &dyn Fn(usize, usize) -> bool) {
        match &mut self.root {
            None => {
                self.root = Some(Box::new(Branch {
                    element,
                    left: Self::default(),
                    right: Self::default(),
                }));
            }
            Some(branch) if branch.element == element => {}
            Some(branch) if before(element, branch.element) => branch.left.insert(element, before),
            Some(branch) => branch.right.insert(element, before),
        }
    }

    /// The elements from left to right.
    pub(crate) fn elements(&self) -> Vec<usize> {
        let Some(branch) = &self.root else {
            return Vec::new();
        };
        let mut elements = branch.left.elements();
        elements.push(branch.element);
        elements.extend(branch.right.elements());
        elements
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_have_the_order_of_java() {
        assert_eq!(hash_set_order(["b", "a", "aa"]), ["aa", "a", "b"]);
    }
}
