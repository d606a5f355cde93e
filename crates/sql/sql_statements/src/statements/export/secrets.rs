//! Pure: gives each secret that an export leaves out a variable of its own.
//!
//! A variable is named after its object and its option. People have set these variables, so a name
//! changes only where two secrets would share it.
use sql_catalog::catalog::connectors::ManagedConnector;
use sql_relations::connectors::clause::{PLACEHOLDER, parse_clause, source_clause, variable};
use std::collections::{BTreeMap, BTreeSet};

pub struct ExportedSecrets {
    /// The options of each source and sink, by its id.
    pub clauses: BTreeMap<u64, String>,
    taken: BTreeSet<String>,
}

impl ExportedSecrets {
    /// Takes the connectors of all owners, because their separate exports meet at one worker.
    pub(super) fn new<'a>(connectors: impl Iterator<Item = &'a ManagedConnector>) -> Self {
        let mut all = Vec::from_iter(connectors.map(|it| (it, current_clause(it))));
        all.sort_by_key(|(it, _)| (it.full_name(), it.is_source()));
        let wanted = Vec::from_iter(all.iter().flat_map(|(_, clause)| references(clause)));
        let mut secrets = Self {
            clauses: BTreeMap::new(),
            taken: wanted.iter().cloned().collect(),
        };

        for (connector, mut clause) in all {
            for reference in references(&clause) {
                // A statement that came from an export names a variable that is set.
                let setting = format!("${{{reference}}}");
                let is_written = connector
                    .settings()
                    .values()
                    .any(|it| it.contains(&setting));
                if is_written || wanted.iter().filter(|it| **it == reference).count() == 1 {
                    continue;
                }

                let own = secrets.claim(&variable(
                    &connector.schema,
                    &reference[PLACEHOLDER.len()..],
                ));
                clause = clause.replacen(&format!("'{reference}'"), &format!("'{own}'"), 1);
            }
            secrets.clauses.insert(connector.id, clause);
        }
        secrets
    }

    /// Keeps the variables that a text names from being claimed.
    pub fn reserve(&mut self, text: &str) {
        self.taken.extend(references(text));
    }

    /// Returns the reference, with a number if it is taken.
    pub fn claim(&mut self, reference: &str) -> String {
        let mut candidate = reference.to_owned();
        let mut number = 1;
        while !self.taken.insert(candidate.clone()) {
            number += 1;
            candidate = format!("{reference}_{number}");
        }
        candidate
    }
}

/// An earlier release may have stored the clause with a secret that it did not recognize.
fn current_clause(connector: &ManagedConnector) -> String {
    match parse_clause(&connector.name, &connector.clause) {
        Some(create) => source_clause(&create),
        None => connector.clause.clone(),
    }
}

fn references(text: &str) -> Vec<String> {
    text.split(['\'', '{', '}'])
        .filter(|it| it.starts_with(PLACEHOLDER))
        .map(str::to_owned)
        .collect()
}
