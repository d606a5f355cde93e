//! Pure: what a node must do, given its disks and the owner of the bucket.
use super::Ownership;

/// What the log directories have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    /// They are empty, or only formatted.
    Unused,
    /// The logs of a standby, or of an interrupted restore.
    Unfinished,
    /// The data of a replaced cluster, of which a part is set aside.
    PartlySetAside,
    /// The data of the cluster that this restore made. The name is empty for the first cluster, and
    /// unknown if the node has never run with a site.
    Cluster(Option<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Serve,
    Follow,
    TakeOver,
    SetAside,
    /// No takeover explains the data, so the settings must be wrong.
    Refuse,
}

pub(super) fn decide(disk: &Disk, site: &str, ownership: &Ownership) -> Duty {
    let is_active = ownership.site == site;
    match disk {
        Disk::PartlySetAside => Duty::SetAside,
        Disk::Unused | Disk::Unfinished if !is_active => Duty::Follow,
        Disk::Unused | Disk::Unfinished if ownership.is_takeover() => Duty::TakeOver,
        // The broker refuses an unfinished restore itself.
        Disk::Unused | Disk::Unfinished => Duty::Serve,
        Disk::Cluster(None) if is_active => Duty::Serve,
        Disk::Cluster(owner) => {
            let owner = owner.clone().unwrap_or_default();
            let is_current = owner == ownership.owner();
            let is_known = owner.is_empty() || ownership.owners.contains(&owner);
            if is_current && is_active {
                Duty::Serve
            } else if is_known && !is_current {
                Duty::SetAside
            } else {
                Duty::Refuse
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_present_cluster_of_the_active_site_serves() {
        let of = |owner: &str| Disk::Cluster(Some(owner.to_owned()));
        for (disk, active, owners, expected) in [
            (Disk::Unused, "here", "", Duty::Serve),
            (Disk::Unused, "there", "", Duty::Follow),
            (Disk::Unfinished, "here", "takeover-1", Duty::TakeOver),
            (Disk::Cluster(None), "here", "march", Duty::Serve),
            (Disk::Cluster(None), "there", "", Duty::Refuse),
            (of(""), "there", "takeover-1", Duty::SetAside),
            (of(""), "here", "takeover-1 takeover-2", Duty::SetAside),
            (of("takeover-1"), "here", "takeover-1", Duty::Serve),
            (of("takeover-1"), "there", "", Duty::Refuse),
            (of("drill"), "here", "", Duty::Refuse),
        ] {
            let ownership = Ownership {
                site: active.to_owned(),
                owners: owners.split_whitespace().map(str::to_owned).collect(),
            };
            let duty = decide(&disk, "here", &ownership);
            assert_eq!(duty, expected, "{disk:?} {ownership:?}");
        }
    }
}
