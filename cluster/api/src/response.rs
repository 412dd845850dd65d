//! Takes the expected variant out of a response. On the wire, the responses to all requests of a service share one enum.

use crate::Error;
use std::panic::Location;

/// The value of the response variant that belongs to a request, as in `payload!(response, Response::Page(page) => page)`.
/// Any other variant gives [`Error::unexpected_response`].
#[macro_export]
macro_rules! payload {
    ($response:expr, $variant:pat => $value:expr) => {
        match $response {
            $variant => Ok($value),
            _ => Err($crate::Error::unexpected_response()),
        }
    };
}

impl Error {
    /// A response does not belong to its request. The message names the calling line, since a response may hold users' data.
    #[doc(hidden)]
    #[cold]
    #[track_caller]
    pub fn unexpected_response() -> Self {
        Self::internal(format!("unexpected response at {}", Location::caller()))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn another_variant_is_an_error_without_its_contents() {
        assert_eq!(payload!(Ok::<_, &str>(7), Ok(number) => number), Ok(7));
        let error = payload!(Err::<u8, _>("secret"), Ok(number) => number).expect_err("is another variant");
        assert!(error.message.contains("response.rs") && !error.message.contains("secret"), "{error}");
    }
}
