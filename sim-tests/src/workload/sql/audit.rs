//! Reads all tables in one snapshot, and checks them against each other, their indexes, and the outcomes reported to clients.

use super::session::{Failure, Session};
use super::{ACCOUNTS, OPENING_BALANCE};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// Queries whose predicates match every row. They use an index where one exists.
const ACCOUNTS_BY_BALANCE: &str = "SELECT id, balance FROM accounts WHERE balance BETWEEN -999999 AND 999999";
const ORDERS_BY_AMOUNT: &str = "SELECT id, customer, amount FROM orders WHERE amount BETWEEN 0 AND 100";
const ORDERS_BY_CUSTOMER: &str = "SELECT id, customer, amount FROM orders WHERE customer BETWEEN 0 AND 100";

/// The outcomes of transfers, as reported to clients.
#[derive(Debug, Default, Clone)]
pub(super) struct Ledger {
    last_id: i64,
    committed: BTreeSet<i64>,
    failed: BTreeSet<i64>,
}

impl Ledger {
    /// The id of a new transfer.
    pub(super) fn begin(&mut self) -> i64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn committed(&mut self, id: i64) {
        self.committed.insert(id);
    }

    pub(super) fn failed(&mut self, id: i64) {
        self.failed.insert(id);
    }
}

/// The rows of one snapshot, sorted.
#[derive(Debug, Default, Clone)]
struct Snapshot {
    /// Id and balance.
    accounts: Vec<[i64; 2]>,
    accounts_by_balance: Vec<[i64; 2]>,
    /// Id, payer, payee and amount.
    transfers: Vec<[i64; 4]>,
    customers: Vec<[i64; 1]>,
    /// Id, customer and amount.
    orders: Vec<[i64; 3]>,
    orders_by_amount: Vec<[i64; 3]>,
    orders_by_customer: Vec<[i64; 3]>,
}

/// Runs an audit. The outer error is a statement that failed; the inner one is a violation.
pub(super) async fn run(
    session: &mut Session,
    ledger: &RefCell<Ledger>,
) -> Result<Result<(), String>, Failure> {
    let before = ledger.borrow().clone();
    session.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    let snapshot = Snapshot {
        accounts: sorted(session, "SELECT id, balance FROM accounts").await?,
        accounts_by_balance: sorted(session, ACCOUNTS_BY_BALANCE).await?,
        transfers: sorted(session, "SELECT id, payer, payee, amount FROM transfers").await?,
        customers: sorted(session, "SELECT id FROM customers").await?,
        orders: sorted(session, "SELECT id, customer, amount FROM orders").await?,
        orders_by_amount: sorted(session, ORDERS_BY_AMOUNT).await?,
        orders_by_customer: sorted(session, ORDERS_BY_CUSTOMER).await?,
    };
    let plan = session.query(&format!("EXPLAIN {ORDERS_BY_CUSTOMER}; COMMIT")).await?.concat().join("; ");
    tracing::debug!("an SQL audit is complete");

    if !plan.contains("orders_customer") {
        return Ok(Err(format!("sql: the audit does not read the index orders_customer: {plan}")));
    }
    Ok(snapshot.check(&before).map_err(|why| format!("sql: {why}")))
}

async fn sorted<const N: usize>(session: &mut Session, sql: &str) -> Result<Vec<[i64; N]>, Failure> {
    let mut rows = session.integers(sql).await?;
    rows.sort_unstable();
    Ok(rows)
}

impl Snapshot {
    /// `ledger` holds the outcomes that were reported before the snapshot was taken.
    fn check(&self, ledger: &Ledger) -> Result<(), String> {
        let ids: BTreeSet<i64> = self.transfers.iter().map(|[id, ..]| *id).collect();
        if let Some(id) = ledger.committed.difference(&ids).next() {
            return Err(format!("transfer {id} was acknowledged and is missing"));
        }
        if let Some(id) = ledger.failed.intersection(&ids).next() {
            return Err(format!("transfer {id} failed and is present"));
        }

        // This also fixes the total.
        let balance = |account: i64| {
            let change = |&[_, payer, payee, amount]: &[i64; 4]| {
                amount * (i64::from(payee == account) - i64::from(payer == account))
            };
            [account, OPENING_BALANCE + self.transfers.iter().map(change).sum::<i64>()]
        };
        let expected: Vec<[i64; 2]> = (0..ACCOUNTS).map(balance).collect();
        if self.accounts != expected {
            return Err(format!("the accounts are {:?}, but the transfers give {expected:?}", self.accounts));
        }

        if let Some([id, customer, _]) =
            self.orders.iter().find(|order| !self.customers.contains(&[order[1]]))
        {
            return Err(format!("order {id} refers to the missing customer {customer}"));
        }

        same_rows("accounts_balance", &self.accounts_by_balance, &self.accounts)?;
        same_rows("orders_amount", &self.orders_by_amount, &self.orders)?;
        same_rows("orders_customer", &self.orders_by_customer, &self.orders)
    }
}

fn same_rows<const N: usize>(index: &str, indexed: &[[i64; N]], table: &[[i64; N]]) -> Result<(), String> {
    if indexed == table {
        return Ok(());
    }
    Err(format!("the index {index} returns {indexed:?}, but its table has {table:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_damage_is_found() {
        let accounts = vec![[0, 93], [1, 107], [2, 100], [3, 100], [4, 100]];
        let orders = vec![[1, 2, 30]];
        let sound = Snapshot {
            accounts_by_balance: accounts.clone(),
            accounts,
            transfers: vec![[1, 0, 1, 7]],
            customers: vec![[2]],
            orders_by_amount: orders.clone(),
            orders_by_customer: orders.clone(),
            orders,
        };
        let ledger = Ledger { last_id: 2, committed: [1].into(), failed: [2].into() };
        assert_eq!(sound.check(&ledger), Ok(()));

        let found = |damage: fn(&mut Snapshot), expected: &str| {
            let mut snapshot = sound.clone();
            damage(&mut snapshot);
            let violation = snapshot.check(&ledger).expect_err(expected);
            assert!(violation.contains(expected), "{violation}");
        };
        found(|snapshot| snapshot.transfers.clear(), "acknowledged and is missing");
        found(|snapshot| snapshot.transfers.push([2, 3, 3, 1]), "failed and is present");
        found(|snapshot| snapshot.accounts[0][1] = 100, "the transfers give");
        found(|snapshot| snapshot.customers.clear(), "missing customer 2");
        found(|snapshot| snapshot.orders_by_amount.clear(), "orders_amount");
        found(|snapshot| snapshot.accounts_by_balance.push([4, 100]), "accounts_balance");
    }
}
