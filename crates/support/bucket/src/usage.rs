//! What a configuration uses of the machine, for a program that runs the configurations of others.

/// The servers and the identity that a configuration uses, apart from its proxy.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Usage {
    /// The URLs that the configuration names or implies.
    pub urls: Vec<String>,
    /// The files that its credentials name.
    pub files: Vec<String>,
    /// `aws`, `gcp` or `azure` if it logs in as the machine, and the ARN of a role that it assumes
    /// as the machine.
    pub roles: Vec<String>,
}
