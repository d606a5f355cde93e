//! ACLs, SCRAM credentials, quotas and delegation tokens.
use super::*;
use crate::{QuotaEntity, ScramMechanism, controller::remove_expired_tokens};
use protocol::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    CreateDelegationTokenRequest, DeleteAclsRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
    alter_client_quotas::request::{EntityData, EntryData, OpData},
    alter_user_scram_credentials::request::{ScramCredentialDeletion, ScramCredentialUpsertion},
    create_acls::request::AclCreation,
    create_delegation_token::request::CreatableRenewers,
    delete_acls::request::DeleteAclsFilter,
    metadata_records::FeatureLevelRecord,
};
use security::scram::{Credential, Hash};

fn read_acl(topic: &str) -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: topic.into(),
        resource_pattern_type: 3,
        principal: "User:a".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    }
}

fn create_acls(image: &mut MetadataImage, creations: Vec<AclCreation>) -> Vec<ErrorCode> {
    ask(image, &CreateAclsRequest { creations })
        .results
        .iter()
        .map(|result| ErrorCode(result.error_code))
        .collect()
}

#[test]
fn acls_are_stored_once_and_deleted_once() {
    let mut image = cluster(&[1]);
    assert_eq!(
        create_acls(&mut image, ["a", "b", "a"].map(read_acl).into()),
        [ErrorCode::NONE; 3]
    );
    let before = image.clone();
    assert_eq!(
        create_acls(&mut image, vec![read_acl("b")]),
        [ErrorCode::NONE]
    );
    assert_eq!((&image, image.acls().count()), (&before, 2));

    let records = image.to_records().into_iter().map(Ok::<_, Error>);
    let restored =
        MetadataImage::from_snapshot(records, image.next_offset(), image.epoch()).unwrap();
    assert_eq!(restored.acl_index(), image.acl_index());

    let filter = |name: Option<&str>, operation| DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: name.map(Text::from),
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation,
        permission_type: 1,
    };
    let filters = vec![
        filter(Some("a"), 1),
        filter(None, 4),
        filter(None, 0),
        filter(None, 3),
    ];
    let results = ask(&mut image, &DeleteAclsRequest { filters }).filter_results;
    let found: Vec<_> = results
        .iter()
        .map(|result| (result.error_code, result.matching_acls.len()))
        .collect();
    assert_eq!(
        found,
        [(0, 1), (0, 0), (ErrorCode::INVALID_REQUEST.0, 0), (0, 2)]
    );
    assert_eq!(image.acl_index(), MetadataImage::default().acl_index());
}

#[test]
fn an_acl_that_could_never_apply_is_refused() {
    let mut image = cluster(&[1]);
    let with_host = |host: &str| AclCreation {
        host: host.into(),
        ..read_acl("t")
    };
    assert_eq!(
        create_acls(&mut image, vec![with_host("10.0.0.0/8")]),
        [ErrorCode::UNSUPPORTED_VERSION]
    );
    image
        .apply(
            &FeatureLevelRecord {
                name: "metadata.version".into(),
                feature_level: 32,
            }
            .into(),
        )
        .unwrap();

    let invalid = vec![
        read_acl(""),
        with_host(""),
        with_host("10.0.0.0/33"),
        AclCreation {
            resource_type: 4,
            ..read_acl("t")
        },
        AclCreation {
            resource_type: 1,
            ..read_acl("t")
        },
        AclCreation {
            resource_pattern_type: 2,
            ..read_acl("t")
        },
        AclCreation {
            operation: 1,
            ..read_acl("t")
        },
        AclCreation {
            permission_type: 1,
            ..read_acl("t")
        },
        AclCreation {
            principal: "alice".into(),
            ..read_acl("t")
        },
    ];
    assert_eq!(
        create_acls(&mut image, invalid),
        [ErrorCode::INVALID_REQUEST; 9]
    );
    assert_eq!(
        create_acls(&mut image, vec![with_host("10.0.0.0/8")]),
        [ErrorCode::NONE]
    );
    assert_eq!(image.acls().count(), 1);
}

#[test]
fn each_user_has_one_result_and_keys_in_place_of_the_password() {
    let mut image = cluster(&[1]);
    let count = std::num::NonZeroU32::new(4096).unwrap();
    let salted = bytes::Bytes::from(Hash::Sha256.salted("secret", b"salt", count));
    let upsert = |(name, mechanism, iterations): (&str, i8, i32)| ScramCredentialUpsertion {
        name: name.into(),
        mechanism,
        iterations,
        salt: "salt".into(),
        salted_password: salted.clone(),
    };

    let upsertions = [
        ("a", 1, 4096),
        ("b", 1, 4095),
        ("c", 3, 4096),
        ("d", 1, 4096),
        ("d", 2, 4096),
        ("e", 2, 16385),
    ];

    let delete = |name: &str| {
        vec![ScramCredentialDeletion {
            name: name.into(),
            mechanism: 1,
        }]
    };
    let request = AlterUserScramCredentialsRequest {
        deletions: delete("f"),
        upsertions: upsertions.map(upsert).into(),
    };
    let codes: Vec<_> = ask(&mut image, &request)
        .results
        .iter()
        .map(|result| result.error_code)
        .collect();
    assert_eq!(codes, [0, 93, 33, 92, 93, 91]);
    assert_eq!(image.scram_credentials().count(), 1);

    let stored = image.scram_credential("a", ScramMechanism::Sha256).unwrap();
    assert_eq!(
        stored.stored_key,
        Credential::of(Hash::Sha256, "secret", b"salt".into(), count).stored_key
    );
    ask(
        &mut image,
        &AlterUserScramCredentialsRequest {
            deletions: delete("a"),
            upsertions: Vec::new(),
        },
    );
    assert_eq!(image.scram_credentials().count(), 0);
}

