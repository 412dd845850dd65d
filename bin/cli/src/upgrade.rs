//! `cluster upgrade status|finalize`.

use super::args::{Format, Global};
use super::confirm::Confirm;
use super::failure::Failure;
use super::output::{self, Rows};
use serde_json::json;
use std::io::Write;
use std::time::Duration;
use trandb_client::{
    Client, ClusterId, Connection, ConnectionError, Credentials, Dialer, Error, ErrorCode, Response,
    ServerFrame,
};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::wire;
use trandb_cluster::wire::ClientFrame;

/// How long one node may take to accept the connection.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// How much longer than the request's deadline its response is awaited.
const GRACE: Duration = Duration::from_secs(2);

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Show the cluster version, and the version that each member supports.
    Status,
    /// Enable the new release's formats once every member runs it. The previous release is refused afterwards.
    Finalize {
        #[command(flatten)]
        confirm: Confirm,
    },
}

pub(crate) async fn run(
    command: Command,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let mut status = request(UpgradeRequest::Status, global, client).await?;
    if let Command::Finalize { confirm } = command
        && !status.finalized
    {
        confirm.ask(&format!(
            "Finalize cluster version {}? The previous release cannot be started again.",
            status.target
        ))?;
        status = request(UpgradeRequest::Finalize, global, client).await?;
    }
    status.warnings.iter().for_each(|warning| eprintln!("trandb: warning: {warning}"));
    Ok(print(&status, global.output, out)?)
}

/// Sends the request to the first node that understands it. During an upgrade some do not.
async fn request(
    upgrade: UpgradeRequest,
    global: &Global,
    client: &Client,
) -> Result<UpgradeStatus, Failure> {
    let view = client.cluster_status().await?;
    let dialer = crate::setup::dialer(global.tls_dir.as_deref())?;
    let credentials = crate::setup::credentials(global)?;
    let deadline_ms = global.timeout_ms.try_into().unwrap_or(u32::MAX);
    let frame = ClientFrame { id: 1, deadline_ms, upgrade: Some(upgrade), ..ClientFrame::default() };
    let within = Duration::from_millis(frame.deadline_ms.into()) + GRACE;

    let members = view.nodes.iter().filter(|node| node.state == "up").map(|node| node.native.as_str());
    let (mut error, mut is_old) = (Error::unavailable("no node can be reached"), false);
    for addr in global.addr.split(',').chain(members) {
        let mut connection = match connect(&*dialer, addr, view.cluster_id, credentials.as_ref()).await {
            Ok(connection) => connection,
            Err(failed) => {
                error = failed;
                continue;
            }
        };
        match tokio::time::timeout(within, call(&mut connection, &frame)).await {
            Ok(Ok(status)) => return Ok(status),
            Ok(Err(refused)) if refused.code == ErrorCode::Invalid => is_old = true,
            Ok(Err(refused)) => return Err(refused.into()),
            Err(_) => return Err(Error::unknown(format!("{addr} did not respond in time")).into()),
        }
    }
    if is_old {
        error = Error::condition_failed(
            "all reachable nodes run an earlier release: restart them with this one first",
        );
    }
    Err(error.into())
}

async fn connect(
    dialer: &dyn Dialer,
    addr: &str,
    cluster: Option<ClusterId>,
    credentials: Option<&Credentials>,
) -> Result<Connection, Error> {
    let name = concat!("trandb/", env!("CARGO_PKG_VERSION"));
    let mut connection =
        Connection::open(dialer, addr, name, CONNECT_MAX).await.map_err(ConnectionError::into_error)?;
    if connection.welcome().cluster != cluster {
        return Err(Error::unavailable(format!("{addr} belongs to another cluster")));
    }
    if let Some(credentials) = credentials {
        let signed_in = tokio::time::timeout(CONNECT_MAX + GRACE, connection.sign_in(credentials)).await;
        let signed_in =
            signed_in.map_err(|_| Error::unavailable(format!("{addr} did not respond in time")))?;
        signed_in.map_err(ConnectionError::into_error)?;
    }
    Ok(connection)
}

async fn call(connection: &mut Connection, frame: &ClientFrame) -> Result<UpgradeStatus, Error> {
    connection.queue_encoded(wire::encode(frame).into()).map_err(ConnectionError::into_error)?;
    match connection.receive().await.map_err(ConnectionError::into_error)? {
        ServerFrame::Response { result: Ok(Response::Value(Some(status))), .. } => {
            Ok(wire::decode(&status.value)?)
        }
        ServerFrame::Response { result: Err(error), .. } | ServerFrame::Refused(error) => Err(error),
        _ => Err(Error::unexpected_response()),
    }
}

fn print(status: &UpgradeStatus, format: Format, out: &mut dyn Write) -> std::io::Result<()> {
    if format == Format::Json {
        return output::print_json(&json!(status), out);
    }
    if format == Format::Table {
        let state = match (status.finalized, status.blockers.is_empty()) {
            (true, _) => "finalized".to_owned(),
            (false, true) => format!("ready to finalize version {}", status.target),
            (false, false) => format!("in progress: {}", status.blockers.join("; ")),
        };
        writeln!(out, "cluster version  {}\nupgrade          {state}\n", status.version)?;
    }

    let mut rows = Rows::new(&["id", "state", "supports", "active"]);
    for node in &status.nodes {
        let state = if node.up { "up" } else { "down" };
        rows.push(vec![json!(node.id.0), json!(state), json!(node.supports), json!(status.version)]);
    }
    rows.print(format, out)
}
