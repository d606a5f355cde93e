//! Follows a trace through records, by the headers `traceparent` and `tracestate`.
//!
//! The client exports no spans of its own, so it passes both headers on unchanged.
//!
//! Sources: W3C Trace Context, and OpenTelemetry's conventions for messaging.
use records::Header;
use std::sync::Arc;

const PARENT_HEADER: &str = "traceparent";
const STATE_HEADER: &str = "tracestate";
/// The numbers of hexadecimal digits in the version, the trace id, the parent id and the flags.
const FIELD_LENGTHS: [usize; 4] = [2, 32, 16, 2];

tokio::task_local! {
    static CURRENT: Option<TraceContext>;
}

/// The trace that a record belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceContext {
    parent: Arc<str>,
    state: Option<Arc<str>>,
}

impl TraceContext {
    /// Reads the context with a function that looks up a header, of a record or of an HTTP request.
    /// Returns `None` without a valid `traceparent`.
    pub fn from_headers<'a>(header: impl Fn(&str) -> Option<&'a [u8]>) -> Option<Self> {
        let text = |name| str::from_utf8(header(name)?).ok().map(str::trim);
        let parent = text(PARENT_HEADER).filter(|parent| is_valid(parent))?;
        Some(Self {
            parent: parent.into(),
            state: text(STATE_HEADER).map(Arc::from),
        })
    }

    /// Returns the context of the enclosing [`TraceContext::scope`], such as that of the record
    /// that a handler of [`Consumer::process`](crate::Consumer::process) has got.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Clone::clone).ok().flatten()
    }

    /// Runs a future in a trace. [`Producer::send`](crate::Producer::send) adds its headers to the
    /// records that have no `traceparent` of their own.
    pub fn scope<F: Future>(context: Option<Self>, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(context, future)
    }

    /// Returns the value of `traceparent`, for a request to another service.
    pub fn traceparent(&self) -> &str {
        &self.parent
    }

    /// Returns the id of the trace, as 32 hexadecimal digits.
    pub fn trace_id(&self) -> &str {
        self.parent.split('-').nth(1).unwrap_or_default()
    }

    /// Returns the id of the span that has sent the record, as 16 hexadecimal digits.
    pub fn parent_span_id(&self) -> &str {
        self.parent.split('-').nth(2).unwrap_or_default()
    }

    /// Returns the headers of a record together with those of the trace. `None` if the record has a
    /// trace of its own.
    pub(crate) fn added_to<'a>(&'a self, headers: &[Header<'a>]) -> Option<Vec<Header<'a>>> {
        if headers
            .iter()
            .any(|header| header.key == PARENT_HEADER.as_bytes())
        {
            return None;
        }
        let header = |key: &'a str, value: &'a str| Header {
            key: key.as_bytes(),
            value: Some(value.as_bytes()),
        };

        let mut headers = headers.to_vec();
        headers.push(header(PARENT_HEADER, &self.parent));
        headers.extend(
            self.state
                .as_deref()
                .map(|state| header(STATE_HEADER, state)),
        );
        Some(headers)
    }
}

fn is_valid(traceparent: &str) -> bool {
    let fields: Vec<&str> = traceparent.splitn(FIELD_LENGTHS.len() + 1, '-').collect();
    let [version, trace_id, parent_id, _flags, ref later @ ..] = fields[..] else {
        return false;
    };
    let is_hexadecimal = |(field, length): (&&str, usize)| {
        field.len() == length
            && field
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
    };
    let is_zero = |id: &str| id.bytes().all(|byte| byte == b'0');

    // Only later versions can have more fields.
    let fits_version = version != "ff" && (version != "00" || later.is_empty());
    fits_version
        && fields.iter().zip(FIELD_LENGTHS).all(is_hexadecimal)
        && !is_zero(trace_id)
        && !is_zero(parent_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_well_formed_parent_counts() {
        let ids = format!("{}-{}", "a1".repeat(16), "b2".repeat(8));
        for (text, expected) in [
            (format!("00-{ids}-01"), true),
            (format!("01-{ids}-01-more"), true),
            (format!("00-{ids}-01-more"), false),
            (format!("ff-{ids}-01"), false),
            (format!("00-{ids}"), false),
            (format!("00-{}-01", ids.to_uppercase()), false),
            (format!("00-{}-01", ids.replace("a1", "00")), false),
        ] {
            assert_eq!(is_valid(&text), expected, "{text}");
        }
    }
}
