//! Operator requests to manage the invitations of new nodes.

use super::ClusterAdmin;
use crate::system::SystemClient;
use std::net::IpAddr;
use trandb_backend::RequestContext;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse, InvitationView, MadeInvitation};
use trandb_cluster::limits::INVITATIONS_MAX;
use trandb_cluster::system::{Invitation, Invitee, SystemApplied, SystemCommand, SystemState};
use trandb_cluster::{Error, InstanceId, NodeId};
use trandb_runtime::config::Config;
use trandb_runtime::peer::Token;

/// The distance between the first ports of two nodes on one machine.
const PORTS_APART: u16 = 10;

impl ClusterAdmin<'_> {
    /// Creates, lists and revokes invitations.
    ///
    /// # Errors
    /// `not_found` if the invitation does not exist, `overloaded` if too many are open, `unavailable` while the system group has no leader,
    /// `unknown` if it did not respond.
    pub(crate) async fn invitations(
        self,
        request: InvitationRequest,
        context: &RequestContext,
    ) -> Result<InvitationResponse, Error> {
        match request {
            InvitationRequest::List => {
                let (system, now_ms) = (self.context.system(), self.context.time.clock.now_ms());
                let view = |(&id, invitation)| view(id, invitation, now_ms);
                Ok(InvitationResponse::List(system.invitations.iter().map(view).collect()))
            }
            InvitationRequest::Revoke { id } => {
                let command = SystemCommand::Revoke { invitation: id };
                if SystemClient::of(self.kv).propose(command, context).await? == SystemApplied::Revoked(false)
                {
                    return Err(Error::not_found(format!("there is no invitation {id}")));
                }
                SystemClient::of(self.kv)
                    .wait_until(context, |system| !system.invitations.contains_key(&id))
                    .await;
                Ok(InvitationResponse::Revoked)
            }
            InvitationRequest::Make { directory, uses, lasts_ms } => {
                self.invite(directory, uses, lasts_ms, context).await.map(InvitationResponse::Made)
            }
        }
    }

    async fn invite(
        self,
        directory: Option<InstanceId>,
        uses: u32,
        lasts_ms: u64,
        context: &RequestContext,
    ) -> Result<MadeInvitation, Error> {
        let token = Token::random(&self.context.random);
        let now_ms = self.context.time.clock.now_ms();
        let invitation = Invitation {
            guest: directory.map_or_else(|| Invitee::Token(token.digest()), Invitee::Directory),
            uses_left: (uses > 0).then_some(uses),
            ends_ms: (lasts_ms > 0).then(|| now_ms.saturating_add(lasts_ms)),
        };
        let id = match SystemClient::of(self.kv)
            .propose(SystemCommand::Invite { invitation, now_ms }, context)
            .await?
        {
            SystemApplied::Invited(Some(id)) => id,
            _ => {
                let why = format!("{INVITATIONS_MAX} invitations are open, which is the limit: revoke one");
                return Err(Error::overloaded(why));
            }
        };
        SystemClient::of(self.kv).wait_until(context, |system| system.invitations.contains_key(&id)).await;
        if directory.is_some() {
            return Ok(MadeInvitation { id, token: None, command: None });
        }
        let command = join_command(&self.context.system(), self.context.node, &self.context.config, &token);
        Ok(MadeInvitation { id, token: Some(token.expose().to_owned()), command: Some(command) })
    }
}

fn view(id: u64, invitation: &Invitation, now_ms: u64) -> InvitationView {
    InvitationView {
        id,
        state: invitation.spent(now_ms).unwrap_or("open").to_owned(),
        directory: match invitation.guest {
            Invitee::Directory(directory) => Some(directory.to_string()),
            Invitee::Token(_) => None,
        },
        uses_left: invitation.uses_left,
        ends_ms: invitation.ends_ms,
    }
}

/// The command that starts a node which joins with this token, with the node `at` as its seed. If the seed has a loopback address, the new
/// node needs ports that the other nodes on that machine do not use.
fn join_command(system: &SystemState, at: NodeId, config: &Config, token: &Token) -> String {
    let peer = &config.peer;
    let own = system.nodes.get(&at).map(|info| info.addresses.clone()).unwrap_or_default();
    let mut command = format!("trandb-node --seeds {} --join {}", own.peer, token.expose());
    let mut is_unprotected = false;
    if is_loopback(&own.peer) {
        let (nth, first) = free_ports(system);
        command += &format!(" --port-base {first} --data-dir trandb-data-{nth}");
    } else {
        command += &format!(" --peer 0.0.0.0:{}", port(&own.peer));
        is_unprotected = peer.secret.is_empty() && peer.secret_file.as_os_str().is_empty();
        for (flag, bound, advertised) in
            [("--native", &config.native.addr, &own.native), ("--http", &config.http.addr, &own.http)]
        {
            if !is_loopback(bound) {
                command += &format!(" {flag} 0.0.0.0:{}", port(advertised));
                is_unprotected = true;
            }
        }
        command += " --advertise \"$(hostname)\"";
    }
    if config.tls.is_on() {
        command += &format!(" --tls-dir {}", config.tls.dir.display());
    }
    if !peer.secret_file.as_os_str().is_empty() {
        command += &format!(" --peer-secret-file {}", peer.secret_file.display());
    } else if !peer.secret.is_empty() {
        command += " --peer-secret-file FILE";
    }
    if is_unprotected && !config.tls.is_on() {
        command += " --insecure";
    }

    // Without a key, the new node would store its replicas of an encrypted cluster in the clear.
    match config.storage.key_file.to_str() {
        _ if config.storage.key.is_empty() => command,
        None | Some("") => format!("TRANDB_STORAGE__KEY_FILE=FILE {command}"),
        Some(file) => format!("TRANDB_STORAGE__KEY_FILE={file} {command}"),
    }
}

/// The number and the first port of the lowest range that no member uses. Ranges are counted from the lowest port that a node has ever had.
fn free_ports(system: &SystemState) -> (u16, u16) {
    let addresses =
        system.members().map(|(_, info)| &info.addresses).flat_map(|it| [&it.native, &it.peer, &it.http]);
    let addresses = addresses.chain(system.layout.grpc.values()).chain(system.layout.postgres.values());
    let taken: Vec<u16> = addresses.map(|addr| port(addr)).collect();
    let lowest =
        system.nodes.values().map(|info| port(&info.addresses.native)).filter(|&port| port > 0).min();

    let firsts = (lowest.unwrap_or(u16::MAX)..=u16::MAX - PORTS_APART).step_by(PORTS_APART.into());
    let is_free = |first: u16| !taken.iter().any(|port| (first..first + PORTS_APART).contains(port));
    // With the port base 0, the node picks its ports itself.
    (1..).zip(firsts).skip(1).find(|&(_, first)| is_free(first)).unwrap_or((0, 0))
}

fn port(addr: &str) -> u16 {
    addr.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0)
}

fn is_loopback(addr: &str) -> bool {
    let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

#[cfg(test)]
#[path = "invitations_tests.rs"]
mod tests;
