//! Converts between the engine's view of sessions and the messages that nodes exchange about them.

use serde::Serialize;
use serde::de::DeserializeOwned;
use trandb_backend as message;
use trandb_sql::store::{Activity, Signal};

pub(crate) fn to_message(activity: &Activity) -> message::Activity {
    // The encoder asks twice whether these lists are empty, and the session changes them meanwhile.
    transcode(&Activity {
        transactions: activity.transactions.detached(),
        weak_locks: activity.weak_locks.detached(),
        unchanged_rows: activity.unchanged_rows.detached(),
        ..activity.clone()
    })
}

pub(crate) fn from_message(activity: &message::Activity) -> Activity {
    transcode(activity)
}

pub(crate) fn signal_to_message(signal: Signal) -> message::Signal {
    match signal {
        Signal::Cancel => message::Signal::Cancel,
        Signal::Terminate => message::Signal::Terminate,
    }
}

pub(crate) fn signal_from_message(signal: message::Signal) -> Signal {
    match signal {
        message::Signal::Cancel => Signal::Cancel,
        message::Signal::Terminate => Signal::Terminate,
    }
}

fn transcode<T: DeserializeOwned>(value: &impl Serialize) -> T {
    let bytes = rmp_serde::to_vec_named(value).expect("plain data always encodes");
    rmp_serde::from_slice(&bytes).expect("both types have the same encoding")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use trandb_sql::store::SessionState::{Aborted, Active, Idle, InTransaction};

    fn encoded(value: &impl Serialize) -> Vec<u8> {
        rmp_serde::to_vec_named(value).expect("encodes")
    }

    #[test]
    fn messages_have_the_encoding_of_the_engine_types() {
        let locks = (
            (BTreeMap::from([("Advisory", [1, -2])]), true),
            (BTreeMap::from([("Table", (7, "ShareLock"))]), true),
            (BTreeMap::from([("Row", (7, "ExclusiveLock"))]), false),
        );
        for state in [Idle, Active, InTransaction, Aborted] {
            let activity = Activity {
                state,
                query: Some("SELECT $1".into()),
                locks: transcode(&locks),
                ..Activity::default()
            };
            let message = to_message(&activity);
            assert_eq!(encoded(&message), encoded(&activity));
            assert_eq!(encoded(&from_message(&message)), encoded(&activity));
        }
        for signal in [Signal::Cancel, Signal::Terminate] {
            assert_eq!(encoded(&signal_to_message(signal)), encoded(&signal));
            assert_eq!(signal_from_message(signal_to_message(signal)), signal);
        }
    }
}
