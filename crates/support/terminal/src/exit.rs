/// The exit codes of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Done = 0,
    /// A failure that has no code of its own.
    Other = 1,
    /// The command line, a setting or the input is invalid.
    Usage = 2,
    /// A server cannot be reached.
    Connection = 3,
    /// Authentication failed, or an ACL denies the request.
    Authorisation = 4,
    /// The topic, group or other resource does not exist.
    NotFound = 5,
    /// The resource already exists.
    Exists = 6,
    /// A request timed out.
    Timeout = 7,
    /// Ended by SIGHUP. Shells use 128 plus the number of the signal.
    HungUp = 129,
    /// Ended by SIGINT.
    Interrupted = 130,
    /// Ended by SIGTERM.
    Terminated = 143,
}
