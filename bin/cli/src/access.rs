//! `user`, `role` and `token`: manage users, their rights and their credentials.

use super::args::{Format, Global};
use super::confirm::Confirm;
use super::failure::{Failure, USAGE};
use super::output::Rows;
use super::setup::read_secret;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use trandb_client::{
    AccessRequest, AccessResponse, AccessView, Client, Error, Grant, Hidden, Right, UserLimits,
};
use trandb_cluster::times::parse_ms;

#[derive(clap::Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user. The first user must have the admin role; creating it enables authentication.
    Create {
        /// The user name.
        name: String,
        /// Do nothing if the user exists.
        #[arg(long)]
        if_not_exists: bool,
        #[command(flatten)]
        settings: UserSettings,
    },
    /// Change a user's password, roles or limits.
    Alter {
        /// The user name.
        name: String,
        #[command(flatten)]
        settings: UserSettings,
    },
    /// List users.
    List,
    /// Drop a user and its tokens.
    Drop {
        /// The user name.
        name: String,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(clap::Args)]
pub(crate) struct UserSettings {
    /// Comma-separated roles: reader, writer, operator, admin, or roles created with `trandb role grant`. `--roles ''` removes all.
    #[arg(long, value_name = "ROLES", value_delimiter = ',')]
    roles: Option<Vec<String>>,
    /// File containing the password; a trailing newline is ignored. A user without a password authenticates
    /// with tokens.
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    /// Allow external authentication: a client certificate for this user
    /// (`trandb cert create --client NAME`), or a token from the configured issuer (jwt.issuer).
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    external: Option<bool>,
    /// Maximum operations per second on each node. For this and the other limits, 0 means unlimited.
    #[arg(long, value_name = "N")]
    requests_per_second: Option<u64>,
    /// Maximum bytes of keys and values read and written per second on each node: 10MiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = super::keyspace::size)]
    bytes_per_second: Option<u64>,
    /// Maximum connections to each node.
    #[arg(long, value_name = "N")]
    connections: Option<u32>,
    /// Maximum memory of the user's sessions and transactions on each node: 64MiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = super::keyspace::size)]
    memory: Option<u64>,
}

#[derive(clap::Subcommand)]
pub(crate) enum RoleCommand {
    /// Grant rights to a role, creating the role if it does not exist.
    Grant(Granted),
    /// Revoke rights from a role.
    Revoke(Granted),
    /// List roles and their key-value rights. For privileges on SQL tables, use `\dp` in psql.
    List,
    /// Drop a role that is not granted to any user.
    Drop {
        /// The role name.
        name: String,
    },
}

#[derive(clap::Args)]
pub(crate) struct Granted {
    /// The role name.
    role: String,
    /// Comma-separated rights: read, write, delete, scan, admin, users.
    #[arg(value_parser = parse_rights)]
    rights: BTreeSet<Right>,
    /// The keyspace, and optionally a key prefix, that the rights apply to; all keyspaces if omitted.
    #[arg(value_name = "KEYSPACE[/PREFIX]")]
    on: Option<String>,
}

fn parse_rights(text: &str) -> Result<BTreeSet<Right>, String> {
    text.split(',').map(str::parse).collect()
}

#[derive(clap::Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token that authenticates a program as a user. It is printed only once.
    Create {
        /// The user.
        user: String,
        /// Validity period: 12h, 90d, never.
        #[arg(long, default_value = "90d", value_name = "TIME", value_parser = parse_end)]
        expires: u64,
    },
    /// List tokens.
    List,
    /// Revoke a token.
    Drop {
        /// The token id.
        id: u64,
    },
}

/// Parses a validity period into milliseconds; zero means no expiry.
fn parse_end(text: &str) -> Result<u64, String> {
    match text {
        "never" => Ok(0),
        text => parse_ms(text).and_then(|ms| {
            if ms > 0 { Ok(ms) } else { Err("the duration must be greater than zero".to_owned()) }
        }),
    }
}

impl UserSettings {
    fn into_request(self, name: String, old: UserLimits) -> Result<AccessRequest, Failure> {
        let password = self.new_password_file.map(|path| read_secret(&path).map(Hidden)).transpose()?;
        let are_given = self.requests_per_second.is_some()
            || self.bytes_per_second.is_some()
            || self.connections.is_some()
            || self.memory.is_some();
        let limits = are_given.then(|| UserLimits {
            requests_per_second: self
                .requests_per_second
                .or(old.requests_per_second)
                .filter(|&limit| limit > 0),
            bytes_per_second: self.bytes_per_second.or(old.bytes_per_second).filter(|&limit| limit > 0),
            connections: self.connections.or(old.connections).filter(|&limit| limit > 0),
            memory_bytes: self.memory.or(old.memory_bytes).filter(|&limit| limit > 0),
        });
        let roles = self.roles.map(|roles| roles.into_iter().filter(|role| !role.is_empty()).collect());
        Ok(AccessRequest::PutUser { name, password, roles, external: self.external, limits })
    }
}

