//! Notices two processes that are the same controller, such as one that was started from a copy of
//! the other's folder.
//!
//! Together they could vote for two leaders in one term. So each of them asks for itself now and
//! then, at the address where the others look for this controller. If another process answers, that
//! one is the controller, and this one ends.
use crate::{
    Error, Quorum, log_store::is_sole_voter, messages::Message, node::StopCause, raft_types::Voter,
};
use std::io;

impl Quorum {
    /// Asks whether another process is this controller.
    ///
    /// # Errors
    /// [`Error::SecondRun`] if there is one.
    pub(crate) async fn check_is_only_run(&self) -> Result<(), Error> {
        let key = self.key();
        let membership = self.stored_membership();
        let membership = membership.membership();
        let Some(voter) = membership
            .get_node(&key)
            .filter(|_| !is_sole_voter(membership, &key))
        else {
            return Ok(());
        };

        let message = Message::Run(self.run_id());
        let asked = self.tell(key, voter, &message);
        match tokio::time::timeout(self.timers().election, asked).await {
            Ok(Err(error)) if error.kind() == io::ErrorKind::AlreadyExists => {
                let address = self.address_of(voter);
                self.set_stop_cause(StopCause::SecondRun);
                tracing::error!(controller = %key.id, address, "another process is this controller already");
                Err(Error::SecondRun(key.id))
            }
            // A machine may be unable to reach itself by the name that the others use.
            _ => Ok(()),
        }
    }

    fn address_of(&self, voter: &Voter) -> Option<String> {
        let endpoint = self.addresses().of(&self.key(), voter).first()?;
        Some(format!("{}:{}", endpoint.host, endpoint.port))
    }
}
