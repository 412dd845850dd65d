//! `tests/postgres/models/prometheus.py` compares both protocols with Prometheus, and fuzzes their parsers.

use super::*;

#[test]
fn writes_that_may_succeed_later_get_a_5xx_status() {
    for error in [Error::overloaded(""), Error::out_of_memory(""), Error::unknown(""), Error::unavailable("")]
    {
        assert!(for_retry(error.into()).status().is_server_error());
    }
    assert_eq!(for_retry(Error::invalid("").into()).status(), StatusCode::BAD_REQUEST);
}
