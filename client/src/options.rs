//! The options of a client.

use crate::Error;
use crate::breaker::BreakerOptions;
use crate::client::Client;
use crate::dial::{Dialer, TcpDialer};
use crate::retry::RetryBudget;
use std::sync::Arc;
use std::time::Duration;
use trandb_protocol::access::{Credentials, Hidden};

/// Longer durations, such as `Duration::MAX`, are shortened to this, so that adding one to an instant cannot overflow.
pub(crate) const DURATION_MAX: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Everything that a [`Builder`] sets.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) name: String,
    pub(crate) timeout: Duration,
    pub(crate) attempt_timeout: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) connections_per_node: usize,
    pub(crate) retry_pause: Duration,
    pub(crate) retry_pause_max: Duration,
    pub(crate) retry_budget: RetryBudget,
    pub(crate) conflict_budget: RetryBudget,
    pub(crate) breaker: BreakerOptions,
    pub(crate) leader_hints: bool,
    pub(crate) discovery: bool,
    pub(crate) fail_fast: bool,
    #[cfg(feature = "sql")]
    pub(crate) sql_sessions: usize,
    #[cfg(feature = "sql")]
    pub(crate) database: String,
    pub(crate) dialer: Arc<dyn Dialer>,
    pub(crate) seed: Option<u64>,
    pub(crate) credentials: Option<Credentials>,
}

impl Options {
    fn bounded(mut self) -> Self {
        for duration in [
            &mut self.timeout,
            &mut self.attempt_timeout,
            &mut self.connect_timeout,
            &mut self.retry_pause_max,
            &mut self.breaker.open,
            &mut self.breaker.open_max,
        ] {
            *duration = DURATION_MAX.min(*duration);
        }
        self
    }
}

/// Configures a [`Client`]. For TLS, pass a `TlsDialer` to [`dialer`](Self::dialer).
///
/// ```no_run
/// # async fn example() -> Result<(), trandb_client::Error> {
/// use std::time::Duration;
/// let client = trandb_client::Client::builder()
///     .timeout(Duration::from_secs(2))
///     .user("app", "secret")
///     .connect("10.0.0.1:7400,10.0.0.2:7400")
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Builder {
    options: Options,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            options: Options {
                name: concat!("trandb-client/", env!("CARGO_PKG_VERSION")).to_owned(),
                timeout: Duration::from_secs(10),
                attempt_timeout: Duration::from_secs(2),
                connect_timeout: Duration::from_secs(2),
                connections_per_node: 2,
                retry_pause: Duration::from_millis(10),
                retry_pause_max: Duration::from_millis(300),
                retry_budget: RetryBudget::default(),
                // Every committed transaction earns two reruns.
                conflict_budget: RetryBudget { burst: 1000, per_second: 500.0, per_success: 2.0 },
                breaker: BreakerOptions::default(),
                leader_hints: true,
                discovery: true,
                fail_fast: false,
                #[cfg(feature = "sql")]
                sql_sessions: 16,
                #[cfg(feature = "sql")]
                database: "trandb".to_owned(),
                dialer: Arc::new(TcpDialer),
                seed: None,
                credentials: None,
            },
        }
    }
}

