//! Gives a subscription with moments the form of a push query, for HTTP clients.
use super::cell_form;
use crate::http_query::{CellForm, schema_of};
use ksql::{
    reading::transient::SelectOptions,
    request::reply::{Item, Reply, Rows},
    runtime::{results::memory_of_row, selects::Selects},
};
use ksql_topology::topology::ResultRow;
use postgres_wire::internal_error;
use query::{Result, Zone};
use sql_runtime::{
    request::reply::{LARGE_ROW_BYTES, MAX_BUFFERED_ROWS},
    rights::access::Access,
};
use sql_statements::subscriptions::start::Subscription;
use tokio::{runtime::Handle, sync::mpsc};

pub(super) fn as_push_query(
    selects: &Selects,
    access: &Access,
    subscription: Subscription,
    options: &SelectOptions,
) -> Reply<Rows> {
    let id = selects.new_id(access, "transient", "subscription");
    let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
    let rows = Rows {
        id: id.clone(),
        schema: Some(schema_of(&subscription.columns)),
        items,
    };
    let order = subscription
        .order
        .iter()
        .map(|&(column, direction)| (column, subscription.columns[column].kind, direction));
    let reply = Reply {
        order: Some(order.collect()),
        ..Reply::new(rows, options.warnings.clone()).with_postgres_types(&subscription.columns)
    };

    let form = cell_form(options);
    let failure = reply.failure.clone();
    let target = sender.clone();
    let work = async move {
        if let Err(error) = forward(subscription, form, &target).await {
            let _ = target.send(failure.item(error)).await;
        }
    };
    selects.spawn(
        &Handle::current(),
        id,
        &access.caller,
        sender,
        Box::pin(work),
    );
    reply
}

/// Sending fails only if the client has left, which ends the task.
async fn forward(
    mut subscription: Subscription,
    form: CellForm,
    target: &mpsc::Sender<Item>,
) -> Result<()> {
    let zone = Zone::utc();
    loop {
        let values = subscription
            .rows
            .recv()
            .await
            .ok_or_else(internal_error)??;
        let columns = values
            .iter()
            .zip(&subscription.columns)
            .map(|(value, column)| form.cell(value, column, &zone))
            .collect::<Result<_>>()?;
        let row = ResultRow {
            columns,
            is_tombstone: false,
        };

        if memory_of_row(&row) > LARGE_ROW_BYTES {
            drop(target.reserve_many(MAX_BUFFERED_ROWS).await);
        }
        let _ = target.send(Item::Row(row)).await;
    }
}
