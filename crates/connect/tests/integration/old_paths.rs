//! Programs that use earlier paths and names still compile.
#![allow(unused_imports, reason = "the imports are the test")]

use connect::{
    Connect, Error, Result,
    balance::{
        Assignor, Leader, Membership, Part,
        assignor::{Decision, Round, Share},
        eager,
        leader::Joined,
        messages::{Assignment, Malformed, Metadata, Protocol},
    },
    catalogue::{Catalogue, ConnectorPlugin, Kind, Plugin, PluginInfo, TaskPlugin},
    config_def::{
        Config, ConfigDef, ConfigInfos, Key, Password, Settings, Type, nearest, with_prefix,
    },
    conformance::{check_sink, check_source},
    connector::{
        Connector, Converter, Finding, HeaderConverter, Predicate, SinkTask, SourceTask, Step,
        Transformation,
    },
    control::{Position, Problem},
    convert,
    herder::{Herder, Report, Request, ResetTopics, SetTargetState, Target, TaskConfigs},
    payload::{Parts, raw},
    predicate,
    preview::{Preview, Previewed},
    record::{Record, SinkRecord, SourceRecord},
    rest::serve,
    state::{configs::Configs, offsets::Offsets, statuses::Statuses},
    transform,
};

#[test]
fn earlier_names_are_the_same_items() {
    assert!(matches!(
        Request::Aim("a".to_owned(), Target::Paused),
        SetTargetState(_, Target::Paused)
    ));
    assert!(matches!(
        ResetTopics("a".to_owned()),
        Request::ForgetTopics(_)
    ));
    assert!(matches!(
        TaskConfigs {
            name: "a".to_owned(),
            run: 1,
            tasks: Ok(Vec::new())
        },
        Report::Divided { .. }
    ));
    assert!(matches!(
        Metadata::decode(bytes::Bytes::new()),
        Err(Malformed)
    ));
    assert_eq!(
        Previewed {
            records: Vec::new(),
            warnings: Vec::new()
        },
        Previewed::default()
    );
    assert_eq!(ConfigInfos::default().refusal(), None);
}
