//! Moves the empty keyspaces of a restore into their regions, so that no row is stored outside of them.
//!
//! The controller leaves a keyspace alone until it is published, and then finds it in place.

use super::run::{PAUSE, RETRY_TIMEOUT, Run, is_transient};
use crate::admin::write_compliance;
use crate::controller::take_policy_step;
use crate::survey::Survey;
use std::collections::BTreeMap;
use tokio::time::{Instant, sleep};
use trandb_cluster::regions::Compliance;
use trandb_cluster::settings::RESTORE_REGIONS;
use trandb_cluster::{Error, ErrorCode, KeyspaceId};
use trandb_controller::Scope;

/// `scopes` have the keyspaces of the backup, and `targets` their counterparts.
///
/// # Errors
/// `invalid` if the regions of a policy lack nodes, unless [`RESTORE_REGIONS`] is off. `unavailable` if a node that the move needs stays down.
pub(super) async fn place(
    run: &Run,
    mut scopes: Vec<Scope>,
    targets: &BTreeMap<KeyspaceId, KeyspaceId>,
) -> Result<(), Error> {
    for scope in &mut scopes {
        scope.keyspaces = scope.keyspaces.iter().filter_map(|id| targets.get(id).copied()).collect();
    }
    scopes.retain(|scope| !scope.keyspaces.is_empty() && !scope.policy.regions.is_empty());
    let system = run.context.system();
    if system.layout.settings.is_on(RESTORE_REGIONS) {
        for scope in &scopes {
            system.check_policy(&scope.policy).map_err(|why| {
                Error::invalid(format!(
                    "the {} cannot be placed in its regions: {why}. To store it elsewhere, run `trandb setting set {} off`",
                    scope.name, RESTORE_REGIONS.name
                ))
            })?;
        }
    }
    scopes.retain(|scope| system.check_policy(&scope.policy).is_ok());
    drop(system);

    let mut until = Instant::now() + RETRY_TIMEOUT;
    for scope in &scopes {
        let names: Vec<String> = scope.keyspaces.iter().map(|id| run.kv.keyspace_name(*id)).collect();
        loop {
            let compliance = write_compliance(&Survey::now(&run.context), &scope.policy, &names);
            match compliance {
                Compliance::Met => break,
                Compliance::Moving => until = Instant::now() + RETRY_TIMEOUT,
                Compliance::Unmet(why) if Instant::now() >= until => {
                    let name = &scope.name;
                    return Err(Error::unavailable(format!(
                        "the {name} cannot be placed in its regions: {why}"
                    )));
                }
                Compliance::Unmet(_) => {}
            }
            run.phase(&format!("moving the {} into its regions", scope.name), 0);
            if let Err(error) = take_policy_step(&run.kv, &scopes).await
                && !is_transient(&error)
                && error.code != ErrorCode::ConditionFailed
            {
                return Err(error);
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}
