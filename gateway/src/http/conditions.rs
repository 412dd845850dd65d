//! Versions as entity tags, and conditional requests.

use super::problem::Failure;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use trandb_backend::rules;
use trandb_cluster::command::Condition;
use trandb_cluster::{Error, Timestamp};

/// A version as a strong entity tag.
pub(super) fn etag(version: Timestamp) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{version}\"")).expect("quoted digits are a valid header")
}

/// The condition of a write: `If-Match` with one version or `*`, or `If-None-Match: *`.
///
/// An unsupported condition is refused, never ignored, because the client relies on it. So is `Content-Range`, since the part would replace
/// the whole value (RFC 9110, section 14.5).
pub(super) fn of_write(headers: &HeaderMap) -> Result<Condition, Failure> {
    if headers.contains_key(header::CONTENT_RANGE) {
        let why = "content-range is not supported: POST the operation `overwrite` to replace part of a value";
        return Err(Error::invalid(why).into());
    }
    let if_match = text(headers, &header::IF_MATCH)?;
    let if_none_match = text(headers, &header::IF_NONE_MATCH)?;
    match (if_match, if_none_match) {
        (None, None) => Ok(Condition::Any),
        (Some("*"), None) => Ok(Condition::Present),
        (Some(tag), None) => version(tag).map(Condition::Version).ok_or_else(|| {
            Error::invalid(format!("if-match is {tag:?}, neither * nor one version in quotes")).into()
        }),
        (None, Some("*")) => Ok(Condition::Absent),
        (None, Some(tag)) => {
            Err(Error::invalid(format!("if-none-match of a write is {tag:?}, it can only be *")).into())
        }
        (Some(_), Some(_)) => Err(Error::invalid("if-match and if-none-match are mutually exclusive").into()),
    }
}

/// Refuses a read whose `If-Match` does not name `current`. Weak tags never match (RFC 9110, section 13.1.1).
pub(super) fn check_read(headers: &HeaderMap, current: Option<Timestamp>) -> Result<(), Failure> {
    let Some(tags) = text(headers, &header::IF_MATCH)? else { return Ok(()) };
    if tags == "*" || tags.split(',').filter_map(|tag| version(tag.trim())).any(|tag| Some(tag) == current) {
        return Ok(());
    }
    Err(Failure::from(rules::condition_failed(current)).with_current(current))
}

/// Whether a read's `If-None-Match` names `current`, so that the client has the value already.
pub(super) fn is_known(headers: &HeaderMap, current: Timestamp) -> Result<bool, Failure> {
    let Some(tags) = text(headers, &header::IF_NONE_MATCH)? else { return Ok(false) };
    Ok(tags == "*"
        || tags
            .split(',')
            .map(str::trim)
            .any(|tag| version(tag.strip_prefix("W/").unwrap_or(tag)) == Some(current)))
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Failure> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Error::invalid(format!("header {name} is given more than once")).into());
    }
    match value.to_str() {
        Ok(text) => Ok(Some(text.trim())),
        Err(_) => Err(Error::invalid(format!("header {name} is not text")).into()),
    }
}

fn version(tag: &str) -> Option<Timestamp> {
    tag.strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(HeaderName, &'static str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn writes_accept_only_supported_conditions() {
        let of = |pairs: &[(HeaderName, &'static str)]| of_write(&headers(pairs));
        assert_eq!(of(&[]).expect("none"), Condition::Any);
        assert_eq!(of(&[(header::IF_MATCH, "\"12\"")]).expect("one"), Condition::Version(Timestamp(12)));
        assert_eq!(of(&[(header::IF_MATCH, "*")]).expect("any"), Condition::Present);
        assert_eq!(of(&[(header::IF_NONE_MATCH, "*")]).expect("absent"), Condition::Absent);
        for bad in [
            vec![(header::IF_MATCH, "12")],
            vec![(header::IF_MATCH, "W/\"12\"")],
            vec![(header::IF_MATCH, "\"12\", \"13\"")],
            vec![(header::IF_NONE_MATCH, "\"12\"")],
            vec![(header::IF_MATCH, "\"12\""), (header::IF_NONE_MATCH, "*")],
        ] {
            assert!(of(&bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn reads_compare_weakly_with_any_of_a_list() {
        let known = |tags: &'static str| is_known(&headers(&[(header::IF_NONE_MATCH, tags)]), Timestamp(12));
        for tags in ["\"12\"", "\"7\" , \"12\"", "W/\"12\"", "*"] {
            assert!(known(tags).expect("valid"), "{tags}");
        }
        for tags in ["\"7\"", "12", "\"abc\""] {
            assert!(!known(tags).expect("valid"), "{tags}");
        }
        assert!(!is_known(&HeaderMap::new(), Timestamp(12)).expect("valid"));
        assert_eq!(etag(Timestamp(12)), "\"12\"");
    }
}
