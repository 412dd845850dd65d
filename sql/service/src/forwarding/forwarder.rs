//! Decides where the statements of a client's session run, and sends them there.

use super::{Envelope, Identity, Response, decode, encode};
use crate::kv::store::User;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{Backend, ForwardedStatement, Leader};
use trandb_sql::kv::translated;
use trandb_sql::session::forwarding::{Candidate, REQUEST_BYTES_MAX, Received};
use trandb_sql::session::{Prepared, Receiver, Session, StatementResult};
use trandb_sql::value::{SettingValues, Value};
use trandb_sql::{Result, SqlError, state};

/// How long a session trusts its view of the leaders.
const PLACEMENT_AGE_MAX: Duration = Duration::from_millis(200);

/// After this many conflicts at the leader, the remaining retries of a statement run locally.
const ATTEMPTS_MAX: usize = 8;

/// The statements that a session remembers as declined. At the limit it forgets them all.
const DECLINED_MAX: usize = 256;

/// The bytes of such a statement's text that are compared.
const DECLINED_TEXT_BYTES_MAX: usize = 512;

/// Where the leaders of a session's database are.
#[derive(Debug, Clone, Copy)]
enum Placement {
    /// On this node, or its statements cannot be forwarded now.
    Local,
    Sole(Leader),
    /// Each statement goes to the leader of its token.
    Spread,
}

pub(crate) struct Forwarder {
    backend: Arc<dyn Backend>,
    user: User,
    placement: Option<(Instant, Placement)>,
    /// The encoded [`Identity`], and the settings in it.
    identity: Option<(Arc<SettingValues>, Bytes)>,
    /// The texts, without constants, of statements that need the client's own session.
    declined: BTreeSet<Box<str>>,
    is_handed_back: bool,
}

fn shape(prepared: &Prepared) -> &str {
    let text = &prepared.text().text;
    &text[..text.floor_char_boundary(DECLINED_TEXT_BYTES_MAX)]
}

impl Forwarder {
    pub(crate) fn new(backend: Arc<dyn Backend>, user: User) -> Self {
        Self {
            backend,
            user,
            placement: None,
            identity: None,
            declined: BTreeSet::new(),
            is_handed_back: false,
        }
    }

    /// [`Session::execute`], here or at the leader. `until` is the end of `statement_timeout`.
    ///
    /// None if the leader has handed the statement back. The next call then runs it here.
    pub(crate) async fn execute(
        &mut self,
        session: &mut Session,
        (prepared, params): (&Prepared, &[Value]),
        is_only_statement: bool,
        until: Option<Instant>,
        receiver: Option<&mut dyn Receiver>,
    ) -> Option<Result<StatementResult>> {
        let mut forwarded = None;
        if !std::mem::take(&mut self.is_handed_back)
            && is_only_statement
            && let placement @ (Placement::Sole(_) | Placement::Spread) = self.placement(session, prepared)
            && let Some(candidate) = session.forwarding_candidate(prepared).await
            // The leader would commit before the client has accepted the rows.
            && !(candidate.may_write
                && prepared.fields.is_some()
                && receiver.as_ref().is_some_and(|receiver| receiver.may_refuse()))
        {
            let leader = match placement {
                Placement::Sole(leader) => Some(leader),
                _ => session
                    .predicted_token(prepared, params)
                    .and_then(|(keyspace, key)| self.backend.key_leader(&keyspace, &key, self.user.signed)),
            };
            match leader {
                Some(leader) => {
                    session.forget_arrival();
                    forwarded =
                        Box::pin(self.forward(session, (prepared, params), candidate, leader, until)).await;
                }
                None => session.record_tokens(),
            }
        }
        let result = match forwarded {
            Some(Err(error)) if error.state() == state::STATEMENT_COMPLETION_UNKNOWN => {
                // The notifications of the statement, if it has sent any, are lost with its result.
                session.report_lost_notifications();
                Err(error)
            }
            Some(result) => result,
            None if self.is_handed_back => return None,
            None => session.execute(prepared, params, is_only_statement, receiver).await,
        };
        if result.is_ok() {
            session.learn_token(prepared, params);
        }
        session.end_forwarding();
        Some(result)
    }

    /// Ends a statement that was handed back, without running it.
    pub(crate) fn abandon(&mut self, session: &mut Session) {
        self.is_handed_back = false;
        session.end_forwarding();
    }

