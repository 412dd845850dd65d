//! The list-append workload, which reveals the most about isolation: transactions read lists and append to them.

use super::board::Board;
use super::table::Table;
use super::{Step, Workload};
use rand::RngExt;
use rand::rngs::StdRng;
use std::sync::{Mutex, PoisonError};
use trandb_client::{Client, Error, Isolation, TxnOptions};
use trandb_judge::{Lists, Micro, Seen, list_from_value, list_to_value};

/// Keys in use at a time.
const KEYS: usize = 6;

/// The maximum length of a list.
const LENGTH_MAX: i64 = 100;

/// Maximum attempts for each of the final reads of all lists.
const LAST_TRIES: usize = 100;

/// Where the lists are stored.
pub(super) enum Place {
    /// In keys.
    Keys(Isolation),
    /// In the rows of a table.
    Rows(Table),
}

pub(super) struct ListsWork {
    place: Place,
    lists: Mutex<Lists>,
}

impl ListsWork {
    pub(super) fn new(place: Place) -> Self {
        let prefix = match &place {
            Place::Keys(isolation) => format!("soak/lists/{}/", isolation.name()),
            Place::Rows(_) => String::new(),
        };
        Self { place, lists: Mutex::new(Lists::new(prefix, KEYS, LENGTH_MAX)) }
    }

    async fn transaction(&self, client: &Client, steps: Vec<Micro>) -> Result<Vec<Micro>, Error> {
        match &self.place {
            Place::Keys(isolation) => Self::in_keys(client, *isolation, steps).await,
            Place::Rows(table) => table.transaction(steps).await,
        }
    }

    async fn in_keys(
        client: &Client,
        isolation: Isolation,
        mut steps: Vec<Micro>,
    ) -> Result<Vec<Micro>, Error> {
        let txn = client.begin_with(TxnOptions { isolation, ..TxnOptions::default() }).await?;
        for step in &mut steps {
            let found = txn.get(step.key()).await?;
            let list =
                found.map(|found| list_from_value(&found.value).map_err(Error::internal)).transpose()?;
            match step {
                Micro::Append(key, number) => {
                    let mut list = list.unwrap_or_default();
                    list.push(*number);
                    txn.put(&*key, list_to_value(&list)).await?;
                }
                Micro::Read(_, seen) => *seen = list.map_or(Seen::Nothing, Seen::List),
                Micro::Write(..) => unreachable!("lists are not overwritten"),
            }
        }
        txn.commit().await?;
        Ok(steps)
    }
}

impl Workload for ListsWork {
    fn open<'a>(&'a self, _: &'a Client, board: &'a Board) -> Step<'a> {
        Box::pin(async move {
            if let Place::Rows(table) = &self.place
                && let Err(error) = table.create().await
            {
                board.add_violation(format!("cannot create the table: {error}"));
            }
        })
    }

    fn work<'a>(
        &'a self,
        client: &'a Client,
        board: &'a Board,
        at: usize,
        random: &'a mut StdRng,
    ) -> Step<'a> {
        let choose = |among| random.random_range(0..among);
        let steps = self.lists.lock().unwrap_or_else(PoisonError::into_inner).transaction(choose);
        Box::pin(async move {
            board.record(at, &steps, self.transaction(client, steps.clone())).await;
        })
    }

    fn close<'a>(&'a self, client: &'a Client, board: &'a Board) -> Step<'a> {
        let all = self.lists.lock().unwrap_or_else(PoisonError::into_inner).all();
        Box::pin(async move {
            for steps in all {
                let mut tries = 0;
                while !board.record(usize::MAX, &steps, self.transaction(client, steps.clone())).await {
                    tries += 1;
                    if tries == LAST_TRIES {
                        board.add_violation("lists cannot be read at the end".to_owned());
                        return;
                    }
                }
            }
        })
    }
}
