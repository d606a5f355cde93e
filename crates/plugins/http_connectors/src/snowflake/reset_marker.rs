//! Remembers in Snowflake which reset of its offsets a channel has obeyed.
//!
//! The number is the offset token of a second channel, which never gets rows. In the channel's own
//! token, an earlier release would take it for a part of the cluster's id.

use super::{api::Api, channel::Channel};
use connect_api::Result;
use serde_json::json;

pub(super) async fn read(api: &mut Api, channel: &Channel) -> Result<Option<i64>> {
    let (_, status) = api.open(&marker_of(channel), &json!({})).await?;
    Ok(status.committed.map(|token| token.offset))
}

/// Call this before the channel gets rows. Until then, obeying the reset again does no harm.
pub(super) async fn write(api: &mut Api, channel: &Channel, number: i64) -> Result<()> {
    let options = json!({ "offset_token": number.to_string() });
    api.open(&marker_of(channel), &options).await.map(drop)
}

fn marker_of(channel: &Channel) -> Channel {
    let name = format!("{}_RESET", channel.name);
    Channel::new(channel.table.clone(), name, channel.topic.clone(), 0)
}
