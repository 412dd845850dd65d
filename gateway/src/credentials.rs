//! The `Authorization` header of HTTP and gRPC.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use trandb_cluster::Error;
use trandb_cluster::access::{Credentials, Hidden};

/// Parses a user with a password (Basic), or a token (Bearer).
pub(crate) fn parse_authorization(header: &[u8]) -> Result<Credentials, Error> {
    let unreadable = || {
        Error::invalid(
            "the header Authorization is neither Basic with a user and password nor Bearer with a token",
        )
    };
    let text = std::str::from_utf8(header).map_err(|_| unreadable())?;
    let (scheme, rest) = text.split_once(' ').ok_or_else(unreadable)?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Ok(Credentials::Token(Hidden(rest.trim().to_owned())));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return Err(unreadable());
    }
    let pair = STANDARD.decode(rest.trim()).ok().and_then(|pair| String::from_utf8(pair).ok());
    let pair = pair.ok_or_else(unreadable)?;
    let (user, password) = pair.split_once(':').ok_or_else(unreadable)?;
    Ok(Credentials::Password { user: user.to_owned(), password: Hidden(password.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_basic_and_bearer_credentials() {
        let token = Credentials::Token(Hidden("abc".to_owned()));
        assert_eq!(parse_authorization(b"Bearer abc"), Ok(token.clone()));
        assert_eq!(parse_authorization(b"bearer  abc "), Ok(token));
        let user = Credentials::Password { user: "ada".to_owned(), password: Hidden("a:b".to_owned()) };
        assert_eq!(parse_authorization(b"Basic YWRhOmE6Yg=="), Ok(user));
        for wrong in [&b""[..], b"Basic", b"Basic ???", b"Basic YWRh", b"Digest x", b"Bearer \xff"] {
            assert!(parse_authorization(wrong).is_err(), "{}", wrong.escape_ascii());
        }
        assert_eq!(format!("{:?}", parse_authorization(b"Bearer abc")), "Ok(Token(hidden))");
    }
}
