//! Writes instants into `TIMESTAMP` columns, which take what the session's clock shows. Only the
//! server knows the rules of its time zone.

use super::{Error, Server, columns::values, explain};
use crate::database::cell::{Cell, SECOND};
use mysql_async::prelude::Queryable;
use std::collections::HashMap;

const MAX_EXPRESSIONS: usize = 1000;

fn second(cell: &Cell) -> Option<i64> {
    if let Cell::Instant(at) = cell {
        Some(at.div_euclid(SECOND))
    } else {
        None
    }
}

impl Server {
    pub(super) async fn execute_with_instants(
        &mut self,
        sql: &str,
        row: &[Cell],
    ) -> Result<(), Error> {
        let seconds: Vec<_> = row.iter().filter_map(second).collect();
        if seconds.is_empty() {
            return self.execute(sql, row).await;
        }

        let offsets = if self.is_in_utc {
            Some(HashMap::new())
        } else {
            self.offsets(&seconds).await?
        };
        let offset = |cell| offsets.as_ref()?.get(&second(cell)?).copied();
        let local = |cell| match cell {
            &Cell::Instant(at) => {
                Cell::Local(at.saturating_add(offset(cell).unwrap_or(0).saturating_mul(SECOND)))
            }
            other => other.clone(),
        };
        let row: Vec<_> = row.iter().map(local).collect();
        if offsets.is_some() {
            return self.execute(sql, &row).await;
        }

        self.run("SET @mainstem_time_zone = @@time_zone, time_zone = '+00:00'")
            .await?;
        let executed = self.execute(sql, &row).await;
        self.run("SET time_zone = @mainstem_time_zone")
            .await
            .and(executed)
    }

    async fn execute(&mut self, sql: &str, row: &[Cell]) -> Result<(), Error> {
        self.client
            .exec_drop(sql, values(row))
            .await
            .map_err(|error| explain(&error, &self.place))
    }

    /// Returns the session's offset from UTC at each of these seconds. `None` if its clock cannot
    /// name one, as in the repeated hour in autumn.
    async fn offsets(&mut self, seconds: &[i64]) -> Result<Option<HashMap<i64, i64>>, Error> {
        let mut offsets = HashMap::new();
        for chunk in seconds.chunks(MAX_EXPRESSIONS) {
            let offset = |at| {
                format!(
                    "IF(UNIX_TIMESTAMP(FROM_UNIXTIME({at})) = {at}, TIMESTAMPDIFF(SECOND, \
                     '1970-01-01', FROM_UNIXTIME({at})) - {at}, NULL)"
                )
            };
            let sql = format!(
                "SELECT CONCAT_WS(',', {}) AS offsets",
                chunk.iter().map(offset).collect::<Vec<_>>().join(", ")
            );
            let found: Option<String> = self
                .client
                .query_first(sql)
                .await
                .map_err(|error| explain(&error, &self.place))?;
            let found: Vec<i64> = found
                .unwrap_or_default()
                .split(',')
                .filter_map(|it| it.parse().ok())
                .collect();
            if found.len() < chunk.len() {
                return Ok(None);
            }
            offsets.extend(chunk.iter().copied().zip(found));
        }
        Ok(Some(offsets))
    }
}
