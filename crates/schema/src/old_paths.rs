//! Names of earlier releases, which programs may still use.

use crate::{
    Names::{self, TopicRecord},
    Options, Writing,
    data::{java_f32, java_f64},
    protobuf::Which,
};

#[test]
fn old_names_still_work() {
    let options = Options {
        names: TopicRecord,
        writing: Writing::Id(1),
        ..Options::default()
    };
    assert_ne!(options.names, Names::Topic);
    assert_ne!(Which::Named("A"), Which::At(&[0]));
    assert_eq!([java_f32(1.0), java_f64(1.0)], ["1.0"; 2]);
}