macro_rules! setters {
    ($($(#[$doc:meta])* $name:ident: $type:ty),* $(,)?) => {
        $(
            $(#[$doc])*
            #[must_use]
            pub fn $name(mut self, $name: $type) -> Self {
                self.options.$name = $name;
                self
            }
        )*
    };
}

impl Builder {
    setters! {
        /// The total time for a call, including retries. Default: 10 s.
        timeout: Duration,
        /// The time for a read or commit on one node before another is tried, and for each call inside [`Client::transact`]. Default: 2 s.
        attempt_timeout: Duration,
        /// The time to connect to one node. Default: 2 s.
        connect_timeout: Duration,
        /// The maximum number of key-value connections to each node. Another opens when all are busy. Default: 2.
        connections_per_node: usize,
        /// The first delay of the exponential backoff. Half of each delay is random. Default: 10 ms.
        retry_pause: Duration,
        /// The longest delay between retries. Default: 300 ms.
        retry_pause_max: Duration,
        /// Limits the retry rate of all calls together.
        retry_budget: RetryBudget,
        /// Limits the rate at which transactions are rerun. Default: a burst of 1,000, 500 per second, and two per commit.
        conflict_budget: RetryBudget,
        /// The settings of each node's circuit breaker.
        breaker: BreakerOptions,
        /// Whether to send requests directly to partition leaders. Default: true.
        leader_hints: bool,
        /// Whether to use the addresses that the cluster advertises, besides the given ones. Default: true.
        discovery: bool,
        /// Whether to give up key-value requests in flight on a node that has been silent for 1.5 s, if another node is healthy. A write
        /// then fails with `unknown` instead of waiting for its timeout. Default: false.
        fail_fast: bool,
        /// The maximum number of pooled SQL sessions. Further calls wait. Default: 16.
        #[cfg(feature = "sql")]
        sql_sessions: usize,
    }

    /// The SQL database. Default: `trandb`.
    #[cfg(feature = "sql")]
    #[must_use]
    pub fn database(mut self, database: impl Into<String>) -> Self {
        self.options.database = database.into();
        self
    }

    /// The name that nodes see in their logs. Default: this library's name and version.
    #[must_use]
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.options.name = name.into();
        self
    }

    /// Sets how connections are opened. Default: [`TcpDialer`].
    #[must_use]
    pub fn dialer(mut self, dialer: impl Dialer) -> Self {
        self.options.dialer = Arc::new(dialer);
        self
    }

    /// Authenticates with a password.
    #[must_use]
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        let password = Hidden(password.into());
        self.options.credentials = Some(Credentials::Password { user: name.into(), password });
        self
    }

    /// Authenticates with a token.
    #[must_use]
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.options.credentials = Some(Credentials::Token(Hidden(token.into())));
        self
    }

    /// Makes the jitter of retries reproducible. Default: seeded by the operating system.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = Some(seed);
        self
    }

    #[cfg(test)]
    pub(crate) fn options(self) -> Options {
        self.options
    }

    /// Creates a client that connects on first use.
    ///
    /// # Errors
    /// `invalid` when `addrs` names no address.
    pub fn build(self, addrs: impl Addresses) -> Result<Client, Error> {
        Client::new(addrs.addresses(), self.options.bounded())
    }

    /// Connects to the cluster that most of `addrs` belong to, and fetches its partition map.
    ///
    /// # Errors
    /// `invalid` when `addrs` names no valid address, or equally many of several clusters; `unavailable` when none
    /// could be reached.
    pub async fn connect(self, addrs: impl Addresses) -> Result<Client, Error> {
        let client = self.build(addrs)?;
        client.reach().await?;
        Ok(client)
    }
}

/// One or several addresses in the format of [`parse_address`](crate::parse_address): a comma-separated string, or a list.
pub trait Addresses {
    /// The addresses one by one.
    fn addresses(self) -> Vec<String>;
}

impl Addresses for &str {
    fn addresses(self) -> Vec<String> {
        self.split(',').map(str::trim).filter(|addr| !addr.is_empty()).map(str::to_owned).collect()
    }
}

impl Addresses for &String {
    fn addresses(self) -> Vec<String> {
        self.as_str().addresses()
    }
}

impl Addresses for String {
    fn addresses(self) -> Vec<String> {
        self.as_str().addresses()
    }
}

impl Addresses for Vec<String> {
    fn addresses(self) -> Vec<String> {
        self
    }
}

impl Addresses for &[&str] {
    fn addresses(self) -> Vec<String> {
        self.iter().map(|addr| (*addr).to_owned()).collect()
    }
}

impl<const N: usize> Addresses for [&str; N] {
    fn addresses(self) -> Vec<String> {
        self.as_slice().addresses()
    }
}
