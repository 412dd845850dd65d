//! `LISTEN`: a client is told what others announce while no transaction of its own is open.

use super::connection::{End, STAY, Wire};
use super::embedded::report_state;
use pgwire::messages::PgWireFrontendMessage as Message;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::time::Instant;
use trandb_cluster::wire::Announcement;
use trandb_sql::session::{Session, Status};

/// Keeps announcements for the client from its `LISTEN` on, before the transaction of that is committed: nothing in between is lost.
pub(super) fn follow(wire: &mut Wire, session: &Session) {
    if !session.wants_notifications() {
        wire.announcements = None;
    } else if wire.announcements.is_none() {
        wire.announcements = wire.backend.announcements();
    }
}

fn tell(wire: &mut Wire, session: &Session, announcement: &Announcement) {
    let Announcement { database, channel, payload, connection } = announcement;
    if session.hears(database.as_deref(), channel) {
        wire.output.notification(*connection, channel, payload);
    }
}

fn warn_of_lost(wire: &mut Wire, lost: u64) {
    wire.output.notice(
        "WARNING",
        &trandb_sql::SqlError::notice(
            "WARNING",
            &format!("{lost} notifications were lost: the client was too slow"),
        ),
    );
}

/// Tells the client what was announced since.
fn tell_all(wire: &mut Wire, session: &Session) {
    let Some(mut announcements) = wire.announcements.take() else { return };
    loop {
        match announcements.try_recv() {
            Ok(announcement) => tell(wire, session, &announcement),
            Err(TryRecvError::Lagged(lost)) => warn_of_lost(wire, lost),
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        }
    }
    wire.announcements = Some(announcements);
}

/// Says that the next statement may come.
pub(super) fn ready(wire: &mut Wire, session: &Session) {
    if session.status() == Status::Idle && wire.announcements.is_some() {
        // A `LISTEN` may have been rolled back.
        follow(wire, session);
        tell_all(wire, session);
    }
    if let Some(entry) = &wire.registered {
        entry.update(session, None);
    }
    if wire.embedding.is_some() {
        report_state(&mut wire.output, session);
    }
    wire.output.ready(session.status());
}

/// The next message of a client that listens. While it sends none, it is told what others announce.
pub(super) async fn next_or_notification(
    wire: &mut Wire,
    session: &mut Session,
) -> Result<Option<Message>, End> {
    let mut stays_until = Instant::now() + STAY;
    loop {
        if let Some(message) = wire.received()? {
            return Ok(Some(message));
        }
        tell_all(wire, session);
        wire.flush().await?;
        let Some(mut announcements) = wire.announcements.take() else { return wire.next().await };
        let read = tokio::select! {
            biased;
            read = wire.read() => Some(read),
            () = tokio::time::sleep_until(stays_until), if session.has_to_stay() => {
                session.stay().await;
                stays_until = Instant::now() + STAY;
                None
            }
            heard = announcements.recv() => {
                match heard {
                    Ok(announcement) => tell(wire, session, &announcement),
                    Err(RecvError::Lagged(lost)) => warn_of_lost(wire, lost),
                    Err(RecvError::Closed) => {}
                }
                None
            }
        };
        wire.announcements = Some(announcements);
        if read.transpose()? == Some(0) {
            return Ok(None);
        }
    }
}
