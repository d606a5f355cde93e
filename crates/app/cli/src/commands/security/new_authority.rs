//! `mainstem security new-authority`: the first step of replacing a cluster's authority.
use super::{CA_CERTIFICATE, CA_KEY, authority::Authority, create_root};
use crate::{failure::Failure, output, secrets::write_private};
use clap::Args;
use std::path::PathBuf;
use terminal::word;

/// Make another certificate authority, to replace that of a running cluster.
///
/// Add its ca.pem to all trust stores, then replace each certificate with `security issue`, and
/// then remove the old authority from the trust stores. No node or server needs a restart.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem security new-authority secure-2")]
pub(crate) struct Arguments {
    /// New or empty directory for its key and its certificate.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub(super) fn run(Arguments { folder }: &Arguments) -> Result<(), Failure> {
    create_root(folder)?;
    let authority = Authority::new()?;
    let certificate = folder.join(CA_CERTIFICATE);
    write_private(&folder.join(CA_KEY), &authority.key_pem())?;
    write_private(&certificate, &authority.certificate_pem()?)?;

    output::say(&format!(
        "made a certificate authority; append {} to the trust store of every node, server and client",
        certificate.display()
    ))?;
    output::say(&format!(
        "then replace each certificate with `mainstem security issue {} HOST --file FILE`",
        word(&folder.to_string_lossy())
    ))
}
