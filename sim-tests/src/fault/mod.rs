//! The planned faults, one per file. Each undoes itself before it ends, except for an address change. Faults in one lane run in sequence,
//! and the two lanes run concurrently, so that one node can lose power while another is cut off.

mod actor_panic;
mod blackout;
mod clock_drift;
mod clock_jump;
mod clock_step;
mod coordinator;
mod crash;
mod crash_some;
mod cut_link;
pub(crate) mod false_exit;
mod flap;
mod full_disk;
mod full_memory;
mod hold;
mod io_error;
mod isolate;
mod isolate_leader;
mod kill;
mod mute;
mod one_way;
mod pause;
mod power_off;
mod relocate;
mod restart_in_lease;
mod sick_disk;
mod slow;
mod slow_actor;
mod split;
mod sync_error;

use crate::cluster::Cluster;
use std::pin::Pin;
use std::time::Duration;

/// A running fault.
pub type Work = Pin<Box<dyn Future<Output = ()>>>;

/// The kind of resource that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Messages between hosts.
    Network,
    /// A machine, its disk or its clock.
    Machine,
}

/// The target and duration of a fault.
#[derive(Debug, Clone, Copy)]
pub struct Injection {
    /// The node, by index.
    pub node: usize,
    /// The duration.
    pub lasts: Duration,
    /// A random value for the fault's other choices.
    pub random: u64,
}

/// A fault.
#[derive(Clone, Copy)]
pub struct Fault {
    /// Its name in plans.
    pub name: &'static str,
    /// Its description in `--list`.
    pub about: &'static str,
    /// The kind of resource that it affects.
    pub lane: Lane,
    /// The smallest cluster to which it applies.
    pub nodes_min: usize,
    /// Injects the fault and undoes it.
    pub inflict: fn(Cluster, Injection) -> Work,
}

/// All faults.
pub const FAULTS: &[Fault] = &[
    isolate::FAULT,
    split::FAULT,
    one_way::FAULT,
    cut_link::FAULT,
    flap::FAULT,
    isolate_leader::FAULT,
    restart_in_lease::FAULT,
    slow::FAULT,
    hold::FAULT,
    mute::FAULT,
    pause::FAULT,
    crash::FAULT,
    crash_some::FAULT,
    blackout::FAULT,
    power_off::FAULT,
    sync_error::FAULT,
    full_disk::FAULT,
    io_error::FAULT,
    clock_jump::FAULT,
    clock_step::FAULT,
    clock_drift::FAULT,
    slow_actor::FAULT,
    actor_panic::FAULT,
    coordinator::FAULT,
    full_memory::FAULT,
    relocate::FAULT,
    kill::FAULT,
    false_exit::FAULT,
    sick_disk::STALLED,
    sick_disk::SLOW,
    sick_disk::STALLED_ORACLE,
    sick_disk::SLOW_ORACLE,
];

/// The faults that delay a disk.
pub const DISK_DELAYS: [Fault; 4] =
    [sick_disk::STALLED, sick_disk::SLOW, sick_disk::STALLED_ORACLE, sick_disk::SLOW_ORACLE];

/// Whether the fault of this name is one of [`DISK_DELAYS`].
pub fn delays_disk(name: &str) -> bool {
    DISK_DELAYS.iter().any(|fault| fault.name == name)
}

/// Faults that work through hooks which only debug builds have.
const HOOKED: [&str; 4] =
    [false_exit::FAULT.name, slow_actor::FAULT.name, actor_panic::FAULT.name, coordinator::FAULT.name];

/// The fault of this name.
///
/// # Errors
/// When there is none, or it would have no effect in this build.
pub fn find(name: &str) -> Result<Fault, String> {
    if !cfg!(debug_assertions) && HOOKED.contains(&name) {
        return Err(format!("the fault {name} needs a debug build"));
    }
    let found = FAULTS.iter().copied().find(|fault| fault.name == name);
    found.ok_or_else(|| format!("no such fault: {name} (see --list)"))
}
