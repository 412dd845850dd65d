//! Merges the file, the environment and the flags over the defaults.

use super::error::ConfigError;
use super::secret::Secret;
use super::sections::Config;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use toml::de::{DeTable, Deserializer};
use toml::{Table, Value};

/// The prefix of TranDB's environment variables.
const PREFIX: &str = "TRANDB_";

/// The separator between section and key in a variable's name.
const SEPARATOR: &str = "__";

/// The offset of each listener's port from the port base.
const PORTS_PER_NODE: [(&str, u16); 3] = [("native", 0), ("peer", 1), ("http", 2)];

/// The secrets. Each can also be given as a file, and some as a command.
const SECRETS: [(&str, &str); 5] = [
    ("node", "join"),
    ("peer", "secret"),
    ("auth", "admin_password"),
    ("storage", "key"),
    ("storage", "old_key"),
];

/// The other keys whose empty value turns a protection off, or founds a cluster.
const PROTECTIONS: [&str; 3] = ["tls.dir", "audit.file", "node.seeds"];

/// The sources of a configuration, in ascending order of precedence.
#[derive(Debug, Default, Clone)]
pub struct Sources {
    /// The file, if one is named.
    pub file: Option<PathBuf>,
    /// The process's environment. Variables that name no setting are skipped.
    pub environment: BTreeMap<String, String>,
    /// The node's first port. It replaces the ports, but not the hosts, of all listeners. Zero selects free ports.
    pub port_base: Option<u16>,
    /// Flags, in the order in which they are applied.
    pub flags: Vec<Setting>,
}

impl Sources {
    /// Uses the environment of this process.
    #[must_use]
    pub fn with_process_environment(mut self) -> Self {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        self.environment = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
        self
    }
}

/// An unparsed value from a flag or variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The name as the user wrote it: `--http`, `TRANDB_HTTP__ADDR`.
    pub origin: String,
    /// The dotted key: `http.addr`.
    pub key: String,
    /// Lists are separated by commas.
    pub value: String,
}

impl Setting {
    /// A flag's value.
    pub fn new(origin: impl Into<String>, key: impl Into<String>, value: impl Into<String>) -> Self {
        Self { origin: origin.into(), key: key.into(), value: value.into() }
    }

    /// The setting that a variable defines, if its name has the form of a setting.
    fn from_variable(name: &str, value: &str) -> Option<Self> {
        let (section, key) = name.strip_prefix(PREFIX)?.split_once(SEPARATOR)?;
        let key = format!("{section}.{}", key.replace(SEPARATOR, ".")).to_lowercase();
        Some(Self::new(name, key, value))
    }
}

impl Config {
    /// Merges all layers and checks the result.
    ///
    /// # Errors
    /// An unreadable file, an unknown key, an invalid value, or a violated rule.
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        let file = match &sources.file {
            Some(path) => {
                let error =
                    |error| ConfigError::Unreadable { what: "configuration file", path: path.clone(), error };
                let text = std::fs::read_to_string(path).map_err(error)?;
                parse(&text, &path.display().to_string())?
            }
            None => Table::new(),
        };
        let mut layers = Layers::new(file);
        for (name, value) in &sources.environment {
            match Setting::from_variable(name, value) {
                Some(setting) => layers.set(&setting)?,
                None => layers.check_spelling(name)?,
            }
        }
        if let Some(base) = sources.port_base {
            layers.set_ports(base)?;
        }
        for setting in &sources.flags {
            layers.set(setting)?;
        }
        let mut config = layers.finish()?;
        read_secret("peer.secret", &mut config.peer.secret, &config.peer.secret_file)?;
        read_secret("node.join", &mut config.node.join, &config.node.join_file)?;
        let auth = &mut config.auth;
        read_secret("auth.admin_password", &mut auth.admin_password, &auth.admin_password_file)?;
        let storage = &mut config.storage;
        read_secret("storage.key", &mut storage.key, &storage.key_file)?;
        read_secret("storage.old_key", &mut storage.old_key, &storage.old_key_file)?;
        run_secret_command("storage.key", &mut storage.key, &storage.key_command)?;
        run_secret_command("storage.old_key", &mut storage.old_key, &storage.old_key_command)?;
        config.validate()?;
        Ok(config)
    }

    /// Parses and validates a file's text. `name` identifies the file in errors.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn from_toml(text: &str, name: &str) -> Result<Self, ConfigError> {
        let config = Layers::new(parse(text, name)?).finish()?;
        config.validate()?;
        Ok(config)
    }

    /// All keys with their values as TOML, secrets hidden.
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("every section is plain data")
    }
}

