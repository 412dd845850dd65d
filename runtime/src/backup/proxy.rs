//! Chooses the proxy of an HTTPS connection from `HTTPS_PROXY` and `NO_PROXY`.

use super::credentials::Environment;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use std::net::IpAddr;

/// A proxy that accepts `CONNECT`.
pub(super) struct Proxy {
    /// Without credentials.
    pub(super) uri: Uri,
    pub(super) authorization: Option<HeaderValue>,
}

/// The values of the two variables.
#[derive(Clone, Default)]
pub(super) struct ProxySettings {
    url: Option<String>,
    exceptions: String,
}

impl ProxySettings {
    pub(super) fn new(environment: &Environment) -> Self {
        Self {
            url: environment.first(&["HTTPS_PROXY", "https_proxy"]),
            exceptions: environment.first(&["NO_PROXY", "no_proxy"]).unwrap_or_default().to_lowercase(),
        }
    }

    /// Returns none for a direct connection. The error omits the URL, which may contain a password.
    pub(super) fn proxy_for(&self, host: &str, port: u16) -> Result<Option<Proxy>, &'static str> {
        let host = host.to_lowercase();
        let is_exempt = self.exceptions.split([',', ' ']).any(|entry| covers(entry, &host, port));
        let url = self.url.as_deref().filter(|_| !is_exempt);
        url.map(|url| parse(url).ok_or("HTTPS_PROXY is not an http:// or https:// URL")).transpose()
    }
}

fn parse(url: &str) -> Option<Proxy> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (user, address) = rest.rsplit_once('@').map_or((None, rest), |(user, address)| (Some(user), address));
    let uri: Uri = format!("{scheme}://{address}").parse().ok()?;
    let authorization = user.and_then(|user| {
        let mut pair: Vec<u8> = percent_decode_str(user).collect();
        if !user.contains(':') {
            pair.push(b':');
        }
        HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(pair))).ok()
    });
    matches!(uri.scheme_str(), Some("http" | "https")).then_some(Proxy { uri, authorization })
}

fn ip_address(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// An entry is `*`, a network, or an address or domain with an optional port. A domain includes its subdomains.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    let entry = match ip_address(entry) {
        Some(_) => entry,
        None => entry.strip_suffix(format!(":{port}").as_str()).unwrap_or(entry),
    };
    if entry == "*" {
        return true;
    }
    let Some(address) = ip_address(host) else {
        let domain = entry.trim_start_matches(['*', '.']);
        let subdomain = host.strip_suffix(domain).filter(|_| !domain.is_empty());
        return subdomain.is_some_and(|subdomain| subdomain.is_empty() || subdomain.ends_with('.'));
    };

    let (network, length) = entry.split_once('/').unwrap_or((entry, "128"));
    let (equal_bits, bits) = match (ip_address(network), address) {
        (Some(IpAddr::V4(network)), IpAddr::V4(own)) => {
            ((network.to_bits() ^ own.to_bits()).leading_zeros(), 32)
        }
        (Some(IpAddr::V6(network)), IpAddr::V6(own)) => {
            ((network.to_bits() ^ own.to_bits()).leading_zeros(), 128)
        }
        _ => return false,
    };
    length.parse::<u32>().is_ok_and(|length| equal_bits >= length.min(bits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_cover_domains_networks_and_ports() {
        for (entry, host, expected) in [
            ("*", "a.example", true),
            ("", "a.example", false),
            ("example", "a.example", true),
            (".a.example", "a.example", true),
            ("ample", "a.example", false),
            ("a.example:443", "a.example", true),
            ("a.example:80", "a.example", false),
            ("10.0.0.0/8", "10.1.2.3", true),
            ("10.0.0.0/16", "10.1.2.3", false),
            ("2.3", "10.1.2.3", false),
            ("10.1.2.3", "10.1.2.3", true),
            ("::1", "[::1]", true),
            ("fd00::/8", "[fd12::1]", true),
        ] {
            assert_eq!(covers(entry, host, 443), expected, "{entry} {host}");
        }
    }
}
