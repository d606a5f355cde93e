//! Operators, with their types and without.
//!
//! Generic code here is compiled for each operator of each program, so all that needs no type is
//! left to [`Engine`].

use super::{
    ClockId, ClockKind, Clocks, Engine,
    context::{Batch, Context, Index, Message},
};
use crate::{
    model::{
        error::{Error, Failure},
        sync::BoxFuture,
        windows::LONGEST,
    },
    processing::punctuation::Timer,
    state::store::{FlushedEntry, Globals, StoreId, Stores},
};
use std::{any::Any, sync::Arc};

/// An operator that knows its types.
pub(crate) trait Operator: Send + 'static {
    type In: Message;
    type Out: Message;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        message: Self::In,
    ) -> Result<(), Failure>;

    /// The cached store that this operator owns is flushed next. Changes that the operator has kept
    /// go into it now.
    fn write_back(&mut self, _run: &mut Engine) -> Result<(), Failure> {
        Ok(())
    }

    /// An entry of a cached store that this operator owns has been written, and goes downstream
    /// now.
    fn flushed(
        &mut self,
        _context: &mut Context<'_, Self::Out>,
        _entry: FlushedEntry,
    ) -> Result<(), Failure> {
        Ok(())
    }

    /// The task commits. Results that this operator has deferred go downstream now.
    fn emit_deferred(&mut self, _context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        Ok(())
    }

    /// Its clock may have advanced without a record. It sends what is due, and tells the clock what
    /// is still pending.
    fn close_windows(&mut self, _context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        Ok(())
    }

    /// A timer that it has set is due.
    fn punctuate(
        &mut self,
        _context: &mut Context<'_, Self::Out>,
        _timer: Timer,
        _time: i64,
    ) -> Result<(), Failure> {
        Ok(())
    }

    /// Sends on one of the records that it holds back until this moment. Returns whether there was
    /// one.
    fn release(
        &mut self,
        _context: &mut Context<'_, Self::Out>,
        _moment: Release,
    ) -> Result<bool, Failure> {
        Ok(false)
    }

    /// The task ends. Returns what remains to be awaited.
    fn close(&mut self) -> Option<BoxFuture<()>> {
        None
    }
}

/// When an operator sends on what it has held back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// The current record has gone down all paths.
    EndOfRecord,
    /// The task commits, and nothing before the operator holds anything back any more.
    Commit,
}

/// Calls the method of an [`Operator`] with the same name.
pub(crate) enum Callback {
    WriteBack,
    Flushed(FlushedEntry),
    /// Calls `flushed` for each entry.
    FlushedBatch(Vec<FlushedEntry>),
    EmitDeferred,
    CloseWindows,
    Punctuate(Timer, i64),
    Release(Release),
}

/// An operator whose types are not known here.
pub(crate) trait Node: Send {
    fn process(&mut self, engine: &mut Engine, batch: Box<dyn Batch>) -> Result<(), Failure>;
    /// Returns whether a record was released.
    fn call(&mut self, engine: &mut Engine, callback: Callback) -> Result<bool, Failure>;
    fn close(&mut self) -> Option<BoxFuture<()>>;
}

impl<O: Operator> Node for O {
    fn process(&mut self, engine: &mut Engine, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let batch = (batch as Box<dyn Any>).downcast::<Vec<(Index, O::In)>>();
        let batch = batch.expect("the typed streams of the DSL connect only operators that fit");
        let mut context = Context::new(engine, batch.len());
        for (index, message) in *batch {
            context
                .engine
                .enter(index, message.timestamp(), message.headers())?;
            let processed = match message.timestamp() {
                ..=LONGEST => Operator::process(self, &mut context, message),
                time => Err(Failure::invalid_timestamp(time)),
            };
            if let Err(failure) = processed {
                context.engine.failed(context.node, failure)?;
            }
        }
        context.finish()
    }

    fn call(&mut self, engine: &mut Engine, callback: Callback) -> Result<bool, Failure> {
        let expected = if let Callback::FlushedBatch(entries) = &callback {
            entries.len()
        } else {
            1
        };
        let mut context = Context::new(engine, expected);
        let result = match callback {
            // No single record is to blame, so the policy is not asked.
            Callback::WriteBack => return self.write_back(context.engine).and(Ok(false)),
            Callback::Flushed(entry) => self.flushed(&mut context, entry).and(Ok(false)),
            Callback::FlushedBatch(entries) => context
                .each_flushed(entries, &mut |context, entry| self.flushed(context, entry))
                .and(Ok(false)),
            Callback::EmitDeferred => self.emit_deferred(&mut context).and(Ok(false)),
            Callback::CloseWindows => self.close_windows(&mut context).and(Ok(false)),
            Callback::Punctuate(timer, time) => {
                self.punctuate(&mut context, timer, time).and(Ok(false))
            }
            Callback::Release(moment) => self.release(&mut context, moment),
        };

        let is_released = !matches!(result, Ok(false));
        if let Err(failure) = result {
            context.engine.failed(context.node, failure)?;
        }
        context.finish().and(Ok(is_released))
    }

    fn close(&mut self) -> Option<BoxFuture<()>> {
        Operator::close(self)
    }
}

/// Opens an operator for each task.
pub(crate) type NodeFactory =
    Arc<dyn Fn(&mut InitContext<'_>) -> Result<Box<dyn Node>, Error> + Send + Sync>;

/// A factory for an operator that knows its types.
pub(crate) fn factory<O: Operator>(
    open: impl Fn(&mut InitContext<'_>) -> Result<O, Error> + Send + Sync + 'static,
) -> NodeFactory {
    Arc::new(move |init| Ok(Box::new(open(init)?)))
}

/// What follows for an operator from the others in its topology.
#[derive(Clone, Copy, Default)]
pub(crate) struct NodeTraits {
    /// Whether records must go through one by one. See `topology::batching`.
    pub(crate) by_record: bool,
    /// How many async operators its records wait for. See `topology::timing`.
    pub(crate) stage: usize,
    /// Whether it is a join of tables whose sides can both change with one record.
    pub(crate) rejoins: bool,
    /// Whether an aggregate behind it subtracts its old values.
    pub(crate) feeds_regroup: bool,
    /// Whether later operators wait for its final results, so that a partition without records must
    /// not keep them.
    pub(crate) follows_writers: bool,
    /// Whether another operator uses one of its stores.
    pub(crate) shares_stores: bool,
}

/// What an operator sees of its task while it starts.
pub(crate) struct InitContext<'a> {
    pub(crate) stores: &'a mut Stores,
    pub(crate) globals: &'a Globals,
    pub(crate) clocks: &'a mut Clocks,
    pub(crate) application_id: &'a str,
    pub(crate) node: usize,
    pub(crate) traits: NodeTraits,
}

impl InitContext<'_> {
    pub(crate) fn clock(&mut self, name: &Arc<str>, kind: ClockKind) -> ClockId {
        let clock = self.clocks.register(name, kind, Some(self.node));
        self.clocks.get(clock).follows_writers |= self.traits.follows_writers;
        clock
    }

    pub(crate) fn store(&self, name: &str) -> Result<StoreId, Error> {
        self.stores.find(name)
    }

    /// Makes this operator the one that gets the entries of a cached store when they are written.
    /// Returns whether the store is cached.
    pub(crate) fn own(&mut self, store: StoreId) -> bool {
        self.stores.set_owner(store, self.node)
    }
}
