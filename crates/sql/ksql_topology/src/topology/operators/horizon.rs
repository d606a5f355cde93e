//! A time in an operator's store that only grows, such as the latest one that expired state has
//! covered.
use super::{
    Context, Outcome,
    encoding::{from_sortable, sortable},
};

pub(super) struct Horizon {
    /// Its key in the store.
    tag: u8,
    time: Option<i64>,
    has_changed: bool,
}

impl Horizon {
    pub(super) fn new(tag: u8) -> Self {
        Self {
            tag,
            time: None,
            has_changed: false,
        }
    }

    pub(super) fn get(&mut self, context: &Context<'_, '_>) -> Outcome<i64> {
        match self.time {
            Some(time) => Ok(time),
            None => Ok(*self.time.insert(
                context
                    .get(&[self.tag])?
                    .map_or(Ok(-1), |time| from_sortable(&time))?,
            )),
        }
    }

    pub(super) fn raise(&mut self, context: &Context<'_, '_>, time: i64) -> Outcome {
        (self.time, self.has_changed) = (Some(self.get(context)?.max(time)), true);
        Ok(())
    }

    pub(super) fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        if !std::mem::take(&mut self.has_changed) {
            return Ok(());
        }
        context.put(
            &vec![self.tag].into(),
            self.time.map(|time| sortable(time).to_vec().into()),
        )
    }
}