/// Reads the secret named `key` from its file, if one is configured.
fn read_secret(key: &'static str, secret: &mut Secret, path: &Path) -> Result<(), ConfigError> {
    if path.as_os_str().is_empty() {
        return Ok(());
    }
    if !secret.is_empty() {
        return Err(super::Violation::SecretTwice { key, path: path.into() }.into());
    }
    let text = std::fs::read_to_string(path).map_err(|error| ConfigError::Unreadable {
        what: "secret file",
        path: path.into(),
        error,
    })?;
    // Clients read the same file, and remove only one line end.
    if key == "auth.admin_password" && (text.lines().count() > 1 || text.contains('\0')) {
        return Err(super::Violation::Invalid {
            key,
            why: format!("{} must be one line of UTF-8", path.display()),
        }
        .into());
    }
    let text = text.trim_end_matches(['\r', '\n']);
    if text.trim().is_empty() {
        return Err(super::Violation::SecretFileEmpty { key, path: path.into() }.into());
    }
    *secret = Secret::new(text);
    Ok(())
}

/// Reads the secret named `key` from the output of its command, if one is configured.
fn run_secret_command(key: &'static str, secret: &mut Secret, command: &str) -> Result<(), ConfigError> {
    if command.is_empty() {
        return Ok(());
    }
    let failed = |why: String| super::Violation::SecretCommand { key, why };
    if !secret.is_empty() {
        return Err(failed("the secret is also set in another way".to_owned()).into());
    }
    let output = run_command(command).map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(format!("it ended with {}", output.status)).into());
    }
    let text = String::from_utf8(output.stdout).map_err(|_| failed("its output is not UTF-8".to_owned()))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(failed("it printed nothing".to_owned()).into()),
        text => {
            *secret = Secret::new(text);
            Ok(())
        }
    }
}

/// Runs a command with the shell or, if there is no shell, as a program with arguments. Its standard error goes to the node's log.
fn run_command(command: &str) -> std::io::Result<std::process::Output> {
    let run = |command: &mut Command| command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    match run(Command::new("sh").args(["-c", command])) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        output => return output,
    }
    // Shell syntax that is passed on literally would yield a different key than it does with a shell.
    let needs_shell = command.contains(|character| "|&;<>()$`\\\"'*?[#~\n".contains(character));
    let mut words = command.split_whitespace();
    match words.next().filter(|_| !needs_shell) {
        Some(program) => run(Command::new(program).args(words)),
        None => {
            Err(std::io::Error::other("there is no shell, so it must be a program with unquoted arguments"))
        }
    }
}

/// The values set so far, above the defaults.
struct Layers {
    /// Every key with its default value, whose type determines how a text value is parsed.
    defaults: Table,
    set: Table,
    /// The configuration that results from `set`. It is rebuilt after each setting, so that an error names the invalid value's source.
    config: Config,
}

impl Layers {
    fn new(file: Table) -> Self {
        let defaults = Table::try_from(Config::default()).expect("every section is plain data");
        let config = file.clone().try_into().expect("parsed as a configuration before");
        Self { defaults, set: file, config }
    }

    fn set(&mut self, setting: &Setting) -> Result<(), ConfigError> {
        let Setting { origin, key, value } = setting;
        let fail =
            |message: String| ConfigError::Setting { origin: origin.clone(), key: key.clone(), message };
        let (section, name) = key.split_once('.').unwrap_or((key.as_str(), ""));
        let Some(default) =
            self.defaults.get(section).and_then(Value::as_table).and_then(|section| section.get(name))
        else {
            return Err(fail("there is no such key".into()));
        };
        if value.contains(char::REPLACEMENT_CHARACTER) {
            return Err(fail("the value is not UTF-8".into()));
        }
        if value.split(',').all(|item| item.trim().is_empty()) && PROTECTIONS.contains(&key.as_str()) {
            return Err(fail("the value is empty: give one, or unset it".into()));
        }
        let value = read_as(default, value).map_err(fail)?;
        let Value::Table(section) = self.set.entry(section).or_insert_with(|| Value::Table(Table::new()))
        else {
            unreachable!("every top-level value is a table, because the file was validated")
        };
        section.insert(name.to_string(), value);
        // A secret, its file and its command are one setting: the form that the later layer uses takes precedence.
        let secret = name.strip_suffix("_file").or_else(|| name.strip_suffix("_command")).unwrap_or(name);
        for other in forms(secret) {
            if other != name {
                section.remove(&other);
            }
        }
        self.config =
            self.set.clone().try_into().map_err(|error: toml::de::Error| fail(error.message().into()))?;
        Ok(())
    }

    /// Returns the configuration, unless a secret is named and empty: that is usually an unset variable of a script or a template.
    /// A file that has several forms of a secret empty lists the defaults, as `config/node.toml` and `trandb config show` do.
    fn finish(self) -> Result<Config, ConfigError> {
        for (section, secret) in SECRETS {
            let value = |form: &str| self.set.get(section)?.get(form)?.as_str();
            let forms = forms(secret);
            let given = Vec::from_iter(forms.iter().filter_map(|form| Some((form, value(form)?))));
            let lists_defaults = given.len() > 1 && given.iter().all(|(_, value)| value.is_empty());
            if let Some((form, _)) = given.first()
                && given.iter().all(|(_, value)| value.trim().is_empty())
                && !lists_defaults
            {
                return Err(super::Violation::SecretEmpty { key: format!("{section}.{form}") }.into());
            }
        }
        Ok(self.config)
    }

