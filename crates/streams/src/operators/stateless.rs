//! Operators that look at one record at a time.

use crate::{
    model::error::Failure,
    processing::engine::{Context, Message, NodeFactory, Operator, factory},
};
use std::{marker::PhantomData, sync::Arc};

/// An operator that is only a function.
struct Stateless<F, In, Out> {
    function: Arc<F>,
    messages: PhantomData<fn(In) -> Out>,
}

impl<F, In: Message, Out: Message> Operator for Stateless<F, In, Out>
where
    F: Fn(&mut Context<'_, Out>, In) -> Result<(), Failure> + Send + Sync + 'static,
{
    type In = In;
    type Out = Out;

    fn process(&mut self, context: &mut Context<'_, Out>, message: In) -> Result<(), Failure> {
        (self.function)(context, message)
    }
}

/// An operator that calls a function for each record.
pub(crate) fn stateless<In: Message, Out: Message>(
    function: impl Fn(&mut Context<'_, Out>, In) -> Result<(), Failure> + Send + Sync + 'static,
) -> NodeFactory {
    let function = Arc::new(function);
    factory(move |_| {
        Ok(Stateless {
            function: Arc::clone(&function),
            messages: PhantomData,
        })
    })
}

/// An operator that hands on what it gets.
pub(crate) fn pass_through<M: Message>() -> NodeFactory {
    stateless(|context: &mut Context<'_, M>, message: M| context.forward(message))
}