    fn placement(&mut self, session: &Session, prepared: &Prepared) -> Placement {
        if !session.can_forward() || !prepared.may_be_forwarded() || !self.backend.needs_catalog_leases() {
            return Placement::Local;
        }
        let now = Instant::now();
        let placement = match self.placement {
            Some((at, placement)) if now < at + PLACEMENT_AGE_MAX => placement,
            _ => {
                let placement = self.find_placement(session);
                self.placement.insert((now, placement)).1
            }
        };
        match placement {
            Placement::Sole(_) | Placement::Spread if self.declined.contains(shape(prepared)) => {
                Placement::Local
            }
            _ => placement,
        }
    }

    fn find_placement(&self, session: &Session) -> Placement {
        let backend = &self.backend;
        if let Some(leader) =
            session.with_keyspaces(|keyspaces| backend.sole_leader(keyspaces, self.user.signed))
        {
            return Placement::Sole(leader);
        }
        let is_spread = session.with_keyspaces(|keyspaces| backend.are_leaders_spread(keyspaces));
        if is_spread { Placement::Spread } else { Placement::Local }
    }

    fn identity(&mut self, session: &Session) -> Bytes {
        let settings = session.settings().all();
        match &self.identity {
            Some((known, identity)) if Arc::ptr_eq(known, settings) => identity.clone(),
            _ => {
                let User { signed, from } = self.user;
                let identity = encode(&Identity {
                    signed,
                    from,
                    statement_bytes_max: session.bytes_max(),
                    caller: session.caller(),
                });
                self.identity.insert((settings.clone(), identity)).1.clone()
            }
        }
    }

    /// None if the statement has had no effect, and must run here.
    async fn forward(
        &mut self,
        session: &mut Session,
        (prepared, params): (&Prepared, &[Value]),
        mut candidate: Candidate,
        leader: Leader,
        until: Option<Instant>,
    ) -> Option<Result<StatementResult>> {
        let identity = Some(self.identity(session)).filter(|identity| identity.len() <= REQUEST_BYTES_MAX)?;
        for _ in 0..ATTEMPTS_MAX {
            if session.is_cancelled.load(std::sync::atomic::Ordering::Relaxed) {
                return Some(Err(SqlError::canceled()));
            }
            let envelope = Envelope {
                identity: identity.clone(),
                timeout_micros: until
                    .map(|until| until.saturating_duration_since(Instant::now()).as_micros() as u64),
                request: session.forwarding_request(prepared, &candidate, params)?,
            };
            let statement = ForwardedStatement {
                request: encode(&envelope),
                may_write: candidate.may_write,
                is_cancelled: session.is_cancelled.clone(),
            };
            let began = Instant::now();
            let report = match self.backend.forward(leader, statement).await.transpose() {
                Some(Ok(report)) => decode(&report)
                    .map_err(|error| SqlError::new(state::STATEMENT_COMPLETION_UNKNOWN, error.message)),
                Some(Err(error)) => Err(translated(error)),
                None => {
                    self.placement = Some((Instant::now(), Placement::Local));
                    session.warn_of_repeat(began.elapsed(), "the node that ran it has failed");
                    return None;
                }
            };
            let Response { report, waits } = match report {
                Ok(response) => response,
                Err(error) => return Some(Err(error)),
            };
            if let Some(waits) = waits {
                waits.add_to_current();
            }

            match session.receive(&mut candidate, report).await {
                Received::Ended(result) => return Some(result),
                Received::Conflict => {
                    let conflict = SqlError::new(
                        state::SERIALIZATION_FAILURE,
                        "could not serialize access due to a concurrent transaction",
                    );
                    if let Err(error) = session.permit_repeat(began.elapsed(), conflict) {
                        return Some(Err(error));
                    }
                }
                Received::Declined { is_permanent } => {
                    session.warn_of_repeat(began.elapsed(), "it has to run on the client's node");
                    if is_permanent {
                        self.remember_declined(prepared);
                    }
                    self.is_handed_back = true;
                    return None;
                }
            }
        }
        None
    }

    fn remember_declined(&mut self, prepared: &Prepared) {
        if self.declined.len() >= DECLINED_MAX {
            self.declined.clear();
        }
        self.declined.insert(shape(prepared).into());
    }
}
