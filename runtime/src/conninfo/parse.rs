//! The two syntaxes of a connection string.

use percent_encoding::percent_decode_str;

type Result<T> = std::result::Result<T, &'static str>;

pub(super) fn options(text: &str) -> Result<Vec<(String, String)>> {
    match text.split_once("://") {
        Some(("postgresql" | "postgres", rest)) => url(rest),
        _ => key_values(text),
    }
}

fn key_values(mut text: &str) -> Result<Vec<(String, String)>> {
    let mut options = Vec::new();
    while !text.trim_ascii().is_empty() {
        let (key, rest) = text.split_once('=').ok_or("an option lacks \"=\"")?;
        let (value, rest) = leading_value(rest.trim_ascii_start())?;
        options.push((key.trim_ascii().to_owned(), value));
        text = rest;
    }
    Ok(options)
}

/// Returns a value, and the text after it.
fn leading_value(text: &str) -> Result<(String, &str)> {
    let is_quoted = text.starts_with('\'');
    let mut characters = text[usize::from(is_quoted)..].chars();
    let mut value = String::new();
    loop {
        match characters.next() {
            None if is_quoted => return Err("a quoted value is not terminated"),
            None => break,
            Some('\'') if is_quoted => break,
            Some(space) if !is_quoted && space.is_ascii_whitespace() => break,
            Some('\\') => value.extend(characters.next()),
            Some(other) => value.push(other),
        }
    }
    Ok((value, characters.as_str()))
}

/// `[user[:password]@][host[:port][,…]][/dbname][?key=value[&…]]`
fn url(text: &str) -> Result<Vec<(String, String)>> {
    let (credentials, rest) =
        text.split_once('@').filter(|(before, _)| !before.contains('/')).unwrap_or(("", text));
    let (user, password) = split(credentials, ':');
    let (rest, query) = split(rest, '?');
    // A part of the password would become the host or the database, which errors name.
    if rest.contains('@') {
        return Err("write \"@\" as %40 and \"/\" as %2F in the names and the password of a URL");
    }
    let (servers, database) = split(rest, '/');
    let (hosts, ports): (Vec<&str>, Vec<&str>) =
        servers.split(',').map(host_and_port).collect::<Result<Vec<_>>>()?.into_iter().unzip();
    let (hosts, ports) = (hosts.join(","), ports.join(","));

    let mut options = vec![
        ("user", user),
        ("password", password),
        ("host", &*hosts),
        ("port", &*ports),
        ("dbname", database),
    ];
    for parameter in query.split_terminator('&') {
        options.push(match parameter.split_once('=').ok_or("a parameter of the URL lacks \"=\"")? {
            ("ssl", "true") => ("sslmode", "require"),
            other => other,
        });
    }
    options.into_iter().map(|(key, value)| Ok((decoded(key)?, decoded(value)?))).collect()
}

fn split(text: &str, separator: char) -> (&str, &str) {
    text.split_once(separator).unwrap_or((text, ""))
}

fn host_and_port(server: &str) -> Result<(&str, &str)> {
    let Some(ipv6) = server.strip_prefix('[') else { return Ok(split(server, ':')) };
    ipv6.split_once("]:")
        .or(ipv6.strip_suffix(']').map(|host| (host, "")))
        .ok_or("an IPv6 address lacks \"]\"")
}

fn decoded(text: &str) -> Result<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    match percent_decode_str(text).decode_utf8() {
        Ok(decoded) if text.split('%').skip(1).all(is_escape) => Ok(decoded.into_owned()),
        _ => Err("the URL has an invalid percent-encoding"),
    }
}
