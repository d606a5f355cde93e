//! Transformations with the class names and settings of Confluent's.

mod filter;
mod json_path;
mod router;

use super::{Part, boxed, with_common_policy};
use crate::connector::Transformation;
use connect_api::plugin::Plugin;

const PACKAGE: &str = "io.confluent.connect.transforms";

pub(super) fn all() -> [Plugin<dyn Transformation>; 3] {
    let filter = |part: Part, ending: &str| {
        Plugin::new(
            format!("{PACKAGE}.Filter${ending}"),
            with_common_policy(filter::definition()),
            move |config| boxed(filter::Filter::new(config, part)?),
        )
    };

    let router = Plugin::new(
        format!("{PACKAGE}.MessageTimestampRouter"),
        with_common_policy(router::definition()),
        |config| boxed(router::Router::new(config)?),
    );
    [
        filter(Part::Key, "Key"),
        filter(Part::Value, "Value"),
        router,
    ]
}
