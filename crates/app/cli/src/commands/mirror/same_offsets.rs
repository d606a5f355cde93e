//! `mainstem mirror --keep-offsets`, with its `status` and `finish`.
use super::status::{self, line};
use crate::{
    failure::{Exit, Failure},
    output::{self, Format},
};
use clap::{Args, ValueEnum};
use node::mirror::{Area, FlowError, OffsetMirror, Settings, Standby};
use std::time::Duration;
use terminal::with_causes;
use tokio::time::timeout;

/// A target that is away is reported by the command's next step, so the search for copies is short.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Args)]
pub(super) struct OffsetArguments {
    /// Give each record the offset that it has in the source. The copies are read-only until
    /// `finish` promotes them. A mirror that has begun this way stays so.
    #[arg(long, requires = "from")]
    keep_offsets: bool,
    /// Neither copy nor compare these, separated by commas.
    #[arg(
        long,
        value_name = "AREAS",
        value_delimiter = ',',
        requires = "keep_offsets"
    )]
    skip: Vec<OptionalArea>,
    /// Remove an ACL that the mirror has created when the source removes it. That ends with the
    /// first promotion.
    #[arg(long, requires = "keep_offsets")]
    remove_acls: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum OptionalArea {
    Acls,
    Defaults,
    Quotas,
    Users,
}

impl OffsetArguments {
    /// Whether offsets are to be kept, by the arguments or because the mirror has begun so.
    pub(super) async fn applies_to(&self, flows: &[Settings]) -> Result<bool, Failure> {
        match (flows, self.keep_offsets) {
            ([_], true) => Ok(true),
            (_, true) => Err(
                Failure::new(Exit::Usage, "--keep-offsets runs only one flow")
                    .next_step("remove the other flows from the file"),
            ),
            ([flow], false) => {
                let search = Box::pin(async { Standby::exists(&flow.resolved()?).await });
                if !matches!(timeout(SEARCH_TIMEOUT, search).await, Ok(Ok(true))) {
                    return Ok(false);
                }
                Box::pin(self.connect(flow).await?.has_begun())
                    .await
                    .map_err(failure)
            }
            _ => Ok(false),
        }
    }

    pub(super) async fn run(
        &self,
        flow: &Settings,
        is_strict: bool,
        accepts_loss: bool,
    ) -> Result<(), Failure> {
        let copy = async {
            let mirror = self.connect(flow).await?;
            let conflicts = mirror.before_start().await.map_err(failure)?;
            // One topic must not keep a standby from starting again.
            let is_new = !mirror.has_begun().await.map_err(failure)?;
            status::judge_start(&conflicts, is_strict || is_new)?;

            // A closed standard output does not stop the mirror.
            let _ = output::print(&format!(
                "Mirroring {} with the same offsets\n",
                flow.name()
            ));
            mirror.run(accepts_loss).await.map(drop).map_err(failure)
        };
        tokio::select! {
            result = Box::pin(copy) => result,
            _ = client::shutdown_signal() => Ok(()),
        }
    }

    pub(super) async fn show(&self, flow: &Settings, format: Format) -> Result<(), Failure> {
        let findings = Box::pin(self.connect(flow).await?.status())
            .await
            .map_err(failure)?;
        let how_to_finish = "run `mainstem mirror finish` with the same arguments";
        status::print(vec![(flow, findings)], format, how_to_finish)
    }

    pub(super) async fn finish(&self, flow: &Settings) -> Result<(), Failure> {
        for finding in Box::pin(self.connect(flow).await?.finish())
            .await
            .map_err(failure)?
        {
            note!("done: {}", line(&finding));
        }
        self.show(flow, Format::Table).await
    }

    async fn connect(&self, flow: &Settings) -> Result<OffsetMirror, Failure> {
        let skipped = self.skip.iter().map(|area| match area {
            OptionalArea::Acls => Area::Acls,
            OptionalArea::Defaults => Area::Defaults,
            OptionalArea::Quotas => Area::Quotas,
            OptionalArea::Users => Area::Users,
        });
        let connected = OffsetMirror::connect(flow.resolved().map_err(failure)?, skipped.collect());
        Box::pin(connected)
            .await
            .map(|mirror| mirror.with_acl_removal(self.remove_acls))
            .map_err(|error| status::unconnected(flow, error, Exit::Connection))
    }
}

pub(super) async fn force(flow: &Settings) -> Result<(), Failure> {
    let promote = async {
        Standby::connect(&flow.resolved()?)
            .await?
            .promote_by_force()
            .await
    };
    for finding in Box::pin(promote).await.map_err(failure)? {
        output::say(&format!("{} {}", finding.name, finding.message))?;
    }
    note!(
        "warning: a transaction can be incomplete across partitions, and groups can read records again"
    );
    Ok(())
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn failure(error: FlowError) -> Failure {
    let exit = if error.is_retriable() {
        Exit::Connection
    } else {
        Exit::Other
    };
    Failure::new(exit, with_causes(&error))
}
