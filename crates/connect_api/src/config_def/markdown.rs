//! Writes the reference of a plug-in's settings.

use super::{ConfigDef, Default, Verdict};

impl ConfigDef {
    /// Returns Markdown tables of the settings: those that are obeyed, and those that are refused
    /// or have no effect.
    ///
    /// `others` are keys that are not defined, and whose treatment by the policy the reference
    /// should show.
    pub fn to_markdown(&self, others: &[&str]) -> String {
        let policy = self.policy();
        let cell = |text: &str| text.replace('|', "\\|");
        let mut obeyed = String::new();
        let mut not_obeyed = Vec::<(Vec<String>, String)>::new();
        for name in self
            .keys
            .iter()
            .map(|key| key.name.as_str())
            .chain(others.iter().copied())
        {
            // No rule allows this value.
            let treatment = match (policy.judge(name, "?"), self.get(name)) {
                (Verdict::NoEffect(notice), _) => format!("no effect | {}", cell(&notice.reason)),
                (Verdict::Refused(refusal), _) => format!("refused | {}", cell(&refusal.reason)),
                (Verdict::Obeyed, None) => continue,
                (Verdict::Obeyed, Some(key)) => {
                    let default = match &key.default {
                        Default::Required => "required".to_owned(),
                        Default::Null => String::new(),
                        Default::Text(text) if text.is_empty() => "empty".to_owned(),
                        Default::Text(text) => format!("`{text}`"),
                    };
                    obeyed += &format!("| `{name}` | {default} | {} |\n", cell(&key.documentation));
                    continue;
                }
            };

            match not_obeyed.iter_mut().find(|(_, known)| *known == treatment) {
                Some((names, _)) => names.push(format!("`{name}`")),
                None => not_obeyed.push((vec![format!("`{name}`")], treatment)),
            }
        }

        let row = |(names, treatment): &(Vec<String>, String)| {
            format!("| {} | {treatment} |\n", names.join(", "))
        };
        let tables = [
            ("| setting | default | what it does |", obeyed),
            (
                "| setting | treatment | why |",
                not_obeyed.iter().map(row).collect(),
            ),
        ];

        let filled = tables.iter().filter(|(_, rows)| !rows.is_empty());
        filled
            .map(|(header, rows)| format!("{header}\n|---|---|---|\n{rows}"))
            .collect::<Vec<_>>()
            .join("\n")
    }
}
