//! Stale reads through one node. Each must be a consistent snapshot, and contain the writes that were acknowledged more than its staleness
//! before it began. With a staleness of zero, those are all acknowledged writes.

use super::bank::{ACCOUNT_PREFIX, ACCOUNTS, Bank, TOTAL, account};
use super::world::World;
use crate::history::now;
use crate::workload::{Failure, Session, tolerate};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_client::{Client, Error, ErrorCode, Page, Pages, ScanRequest};

/// A read that falls back to a stalled leader must not keep its reader from the next one for long.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy)]
pub(super) enum Read {
    Get,
    Scan,
    SqlPoint,
    SqlAggregate,
    SqlTransaction,
}

pub(super) const READS: [Read; 5] =
    [Read::Get, Read::Scan, Read::SqlPoint, Read::SqlAggregate, Read::SqlTransaction];

enum Problem {
    KeyValue(Error),
    Sql(Failure),
    Violation(String),
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::KeyValue(error)
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        Self::Sql(failure)
    }
}

impl From<String> for Problem {
    fn from(violation: String) -> Self {
        Self::Violation(violation)
    }
}

/// A scan of all keys, in several pages once there are many.
pub(super) fn scan_of_all() -> ScanRequest {
    ScanRequest { limit: 100, ..ScanRequest::default() }
}

/// Joins the pages of a scan.
pub(super) async fn join_pages(mut pages: Pages) -> Result<Page, Error> {
    let mut joined = pages.next().await?.unwrap_or_default();
    while let Some(page) = pages.next().await? {
        if page.at != joined.at {
            return Err(Error::internal(format!("one scan has pages at {} and {}", joined.at, page.at)));
        }
        joined.entries.extend(page.entries);
    }
    Ok(joined)
}

/// Checks that a page has these versions of keys, or later ones.
pub(super) fn check_versions(page: &Page, expected: &BTreeMap<String, u64>) -> Result<(), String> {
    let found: BTreeMap<&[u8], u64> =
        page.entries.iter().map(|entry| (&*entry.key, entry.version.0)).collect();
    expected
        .iter()
        .try_for_each(|(key, least)| check_version(key, found.get(key.as_bytes()).copied(), *least))
}

fn check_version(key: &str, found: Option<u64>, least: u64) -> Result<(), String> {
    if found.is_some_and(|found| found >= least) {
        return Ok(());
    }
    Err(format!("an acknowledged write is missing: {key} has version {found:?} instead of {least}"))
}

fn check_total(accounts: usize, total: i64) -> Result<(), String> {
    if (accounts, total) == (ACCOUNTS, TOTAL) {
        return Ok(());
    }
    Err(format!("an inconsistent snapshot: {accounts} accounts have a total of {total}"))
}

