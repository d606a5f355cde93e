//! Plans the relations that a query defines.
use super::{Action, Planner, Verb, renamed_columns::only_follows_renames};
use crate::deployment::inheritance::TOPIC;
use query::{
    Result,
    definition::{Change, CreateView, Existing, Kind},
    is_same_sql,
};
use sql_catalog::{
    catalog::relation::{Relation, ViewQuery},
    options::statements::stored_options,
    views::options::{ViewOptions, discards_history, is_history_choice},
};
use sql_statements::statements::{editor::Editor, export::names::present_text};
use std::{collections::BTreeMap, sync::Arc};

impl Planner<'_> {
    pub(super) fn view(&mut self, text: &str, mut create: CreateView) -> Result<()> {
        let (label, old) = self.declare_relation(create.kind, &create.name)?;

        // The steps below look for options by their stored names.
        create.options = stored_options(&create)?;

        // In a statement, the option asks for a rebuild. In a file, it only allows one.
        let options = create
            .options
            .extract_if(.., |(name, value)| discards_history(name, value));
        let accepts_loss = options.count() > 0
            || (self.request.discard_history && create.kind == Kind::MaterializedView);

        self.keep_skipped_records(&mut create, &label);
        let query = Editor::new(&self.scope()?)?.new_view(&create)?.query;
        match old {
            Some(old) if self.is_unchanged(&old, &query)? => self.finish_swap(&old, &label),
            old => {
                self.swap_inputs(&query);
                self.put_view(text, create, old.as_ref(), &label)?;
            }
        }

        if accepts_loss {
            self.accept_loss_of(&label);
        }
        Ok(())
    }

    /// Returns the view of this name that exists, or else the one that an interrupted run has dropped.
    fn earlier_view(&self, create: &CreateView, label: &str) -> Option<Arc<Relation>> {
        let running = self
            .committed
            .find_relation(&create.name, &self.client.state.search_path());
        let displaced = || {
            self.stored
                .displaced
                .views
                .get(label)
                .cloned()
                .map(Arc::new)
        };
        running.cloned().or_else(displaced)
    }

    /// The offsets of SKIP RECORD belong to one cluster, so a file need not repeat them.
    fn keep_skipped_records(&mut self, create: &mut CreateView, label: &str) {
        let Some(running) = self
            .earlier_view(create, label)
            .filter(|it| it.keyword() == create.kind)
        else {
            return;
        };

        for (name, value) in &running.query.options {
            let is_in_file = create
                .options
                .iter()
                .any(|(it, _)| it.eq_ignore_ascii_case(name));
            match name.as_str() {
                _ if is_in_file => {}
                "skip_records" => create.options.push((name.clone(), value.clone())),
                "on_error" if value.eq_ignore_ascii_case("skip") => self.plan.report.warn(format!(
                    "the file lacks on_error = 'skip' for {}, so a failing row makes it unreadable",
                    running.full_name()
                )),
                _ => {}
            }
        }
    }

    fn put_view(
        &mut self,
        text: &str,
        mut create: CreateView,
        old: Option<&Relation>,
        label: &str,
    ) -> Result<()> {
        let kind = create.kind;
        let running = self.earlier_view(&create, label);
        create.existing = Existing::Replace;

        if let Some(old) = old {
            self.edit_below_readers(old, text, Change::CreateView(create))?;
        } else {
            // A view that an earlier step has dropped finds its state by its topic. One with a
            // retention starts anew, and so needs another.
            if let Some(topic) = running
                .as_deref()
                .filter(|it| !it.has_retention())
                .and_then(topic_of)
                && create.options.iter().all(|(name, _)| name != TOPIC)
            {
                create.options.push((TOPIC.to_owned(), topic.to_owned()));
            }
            self.edit(text, Change::CreateView(create))?;
        }

        if let Some(running) = &running {
            self.inherit_from(running)?;
        }

        match (kind, running) {
            (Kind::View, None) => self.note(Verb::Create, label, None),
            (Kind::View, Some(_)) => self.note(Verb::Change, label, None),
            (Kind::Table, Some(_)) => self.note(
                Verb::Rebuild,
                label,
                Some("its rows are replaced".to_owned()),
            ),
            (_, Some(running)) if running.has_retention() && old.is_none() => self.note(
                Verb::Rebuild,
                label,
                Some("it starts anew, with the events that its sources still have".to_owned()),
            ),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn is_unchanged(&self, old: &Relation, new: &ViewQuery) -> Result<bool> {
        let options = |query: &ViewQuery| {
            let chosen = query
                .options
                .iter()
                .filter(|(name, _)| !is_history_choice(name))
                .filter(|(name, value)| name != TOPIC || old.topic() != Some(value));
            BTreeMap::from_iter(chosen.cloned())
        };

        // A view that is not widened takes the new names by a replacement, which costs it nothing.
        let text = present_text(self.engine.objects(), &old.query);
        let has_same_text = is_same_sql(&text, &new.text)
            || (only_follows_renames(&text, &new.text, &old.query.inputs)
                && self.is_only_widened(old, new));
        let has_same_statement =
            has_same_text && options(&old.query) == options(new) && old.query.zone == new.zone;
        if old.keyword() == Kind::Table {
            return Ok(has_same_statement);
        }

        let has_same_inputs = new
            .inputs
            .iter()
            .all(|input| old.query.inputs.iter().any(|it| it.target == input.target));
        if !has_same_statement
            || !has_same_inputs
            || self.engine.objects().is_paused(old)
            || self.awaits_new_query(old)?
        {
            return Ok(false);
        }
        if self.is_only_widened(old, new) {
            return Ok(true);
        }
        if old.query.columns != new.columns {
            return Ok(false);
        }
        let Some(running) = old.definition() else {
            return Ok(true);
        };

        // Its plan has copies of its functions, and the types that its streams had.
        let fresh = Relation {
            query: new.clone(),
            ..old.clone().unplanned()
        };
        let mut objects = self.engine.objects().clone();
        objects.put(fresh.clone());
        let view_options = ViewOptions::of(&fresh)?;
        let scope = self.scope()?.with(&objects)?;
        let compiled = scope.compile_after(&fresh, &view_options, Some(running))?;
        let plan = compiled.plan_for_stored_state.unwrap_or(compiled.plan);
        Ok(running.plan.computes_like(&plan))
    }

    /// Whether the statement of a view has other types only because a database has widened a column.
    /// The servers follow that if it costs no history. Otherwise it must not block the file.
    fn is_only_widened(&self, old: &Relation, new: &ViewQuery) -> bool {
        let objects = self.engine.objects();
        let committed = self.committed.objects();

        // The plans of its readers have the query of a plain view in them.
        let readers = if old.is_plain() {
            objects.dependents(old.target(), Relation::is_plain)
        } else {
            Vec::new()
        };
        let is_widened = std::iter::once(old)
            .chain(readers.iter().map(|it| &**it))
            .filter_map(Relation::definition)
            .any(|it| objects.follows_wider_column(it));

        let has_same_names =
            new.columns.len() == old.query.columns.len() && new.has_names_of(&old.query);
        let is_untouched = |view: &Relation| {
            let stored = committed.relations.get(&view.id);
            stored.is_some_and(|it| it.query == view.query && it.source() == view.source())
        };

        is_widened
            && has_same_names
            && objects
                .with_inputs(vec![old])
                .into_values()
                .all(is_untouched)
    }

    pub(super) fn finish_swap(&mut self, view: &Relation, label: &str) {
        let running = self.committed.objects().relations.get(&view.id);
        let is_awaited = |it: &&Arc<Relation>| {
            it.replacement()
                .is_some_and(|next| Some(&next.definition) == view.definition())
        };
        if let Some(running) = running.filter(is_awaited) {
            self.push(Action::AwaitSwap(Arc::clone(running)));
            self.note(Verb::Finish, label, None);
        }
    }

    /// Lets the replacements that a query reads take their places first.
    pub(super) fn swap_inputs(&mut self, query: &ViewQuery) {
        if self.reads_unswapped(query) {
            self.commit_swaps();
        }
        self.catch_up_for_paused_readers(query);
    }

    pub(super) fn reads_unswapped(&self, query: &ViewQuery) -> bool {
        let objects = self.engine.objects();
        let named = query
            .inputs
            .iter()
            .filter_map(|it| Some(&**objects.by_target(&it.target)?));
        objects
            .with_inputs(named.collect())
            .keys()
            .any(|id| self.unswapped.contains(id))
    }
}

fn topic_of(view: &Relation) -> Option<&str> {
    let option = view.query.options.iter().find(|(name, _)| name == TOPIC);
    view.topic().or(option.map(|(_, topic)| topic.as_str()))
}
