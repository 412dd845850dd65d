//! `cluster invite|invitations`: authorize new nodes to join the cluster.

use super::args::{Format, Global};
use super::failure::Failure;
use super::output::{self, Rows};
use serde_json::{Value, json};
use std::io::Write;
use trandb_client::{Client, Error, InstanceId, InvitationRequest, InvitationResponse};

#[derive(clap::Args)]
pub(crate) struct Invite {
    /// The instance id that a waiting node logs. If omitted, prints the command that starts a new node.
    #[arg(value_name = "NODE")]
    directory: Option<InstanceId>,
    /// Validity period of the invitation: 30m, 2h, never.
    #[arg(long, default_value = "1h", value_name = "TIME", value_parser = parse_end)]
    expires: u64,
    /// Number of nodes that may join with the invitation, or `any`.
    #[arg(long, default_value = "1", value_name = "N", value_parser = parse_uses)]
    uses: u32,
}

#[derive(clap::Args)]
pub(crate) struct Invitations {
    /// Revoke this invitation. Nodes that have already joined remain members.
    #[arg(long, value_name = "ID")]
    revoke: Option<u64>,
}

/// Parses a validity period into milliseconds; zero means no expiry.
fn parse_end(text: &str) -> Result<u64, String> {
    match text {
        "never" => Ok(0),
        text => match trandb_cluster::times::parse_ms(text)? {
            0 => Err("the duration must be greater than zero".to_owned()),
            ms => Ok(ms),
        },
    }
}

/// Parses the number of uses; zero means unlimited.
fn parse_uses(text: &str) -> Result<u32, String> {
    match text {
        "any" => Ok(0),
        text => text
            .parse()
            .ok()
            .filter(|uses| *uses > 0)
            .ok_or_else(|| format!("{text} is neither a positive number nor \"any\"")),
    }
}

pub(crate) async fn invite(
    args: Invite,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let Invite { directory, expires, uses } = args;
    let asked = InvitationRequest::Make { directory, uses, lasts_ms: expires };
    let InvitationResponse::Made(made) = client.invitations(asked).await? else {
        return Err(Error::unexpected_response().into());
    };
    if global.output != Format::Table {
        let fields = vec![json!(made.id), json!(made.token), json!(made.command)];
        return Ok(output::print_fields(&["id", "token", "command"], fields, global.output, out)?);
    }
    match made.command {
        Some(command) => {
            eprintln!("trandb: invitation {}; start the new node like this:", made.id);
            writeln!(out, "{command}")?;
        }
        None => eprintln!("trandb: invitation {}; the node will be admitted on its next attempt", made.id),
    }
    Ok(())
}

pub(crate) async fn invitations(
    args: Invitations,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    if let Some(id) = args.revoke {
        client.invitations(InvitationRequest::Revoke { id }).await?;
        return Ok(());
    }
    let InvitationResponse::List(invitations) = client.invitations(InvitationRequest::List).await? else {
        return Err(Error::unexpected_response().into());
    };
    let mut rows = Rows::new(&["id", "state", "uses_left", "ends_ms", "node"]);
    for invitation in invitations {
        rows.push(vec![
            json!(invitation.id),
            json!(invitation.state),
            invitation.uses_left.map_or(Value::Null, |left| json!(left)),
            invitation.ends_ms.map_or(Value::Null, |end| json!(end)),
            json!(invitation.directory),
        ]);
    }
    Ok(rows.print(global.output, out)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_and_uses_can_be_unlimited() {
        assert_eq!((parse_end("1h"), parse_end("never")), (Ok(3_600_000), Ok(0)));
        assert_eq!((parse_uses("3"), parse_uses("any")), (Ok(3), Ok(0)));
        assert!(parse_end("0s").is_err() && parse_uses("0").is_err() && parse_uses("all").is_err());
    }
}