pub(super) struct Reader<'a> {
    bank: &'a Bank<'a>,
    pub(super) node: usize,
    client: Client,
    session: Session,
    /// The session's staleness, unless it may have reconnected.
    setting: Option<Duration>,
    /// The account of the last point read.
    number: usize,
    /// The results of its scans.
    pub(super) pages: Vec<Page>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(world: &World, bank: &'a Bank<'a>, node: usize) -> Self {
        let (client, session) =
            (bank.client(node).with_timeout(REQUEST_TIMEOUT), Session::new(&world.cluster, node));
        Self { bank, node, client, session, setting: None, number: node, pages: Vec::new() }
    }

    /// The outer error is a violation, and the inner one a failure that a fault can explain.
    pub(super) async fn read(
        &mut self,
        read: Read,
        staleness: Duration,
    ) -> Result<Result<(), String>, String> {
        let (node, began) = (self.node + 1, now());
        let describe =
            |why: String| format!("{read:?} through n{node} at {began:?}, staleness {staleness:?}: {why}");
        match self.attempt(read, staleness).await {
            Ok(()) => Ok(Ok(())),
            Err(Problem::Violation(why)) => Err(describe(why)),
            Err(Problem::KeyValue(error))
                if matches!(error.code, ErrorCode::Invalid | ErrorCode::Internal) =>
            {
                Err(describe(error.to_string()))
            }
            Err(Problem::KeyValue(error)) => Ok(Err(describe(error.to_string()))),
            Err(Problem::Sql(failure)) => {
                self.setting = None;
                let why = describe(failure.to_string());
                tolerate(Err(failure)).await.map(|()| Err(why)).map_err(describe)
            }
        }
    }

    async fn attempt(&mut self, read: Read, staleness: Duration) -> Result<(), Problem> {
        let is_sql = !matches!(read, Read::Get | Read::Scan);
        if is_sql && self.setting != Some(staleness) {
            self.session.execute(&format!("SET trandb.staleness = '{}ms'", staleness.as_millis())).await?;
            self.setting = Some(staleness);
        }
        let (ledger, began) = (if is_sql { &self.bank.rows } else { &self.bank.keys }, now());
        let expected = ledger.newest(|write| write.acknowledged + staleness < began);

        match read {
            Read::Get => {
                self.number = (self.number + 1) % ACCOUNTS;
                let key = account(self.number);
                let found = self.client.get_nearby(&key, staleness).await?.map(|found| found.version.0);
                Ok(check_version(&key, found, expected.get(&key).copied().unwrap_or_default())?)
            }
            Read::Scan => self.scan(staleness, &expected).await,
            Read::SqlPoint => self.select_row(&expected).await,
            Read::SqlAggregate => self.select_sums(&expected).await.map(drop),
            Read::SqlTransaction => {
                // Without a staleness, each statement at READ COMMITTED has its own snapshot.
                let level = if staleness.is_zero() { "REPEATABLE READ" } else { "READ COMMITTED" };
                self.session.execute(&format!("BEGIN READ ONLY, ISOLATION LEVEL {level}")).await?;
                let first = self.select_sums(&expected).await?;
                let rows = self.session.integers::<2>("SELECT balance, updates FROM accounts").await?;
                self.session.execute("COMMIT").await?;
                check_total(rows.len(), rows.iter().map(|[balance, _]| balance).sum())?;
                let second: i64 = rows.iter().map(|[_, updates]| updates).sum();
                if first != second {
                    return Err(
                        format!("an inconsistent snapshot: {first} updates, and then {second}").into()
                    );
                }
                Ok(())
            }
        }
    }

    async fn scan(&mut self, staleness: Duration, expected: &BTreeMap<String, u64>) -> Result<(), Problem> {
        let page = join_pages(self.client.pages_nearby(scan_of_all(), staleness)).await?;
        let accounts = page.entries.iter().filter(|entry| entry.key.starts_with(ACCOUNT_PREFIX.as_bytes()));
        let balances: Vec<i64> =
            accounts.filter_map(|entry| String::from_utf8_lossy(&entry.value).parse().ok()).collect();
        check_total(balances.len(), balances.iter().sum())?;
        check_versions(&page, expected)?;
        self.pages.push(page);
        Ok(())
    }

    async fn select_row(&mut self, expected: &BTreeMap<String, u64>) -> Result<(), Problem> {
        self.number = (self.number + 1) % ACCOUNTS;
        let id = self.number.to_string();
        let rows =
            self.session.integers::<1>(&format!("SELECT updates FROM accounts WHERE id = {id}")).await?;
        let found = rows.first().and_then(|[updates]| u64::try_from(*updates).ok());
        Ok(check_version(&format!("row {id}"), found, expected.get(&id).copied().unwrap_or_default())?)
    }

    /// Returns the number of updates of all rows.
    async fn select_sums(&mut self, expected: &BTreeMap<String, u64>) -> Result<i64, Problem> {
        let rows =
            self.session.integers::<3>("SELECT count(*), sum(balance), sum(updates) FROM accounts").await?;
        let [accounts, total, updates] = rows.first().copied().unwrap_or_default();
        check_total(accounts as usize, total)?;
        check_version("the table", u64::try_from(updates).ok(), expected.values().sum())?;
        Ok(updates)
    }
}