    /// Rejects a variable without [`SEPARATOR`] that unambiguously means a key: `TRANDB_HTTP_ADDR`, or `TRANDB_SEEDS` if only one section
    /// has such a key.
    fn check_spelling(&self, variable: &str) -> Result<(), ConfigError> {
        let Some(text) = variable.strip_prefix(PREFIX).map(str::to_lowercase) else { return Ok(()) };
        let keys = self.defaults.iter().filter_map(|(section, keys)| Some((section, keys.as_table()?)));
        let keys = keys.flat_map(|(section, keys)| keys.keys().map(move |key| (section, key)));
        let (whole, by_key): (Vec<_>, Vec<_>) = keys
            .filter(|(section, key)| text == **key || text == format!("{section}_{key}"))
            .partition(|(_, key)| text != **key);
        match (whole.as_slice(), by_key.as_slice()) {
            ([(section, key), ..], _) | ([], [(section, key)]) => Err(ConfigError::Misspelt {
                variable: variable.into(),
                key: format!("{section}.{key}"),
                right: format!("{PREFIX}{section}{SEPARATOR}{key}").to_uppercase(),
            }),
            _ => Ok(()),
        }
    }

    fn set_ports(&mut self, base: u16) -> Result<(), ConfigError> {
        for (section, distance) in PORTS_PER_NODE {
            let key = format!("{section}.addr");
            let addr = match section {
                "native" => &self.config.native.addr,
                "peer" => &self.config.peer.addr,
                _ => &self.config.http.addr,
            };
            let host = addr.rsplit_once(':').map_or(addr.as_str(), |(host, _)| host);
            let port = if base == 0 { Some(0) } else { base.checked_add(distance) };
            let Some(port) = port else {
                return Err(ConfigError::Setting {
                    origin: "--port-base".into(),
                    key,
                    message: format!("{base} + {distance} is not a valid port"),
                });
            };
            let value = format!("{host}:{port}");
            self.set(&Setting::new("--port-base", key, value))?;
        }
        Ok(())
    }
}

/// The keys that can give a secret.
fn forms(secret: &str) -> [String; 3] {
    [secret.to_owned(), format!("{secret}_file"), format!("{secret}_command")]
}

/// Parses `text` as a value of the same type as `default`.
fn read_as(default: &Value, text: &str) -> Result<Value, String> {
    Ok(match default {
        Value::Integer(_) => match text.parse() {
            Ok(number) => Value::Integer(number),
            Err(_) => return Err(format!("\"{text}\" is not an integer")),
        },
        Value::Boolean(_) => match text {
            "true" | "1" => Value::Boolean(true),
            "false" | "0" => Value::Boolean(false),
            _ => return Err(format!("\"{text}\" is neither true nor false")),
        },
        Value::Array(_) => Value::Array(
            text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(Value::from).collect(),
        ),
        _ => Value::from(text),
    })
}

/// Parses a file's text, and checks its keys and value types. The validation rules are checked later.
fn parse(text: &str, name: &str) -> Result<Table, ConfigError> {
    let fail_at = |at: usize, message: &str| {
        let key = DeTable::parse(text).map_or_else(|_| String::new(), |table| key_at(table.get_ref(), at));
        let line = text.as_bytes().iter().take(at).filter(|byte| **byte == b'\n').count() + 1;
        ConfigError::File { file: name.into(), line, key, message: message.into() }
    };
    let fail = |error: toml::de::Error| fail_at(error.span().map_or(0, |span| span.start), error.message());
    let mut document = DeTable::parse(text).map_err(fail)?;
    // A copy of the annotated file may have this removed section, with an empty address.
    if let Some(removed) = document.get_mut().remove("resp")
        && removed.get_ref().get("addr").is_some_and(|addr| addr.get_ref().as_str() != Some(""))
    {
        return Err(fail_at(
            removed.span().start,
            "resp.addr must be empty, because there is no Redis protocol: use native.addr or http.addr",
        ));
    }
    Config::deserialize(Deserializer::from(document.clone())).map_err(fail)?;
    Table::deserialize(Deserializer::from(document)).map_err(fail)
}

/// The dotted key at a position of the text: the last key that starts at or before it. That is the innermost one, because a key precedes
/// its value.
fn key_at(table: &DeTable<'_>, position: usize) -> String {
    let mut path = Vec::new();
    let mut table = Some(table);
    while let Some(inner) = table.take() {
        let nearest = inner
            .iter()
            .filter(|(key, _)| key.span().start <= position)
            .max_by_key(|(key, _)| key.span().start);
        if let Some((key, value)) = nearest {
            path.push(key.get_ref().to_string());
            table = value.get_ref().as_table();
        }
    }
    path.join(".")
}
