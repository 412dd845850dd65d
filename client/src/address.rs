//! Parses node addresses.

use crate::Error;
use std::net::Ipv6Addr;

/// The default port of the native protocol.
const PORT_DEFAULT: u16 = 7400;

/// A node's native address as `host:port`. The port is 7400 if it is left out: `localhost`, `db1:7410`, `::1`, `[::1]:7410`.
///
/// # Errors
/// `invalid` if the text is not an address, such as a URL.
pub fn parse_address(text: &str) -> Result<String, Error> {
    let refused = |why: &str| Error::invalid(format!("{text:?} is not a valid node address: {why}"));
    if text.contains("://") {
        return Err(refused("give host:port of its native protocol, by default port 7400, not a URL"));
    }
    if text.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("[{text}]:{PORT_DEFAULT}"));
    }
    // The colons within brackets belong to the host.
    let host_end = text.rfind(']').map_or(0, |at| at + 1);
    let (host, port) = match text[host_end..].rfind(':') {
        Some(at) => (&text[..host_end + at], Some(&text[host_end + at + 1..])),
        None => (text, None),
    };
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match bracketed {
        Some(host) => host.parse::<Ipv6Addr>().is_ok(),
        None => !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || "[]:/,@".contains(c)),
    };
    if !is_host {
        return Err(refused("expected host:port, as in localhost:7400 or [::1]:7400"));
    }
    match port.map(str::parse::<u16>) {
        None => Ok(format!("{host}:{PORT_DEFAULT}")),
        Some(Ok(port)) if port > 0 => Ok(format!("{host}:{port}")),
        Some(_) => Err(refused("its port must be from 1 to 65535")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_may_be_left_out() {
        for (text, wanted) in [
            ("localhost", "localhost:7400"),
            ("localhost:7410", "localhost:7410"),
            ("10.0.0.1", "10.0.0.1:7400"),
            ("db1.example.org:1", "db1.example.org:1"),
            ("::1", "[::1]:7400"),
            ("[::1]", "[::1]:7400"),
            ("[2001:db8::1]:7410", "[2001:db8::1]:7410"),
        ] {
            assert_eq!(parse_address(text).expect(text), wanted);
        }
    }

    #[test]
    fn invalid_addresses_are_refused() {
        for (text, wanted) in [
            ("http://127.0.0.1:7402", "not a URL"),
            ("", "expected host:port"),
            (":7400", "expected host:port"),
            ("a b", "expected host:port"),
            ("a:b:c", "expected host:port"),
            ("[localhost]:7400", "expected host:port"),
            ("localhost:", "from 1 to 65535"),
            ("localhost:http", "from 1 to 65535"),
            ("localhost:70000", "from 1 to 65535"),
        ] {
            let error = parse_address(text).expect_err(text).to_string();
            assert!(error.contains(wanted), "{text:?}: {error}");
        }
    }
}
