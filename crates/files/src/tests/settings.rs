use super::{Pairs, plugin, settings};
use std::path::Path;

const S3: Pairs<'_> = &[
    ("s3.bucket.name", "b"),
    ("store.url", "http://127.0.0.1:1"),
    ("aws.access.key.id", "a"),
    ("aws.secret.access.key", "s"),
    (
        "format.class",
        "io.confluent.connect.s3.format.avro.AvroFormat",
    ),
    ("flush.size", "1"),
];
const FS: Pairs<'_> = &[
    ("fs.uris", "file:///in/${yyyy}"),
    ("topic", "t"),
    (
        "file_reader.class",
        "com.github.mmolimar.kafka.connect.fs.file.reader.CsvFileReader",
    ),
    ("policy.fs.fs.s3a.endpoint", "http://127.0.0.1:1"),
    ("policy.fs.fs.s3a.access.key", "a"),
    ("policy.fs.fs.s3a.secret.key", "s"),
    ("policy.fs.dfs.ha.namenodes.x", "a,b"),
];

/// Returns why a connector cannot be created. It sends no request.
pub(super) fn refusal(class: &str, parts: &[Pairs<'_>]) -> Option<String> {
    let plugin = plugin(class).connector;
    let settings = settings(Path::new("/"), parts);
    plugin
        .definition
        .review(&settings)
        .err()
        .map(|it| it.to_string())
        .or_else(|| plugin.create(&settings).err().map(|it| it.to_string()))
}

#[test]
fn what_cannot_be_obeyed_is_refused_by_its_name() {
    let sink: Pairs<'_> = &[
        ("store.kafka.keys", "true"),
        ("s3.compression.type", "gzip"),
        ("partitioner.class", "com.example.Own"),
        (
            "s3.credentials.provider.class",
            "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider",
        ),
        ("s3.ssea.name", "rot13"),
        ("logs.dir", "/topics/"),
        ("timezone", "Mars"),
    ];

    let source: Pairs<'_> = &[
        ("fs.uris", "ftp://127.0.0.1/x"),
        ("policy.class", "CronPolicy"),
        ("policy.fs.fs.s3a.encryption.key", "k"),
        ("file_reader.class", "XmlFileReader"),
        ("file_reader.delimited.encoding", "EBCDIC"),
        ("file_reader.delimited.settings.schema", "int,date"),
    ];

    for (class, base, wrong) in [("S3Sink", S3, sink), ("FsSource", FS, source)] {
        assert_eq!(refusal(class, &[base]), None);
        for pair in wrong {
            assert!(
                refusal(class, &[base, &[*pair]]).is_some_and(|reason| reason.contains(pair.0)),
                "{pair:?}"
            );
        }
    }
}

#[test]
fn settings_without_effect_beside_others_are_named() {
    let settings = settings(
        Path::new("/"),
        &[
            S3,
            &[
                ("path.format", "YYYY"),
                ("avro.codec", "snappy"),
                ("parquet.codec", "gzip"),
            ],
        ],
    );

    let notices = plugin("S3Sink")
        .connector
        .definition
        .review(&settings)
        .unwrap();
    assert_eq!(
        notices.iter().map(|notice| &notice.key).collect::<Vec<_>>(),
        ["path.format", "parquet.codec"]
    );
}

/// The check refuses in a constructor, and constructors send nothing.
#[test]
fn a_store_without_a_login_needs_the_role_of_the_worker() {
    use connect_api::resources::{Resource, with_check};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    for (store, own, role) in [
        (
            "Gcs",
            [("gcs.endpoint", url.as_str()), ("gcs.bucket.name", "b")],
            "gcp",
        ),
        (
            "AzureBlobStorage",
            [
                ("azblob.endpoint", url.as_str()),
                ("azblob.account.name", "a"),
            ],
            "azure",
        ),
    ] {
        for plugin in ["Source", "Sink"].map(|kind| plugin(&format!("{store}{kind}"))) {
            let common = [
                ("name", "n"),
                ("format.class", "JsonFormat"),
                ("flush.size", "1"),
            ];
            let settings = settings(Path::new(""), &[&own, &common]);
            let check = std::sync::Arc::new(|resource: Resource| match resource {
                Resource::CloudRole(role) => {
                    Err(connect_api::Error::new(format!("no role {role}")))
                }
                _ => Ok(()),
            });
            let task = with_check(check, || {
                plugin.task.create(&plugin.connector.definition, &settings)
            });
            let error = task.map(drop).unwrap_err().to_string();
            assert!(error.contains(&format!("no role {role}")), "{error}");
        }
    }
}