/// Creates the user named on the command line as an administrator, if the cluster has no users yet.
pub(super) async fn make_first_user(global: &Global, addrs: &str) -> Result<(), Failure> {
    let (Some(name), Some(path)) = (&global.login, &global.password_file) else { return Ok(()) };
    let nobody = Global { login: None, password_file: None, token_file: None, ..global.clone() };
    let client = crate::setup::client(&nobody, addrs)?;
    match client.access(AccessRequest::List).await {
        Ok(AccessResponse::All(all)) if all.users.is_empty() => {}
        // Users exist, or the request failed because it requires authentication.
        _ => return Ok(()),
    }
    let (password, roles) = (Some(Hidden(read_secret(path)?)), Some(vec!["admin".to_owned()]));
    let (external, limits) = (None, None);
    client.access(AccessRequest::PutUser { name: name.clone(), password, roles, external, limits }).await?;
    Ok(())
}

async fn all(client: &Client) -> Result<AccessView, Failure> {
    match client.access(AccessRequest::List).await? {
        AccessResponse::All(all) => Ok(all),
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(crate) async fn user(
    command: UserCommand,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let request = match command {
        UserCommand::List => {
            let mut rows = Rows::new(&[
                "name",
                "roles",
                "password",
                "external",
                "requests_per_second",
                "bytes_per_second",
                "connections",
                "memory_bytes",
            ]);
            for user in all(client).await?.users {
                rows.push(vec![
                    json!(user.name),
                    json!(user.roles),
                    json!(user.has_password),
                    json!(user.external),
                    json!(user.limits.requests_per_second),
                    json!(user.limits.bytes_per_second),
                    json!(user.limits.connections),
                    json!(user.limits.memory_bytes),
                ]);
            }
            rows.print(global.output, out)?;
            return Ok(ExitCode::SUCCESS);
        }
        UserCommand::Create { name, if_not_exists, settings } => {
            if all(client).await?.users.iter().any(|user| user.name == name) {
                if if_not_exists {
                    return Ok(ExitCode::SUCCESS);
                }
                return Err(Failure::new(
                    USAGE,
                    format!("user {name} already exists: use `trandb user alter` to change it"),
                ));
            }
            settings.into_request(name, UserLimits::default())?
        }
        UserCommand::Alter { name, settings } => {
            let Some(user) = all(client).await?.users.into_iter().find(|user| user.name == name) else {
                return Err(Failure::new(USAGE, format!("there is no user {name}")));
            };
            settings.into_request(name, user.limits)?
        }
        UserCommand::Drop { name, confirm } => {
            confirm.ask(&format!("Drop user {name} and all its tokens?"))?;
            AccessRequest::DropUser { name }
        }
    };
    client.access(request).await?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn role(
    command: RoleCommand,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    match command {
        RoleCommand::List => {
            let mut rows = Rows::new(&["role", "rights", "keyspace", "prefix"]);
            for (name, grants) in all(client).await?.roles {
                for Grant { rights, keyspace, prefix } in grants {
                    let keyspace = keyspace.map_or_else(|| json!("all"), Value::from);
                    rows.push(vec![json!(name), json!(rights), keyspace, json!(prefix)]);
                }
            }
            rows.print(global.output, out)?;
        }
        RoleCommand::Grant(granted) => change_role(granted, true, client).await?,
        RoleCommand::Revoke(granted) => change_role(granted, false, client).await?,
        RoleCommand::Drop { name } => drop(client.access(AccessRequest::DropRole { name }).await?),
    }
    Ok(ExitCode::SUCCESS)
}

/// Grants or revokes a role's rights on a keyspace and key prefix.
async fn change_role(granted: Granted, adds: bool, client: &Client) -> Result<(), Failure> {
    let Granted { role, rights, on } = granted;
    let (keyspace, prefix) = match on {
        None => (None, String::new()),
        Some(on) => {
            let (keyspace, prefix) = on.split_once('/').unwrap_or((&on, ""));
            (Some(keyspace.to_owned()), prefix.to_owned())
        }
    };
    let was = all(client).await?.roles.remove(&role).unwrap_or_default();
    let mut grants = was.clone();
    let place = grants.iter().position(|grant| grant.keyspace == keyspace && grant.prefix == prefix);
    let place = place.unwrap_or_else(|| {
        grants.push(Grant { rights: BTreeSet::new(), keyspace, prefix });
        grants.len() - 1
    });
    match adds {
        true => grants[place].rights.extend(rights),
        false => grants[place].rights.retain(|right| !rights.contains(right)),
    }
    grants.retain(|grant| !grant.rights.is_empty());
    client.access(AccessRequest::PutRole { name: role, grants, was: Some(was) }).await?;
    Ok(())
}

pub(crate) async fn token(
    command: TokenCommand,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    match command {
        TokenCommand::List => {
            let mut rows = Rows::new(&["id", "user", "ends_ms"]);
            for token in all(client).await?.tokens {
                rows.push(vec![json!(token.id), json!(token.user), json!(token.ends_ms)]);
            }
            rows.print(global.output, out)?;
        }
        TokenCommand::Create { user, expires } => {
            let response = client.access(AccessRequest::MakeToken { user, lasts_ms: expires }).await?;
            if let AccessResponse::Token { id, token } = response {
                match global.output {
                    Format::Json => writeln!(out, "{}", json!({ "id": id, "token": token.0 }))?,
                    Format::Table | Format::Csv => writeln!(out, "{}", token.0)?,
                }
            }
        }
        TokenCommand::Drop { id } => drop(client.access(AccessRequest::DropToken { id }).await?),
    }
    Ok(ExitCode::SUCCESS)
}
