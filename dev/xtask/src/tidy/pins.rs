//! Our crates name each other's versions exactly, so that Cargo never mixes two releases.

use crate::workspace::Workspace;

/// What Cargo reports for a dependency that has only a path, and so cannot be published.
const NO_VERSION: &str = "*";

pub(super) fn problems(workspace: &Workspace) -> Vec<String> {
    let mut problems = Vec::new();
    for member in &workspace.members {
        for dependency in &member.dependencies {
            let version = &dependency.requirement;
            let is_loose = version != NO_VERSION && !version.starts_with('=');
            if is_loose && dependency.package.starts_with("mainstem-") {
                problems.push(format!(
                    "{}: pin {} exactly, with `version = \"={version}\"`",
                    member.name, dependency.package
                ));
            }
        }
    }
    problems
}
