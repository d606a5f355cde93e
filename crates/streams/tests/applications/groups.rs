//! What tests do to the group of the application `app`, with either protocol.

use crate::Place;
use client::{
    Admin,
    admin::{ConfigChange, MemberRef, Resource},
};
use mainstem_streams::GroupProtocol;
use std::slice;

pub(crate) struct Group {
    admin: Admin,
    id: String,
    protocol: GroupProtocol,
}

impl Group {
    pub(crate) fn of(place: &Place, protocol: GroupProtocol) -> Self {
        Self {
            admin: Admin::new(&place.cluster),
            id: place.name("app"),
            protocol,
        }
    }

    /// Takes settings of the assignor as the key of an instance, the key of a streams group, and
    /// the value. Sets those of a streams group, and returns what the instances must be given.
    pub(crate) async fn configure<'a>(
        &self,
        settings: &[(&'a str, &str, &'a str)],
    ) -> Vec<(&'a str, &'a str)> {
        if self.protocol == GroupProtocol::Classic {
            return settings
                .iter()
                .map(|(key, _, value)| (*key, *value))
                .collect();
        }

        let changes = settings
            .iter()
            .map(|(_, key, value)| ConfigChange::Set((*key).into(), (*value).into()));
        let change = (Resource::Group(self.id.clone()), changes.collect());
        self.admin
            .alter_configs(&[change], false)
            .await
            .only()
            .unwrap();
        Vec::new()
    }

    /// Returns the member ids.
    pub(crate) async fn members(&self) -> Vec<String> {
        if self.protocol == GroupProtocol::Classic {
            let group = self.admin.describe_group(&self.id).await.unwrap();
            return group
                .members
                .into_iter()
                .map(|member| member.member_id)
                .collect();
        }

        let group = self
            .admin
            .describe_streams_groups(slice::from_ref(&self.id), Default::default())
            .await;
        group
            .only()
            .unwrap()
            .members
            .into_iter()
            .map(|member| member.member_id)
            .collect()
    }

    /// Ends the sessions of members, as their timeouts would. The members are not told.
    pub(crate) async fn remove(&self, members: &[String]) {
        if self.protocol == GroupProtocol::Classic {
            let members: Vec<_> = members.iter().cloned().map(MemberRef::Member).collect();
            self.admin
                .remove_members(&self.id, &members, "a test")
                .await
                .all::<Vec<_>>()
                .unwrap();
        } else {
            self.admin
                .remove_streams_members(&self.id, members)
                .await
                .all::<Vec<_>>()
                .unwrap();
        }
    }
}
