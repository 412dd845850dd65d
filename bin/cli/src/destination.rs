//! The options that name a backup destination, with its key and credentials.

use super::failure::{Failure, USAGE};
use super::setup::read_secret;
use std::path::{Path, PathBuf};
use trandb_client::Hidden;
use trandb_cluster::jobs::{Destination, S3Credentials};

/// The help of every argument that is a destination.
pub(super) const HELP: &str = "A directory that all nodes share, s3://BUCKET/PREFIX[?endpoint=URL&region=NAME], \
    gs://BUCKET/PREFIX or az://CONTAINER/PREFIX?account=NAME";

/// The secrets of a destination.
#[derive(clap::Args)]
pub(crate) struct Secrets {
    /// File containing the encryption key, at least 32 characters (`openssl rand -hex 32`).
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// File with the lines aws_access_key_id=… and aws_secret_access_key=…; defaults to the nodes' AWS_ variables.
    #[arg(long, value_name = "FILE")]
    s3_credentials_file: Option<PathBuf>,
}

impl Secrets {
    /// A relative path is resolved here, since the nodes have other working directories.
    pub(super) fn destination(&self, url: &str) -> Result<Destination, Failure> {
        Ok(Destination {
            url: if url.contains("://") { url.to_owned() } else { absolute(Path::new(url))? },
            key: self.key_file.as_deref().map(read_key).transpose()?,
            credentials: self.s3_credentials_file.as_deref().map(read_credentials).transpose()?,
        })
    }
}

/// The absolute form of a path. It need not exist on this machine.
pub(super) fn absolute(path: &Path) -> Result<String, Failure> {
    let invalid = |why: &dyn std::fmt::Display| Failure::new(USAGE, format!("{:?}: {why}", path.display()));
    let (mut base, mut rest) = (std::env::current_dir()?, path);
    while let Ok(below) = rest.strip_prefix("..") {
        base.pop();
        rest = below;
    }
    if path.as_os_str().is_empty() {
        return Err(invalid(&"the path is empty"));
    }
    base.join(rest).into_os_string().into_string().map_err(|_| invalid(&"the path is not UTF-8"))
}

/// Whitespace that an editor adds is not part of the key.
fn read_key(path: &Path) -> Result<Hidden, Failure> {
    Ok(Hidden(read_secret(path)?.trim_start_matches('\u{feff}').trim().to_owned()))
}

fn read_credentials(path: &Path) -> Result<S3Credentials, Failure> {
    parse_credentials(&read_secret(path)?)
        .map_err(|why| Failure::new(USAGE, format!("{}: {why}", path.display())))
}

/// Accepts AWS's credentials file with one profile, and a file of shell variables.
fn parse_credentials(text: &str) -> Result<S3Credentials, String> {
    let find = |name: &str| {
        let settings = text.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split_once('='));
        let mut values =
            settings.filter(|(key, _)| key.trim().trim_start_matches("export ").eq_ignore_ascii_case(name));
        match (values.next(), values.next()) {
            (_, Some(_)) => Err(format!("{name} is set more than once: the file must have one profile")),
            (first, None) => {
                Ok(first.map(|(_, value)| Hidden(value.trim().trim_matches(['"', '\'']).to_owned())))
            }
        }
    };
    let require =
        |name| find(name)?.filter(|value| !value.0.is_empty()).ok_or_else(|| format!("{name} is not set"));
    Ok(S3Credentials {
        key_id: require("aws_access_key_id")?,
        secret: require("aws_secret_access_key")?,
        session_token: find("aws_session_token")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whitespace_around_a_key_is_ignored() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff} a key \r\n\n").unwrap();
        assert_eq!(read_key(file.path()).ok().unwrap().0, "a key");
    }

    #[test]
    fn credentials_come_from_one_profile_or_from_variables() {
        for text in [
            "[default]\r\naws_access_key_id = id\r\naws_secret_access_key = a/b=\r\n",
            "\u{feff}AWS_ACCESS_KEY_ID=id\n# aws_access_key_id=old\nexport AWS_SECRET_ACCESS_KEY=\"a/b=\"",
        ] {
            let parsed = parse_credentials(text).unwrap();
            assert_eq!(
                (parsed.key_id.0.as_str(), parsed.secret.0.as_str(), parsed.session_token),
                ("id", "a/b=", None)
            );
        }
        let two = "[a]\naws_access_key_id=1\naws_secret_access_key=2\n[b]\naws_access_key_id=3";
        assert!(parse_credentials(two).unwrap_err().contains("one profile"));
        assert_eq!(parse_credentials("aws_access_key_id=1").unwrap_err(), "aws_secret_access_key is not set");
    }
}
