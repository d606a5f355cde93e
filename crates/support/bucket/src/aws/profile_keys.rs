//! Follows the keys of a profile, which other programs rotate by rewriting its file.

use super::profiles::Profiles;
use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// An access key id, its secret key and a session token.
type Keys = [Option<String>; 3];

pub(super) struct ProfileKeys {
    files: Vec<String>,
    profile: String,
    /// The last complete keys, and when the files were read.
    last: Mutex<(Keys, Instant)>,
}

impl ProfileKeys {
    /// Returns `None` if the profile has no keys.
    pub(super) fn new(profiles: &Profiles, profile: &str) -> Option<Self> {
        Some(Self {
            last: Mutex::new((keys_of(profiles, profile)?, Instant::now())),
            files: profiles.files.clone(),
            profile: profile.to_owned(),
        })
    }

    pub(super) fn current(&self) -> Keys {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let (keys, read_at) = &mut *last;

        if read_at.elapsed() >= RELOAD_INTERVAL {
            *read_at = Instant::now();
            // A file can be empty or missing while it is rewritten.
            if let Some(new) = keys_of(&Profiles::of_files(self.files.clone()), &self.profile) {
                *keys = new;
            }
        }
        keys.clone()
    }
}

fn keys_of(profiles: &Profiles, profile: &str) -> Option<Keys> {
    Some([
        Some(profiles.get(profile, "aws_access_key_id")?),
        Some(profiles.get(profile, "aws_secret_access_key")?),
        profiles.get(profile, "aws_session_token"),
    ])
}