#[test]
fn the_quotas_of_an_entity_change_together_or_not_at_all() {
    let mut image = cluster(&[1]);
    let mut alter = |entity: &[(&str, &str)], ops: &[(&str, Option<f64>)], validate_only| {
        let part = |&(kind, name): &(&str, &str)| EntityData {
            entity_type: kind.into(),
            entity_name: Some(name.into()),
        };
        let op = |&(key, value): &(&str, Option<f64>)| OpData {
            key: key.into(),
            value: value.unwrap_or(0.0),
            remove: value.is_none(),
        };
        let entry = EntryData {
            entity: entity.iter().map(part).collect(),
            ops: ops.iter().map(op).collect(),
        };
        ask(
            &mut image,
            &AlterClientQuotasRequest {
                entries: vec![entry],
                validate_only,
            },
        )
        .entries[0]
            .error_code
            == 0
    };

    let user = [("user", "a")];
    let rate = ("producer_byte_rate", Some(5.0));
    assert!(alter(
        &user,
        &[rate, ("request_percentage", Some(0.5))],
        false
    ));
    assert!(alter(&user, &[("request_percentage", None)], false));
    assert!(alter(&[("user", "a"), ("client-id", "c")], &[rate], true));
    assert!(alter(
        &[("ip", "::1")],
        &[("connection_creation_rate", Some(1.0))],
        true
    ));

    for value in [0.0, -1.0, 1.5, 1e19, f64::NAN] {
        assert!(!alter(
            &user,
            &[
                ("producer_byte_rate", None),
                ("consumer_byte_rate", Some(value))
            ],
            false
        ));
    }

    assert!(!alter(&user, &[rate, rate], false));
    assert!(!alter(
        &user,
        &[("connection_creation_rate", Some(1.0))],
        false
    ));

    for entity in [
        &[][..],
        &[("user", "")],
        &[("group", "g")],
        &[("ip", "x")],
        &[("ip", "::1"), ("user", "a")],
    ] {
        assert!(!alter(entity, &[], false), "{entity:?}");
    }

    let values = imbl::OrdMap::unit(Text::from("producer_byte_rate"), 5.0);
    let entity = QuotaEntity::new(vec![("user".into(), Some("a".into()))]);
    assert_eq!(image.quotas().collect::<Vec<_>>(), [(&entity, &values)]);
}

#[test]
fn a_token_is_renewed_by_its_owner_and_renewers_until_its_lifetime_ends() {
    fn ask_as<R: Decide>(
        image: &mut MetadataImage,
        requester: &'static str,
        now_ms: i64,
        request: &R,
    ) -> R::Response {
        let tokens = TokenContext {
            secret: "s",
            max_lifetime_ms: 250,
            renew_period_ms: 100,
            requester,
            now_ms,
        };
        decide(
            image,
            &TestSettings {
                tokens: Some(tokens),
                ..SETTINGS
            },
            request,
            *R::VERSIONS.end(),
        )
    }
    let mut image = cluster(&[1]);
    let renewers = vec![CreatableRenewers {
        principal_type: "User".into(),
        principal_name: "r".into(),
    }];
    let create = CreateDelegationTokenRequest {
        renewers,
        max_lifetime_ms: i64::MAX,
        ..Default::default()
    };
    assert_eq!(
        ask(&mut image, &create).error_code,
        ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED.0
    );
    let token = ask_as(&mut image, "User:o", 0, &create);
    assert_eq!(
        (
            &*token.principal_name,
            token.expiry_timestamp_ms,
            token.max_timestamp_ms
        ),
        ("o", 100, 250)
    );

    let renew = RenewDelegationTokenRequest {
        hmac: token.hmac.clone(),
        renew_period_ms: -1,
    };
    for (requester, now_ms, expected) in [
        (
            "User:x",
            50,
            (ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH, -1),
        ),
        ("User:r", 90, (ErrorCode::NONE, 190)),
        ("User:o", 190, (ErrorCode::NONE, 250)),
        ("User:o", 251, (ErrorCode::DELEGATION_TOKEN_EXPIRED, -1)),
    ] {
        let response = ask_as(&mut image, requester, now_ms, &renew);
        assert_eq!(
            (ErrorCode(response.error_code), response.expiry_timestamp_ms),
            expected
        );
    }
    assert_eq!(
        [250, 251].map(|now_ms| remove_expired_tokens(&image, now_ms).records.len()),
        [0, 1]
    );

    let expire = ExpireDelegationTokenRequest {
        hmac: token.hmac,
        expiry_time_period_ms: -1,
    };
    let codes = ["User:x", "User:o", "User:o"]
        .map(|requester| ask_as(&mut image, requester, 200, &expire).error_code);
    assert_eq!(
        codes,
        [
            ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH.0,
            0,
            ErrorCode::DELEGATION_TOKEN_NOT_FOUND.0
        ]
    );
}
