//! AlterUserScramCredentials (KIP-554). The client sends the salted password, and only the keys
//! derived from it are stored.
use super::{Decide, Moment, within_limit};
use crate::{Error, MetadataImage, Record, ScramMechanism, controller::Decision};
use base::CollectOrdered;
use protocol::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ErrorCode,
    alter_user_scram_credentials::{
        request::{ScramCredentialDeletion, ScramCredentialUpsertion},
        response::AlterUserScramCredentialsResult,
    },
    metadata_records::{RemoveUserScramCredentialRecord, UserScramCredentialRecord},
};
use security::scram::{Credential, Hash, MIN_ITERATIONS};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
};
use wire::Text;

/// Kafka's maximum for a stored credential.
const MAX_ITERATIONS: u32 = 16_384;

type Refusal = (ErrorCode, String);

impl Decide for AlterUserScramCredentialsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error> {
        within_limit(&self.deletions, "credentials")?;
        within_limit(&self.upsertions, "credentials")?;
        let deletions = self
            .deletions
            .iter()
            .map(|deletion| (&deletion.name, delete(image, deletion)));
        let upsertions = self
            .upsertions
            .iter()
            .map(|upsertion| (&upsertion.name, upsert(upsertion)));
        let mut by_user = BTreeMap::<&Text, Result<Record, Refusal>>::new();

        for (user, outcome) in deletions.chain(upsertions) {
            match by_user.get_mut(user) {
                None => drop(by_user.insert(user, outcome)),
                Some(first @ Ok(_)) => {
                    let message =
                        format!("user `{user}` is named twice; send one request for each change");
                    *first = Err((ErrorCode::DUPLICATE_RESOURCE, message));
                }
                Some(Err(_)) => {}
            }
        }

        let mut records = Vec::new();
        let answer = |(user, outcome): (&Text, Result<Record, Refusal>)| match outcome {
            Ok(record) => {
                records.push(record);
                result(user, ErrorCode::NONE, None)
            }
            Err((code, message)) => result(user, code, Some(message.into())),
        };

        let results = by_user.into_iter().map(answer).collect();
        Ok(Decision {
            records,
            reply: AlterUserScramCredentialsResponse {
                results,
                ..Default::default()
            },
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> Self::Response {
        let deleted = self.deletions.iter().map(|deletion| &deletion.name);
        let users: BTreeSet<_> = deleted
            .chain(self.upsertions.iter().map(|upsertion| &upsertion.name))
            .collect_set();
        let message = Text::copy_from(message);
        let results = users
            .into_iter()
            .map(|user| result(user, code, Some(message.clone())))
            .collect();
        AlterUserScramCredentialsResponse {
            results,
            ..Default::default()
        }
    }
}

fn result(
    user: &Text,
    code: ErrorCode,
    error_message: Option<Text>,
) -> AlterUserScramCredentialsResult {
    AlterUserScramCredentialsResult {
        user: user.clone(),
        error_code: code.0,
        error_message,
    }
}

fn delete(image: &MetadataImage, deletion: &ScramCredentialDeletion) -> Result<Record, Refusal> {
    let ScramCredentialDeletion { name, mechanism } = deletion;
    if image
        .scram_credential(name, validate(name, *mechanism)?)
        .is_none()
    {
        return Err(refusal(&Error::UnknownScramCredential(name.to_string())));
    }
    Ok(RemoveUserScramCredentialRecord {
        name: name.clone(),
        mechanism: *mechanism,
    }
    .into())
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> Result<Record, Refusal> {
    let ScramCredentialUpsertion {
        name,
        mechanism,
        iterations,
        salt,
        salted_password,
    } = upsertion;

    let hash = match validate(name, *mechanism)? {
        ScramMechanism::Sha256 => Hash::Sha256,
        ScramMechanism::Sha512 => Hash::Sha512,
    };
    let count = u32::try_from(*iterations)
        .ok()
        .filter(|count| (MIN_ITERATIONS..=MAX_ITERATIONS).contains(count));

    let Some(count) = count.and_then(NonZeroU32::new) else {
        let message = format!(
            "{iterations} iterations are not allowed; use {MIN_ITERATIONS} to {MAX_ITERATIONS}"
        );
        return Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, message));
    };

    if salted_password.is_empty() {
        return Err((
            ErrorCode::UNACCEPTABLE_CREDENTIAL,
            "the salted password is empty".to_owned(),
        ));
    }

    let credential = Credential::of_salted(hash, salted_password, Vec::new(), count);
    let record = UserScramCredentialRecord {
        name: name.clone(),
        mechanism: *mechanism,
        salt: salt.clone(),
        stored_key: credential.stored_key.into(),
        server_key: credential.server_key.into(),
        iterations: *iterations,
    };
    Ok(record.into())
}

fn validate(user: &str, mechanism: i8) -> Result<ScramMechanism, Refusal> {
    if user.is_empty() {
        return Err((
            ErrorCode::UNACCEPTABLE_CREDENTIAL,
            "the user name is empty".to_owned(),
        ));
    }
    ScramMechanism::from_wire(mechanism)
        .ok_or_else(|| refusal(&Error::UnknownScramMechanism(mechanism)))
}

fn refusal(error: &Error) -> Refusal {
    (error.code(), error.to_string())
}
