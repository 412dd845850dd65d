//! Distinguishes failures that need an operator from transient ones, and names the remedy.

use crate::context::FROM_PRIMARY;
use trandb_cluster::jobs::STOPPED;
use trandb_cluster::{Error, ErrorCode};

const RESYNC: &str = "`trandb standby resync` copies the primary again";

/// A node refuses the requests for another cluster, and a client refuses the nodes of another cluster than its first.
fn is_other_cluster(error: &Error) -> bool {
    ["belongs to another cluster", "belongs to cluster"].iter().any(|text| error.message.contains(text))
}

/// Whether the error would repeat on the same connections after its cause is removed.
pub(super) fn needs_new_client(error: &Error) -> bool {
    error.code == ErrorCode::Unauthenticated || is_other_cluster(error)
}

/// The progress message of a standby that is stopped by this error. None if the error is transient.
pub(super) fn stop_message(error: &Error) -> Option<String> {
    let Error { code, message, .. } = error;
    let way_out = match (message.starts_with(FROM_PRIMARY), code) {
        _ if *code == ErrorCode::Invalid && message.contains("`trandb ") => {
            return Some(format!("{STOPPED}{message}"));
        }
        (true, _) if is_other_cluster(error) => {
            "`trandb standby update PRIMARY` corrects the address, and `trandb standby resync PRIMARY` copies that cluster instead"
        }
        (true, ErrorCode::Unauthenticated | ErrorCode::Denied) => {
            "`trandb standby update` replaces the credentials"
        }
        (true, ErrorCode::TooLarge) => {
            "upgrade the primary, or run `trandb standby resync` once the large value is deleted"
        }
        (false, ErrorCode::Conflict) if message.starts_with("the standby's position") => RESYNC,
        (true, ErrorCode::Conflict | ErrorCode::Invalid)
        | (false, ErrorCode::Invalid | ErrorCode::TooLarge) => RESYNC,
        _ => return None,
    };
    Some(format!("{STOPPED}{message}; {way_out}"))
}

/// The same for a resync, which is retried only after errors that are known to be transient.
pub(super) fn resync_stop_message(error: &Error) -> Option<String> {
    let passes = error.is_retryable() || matches!(error.code, ErrorCode::Unknown | ErrorCode::Conflict);
    match stop_message(error) {
        _ if passes && !is_other_cluster(error) => None,
        Some(message) => Some(message),
        None => Some(format!("{STOPPED}{}; {RESYNC}", error.message)),
    }
}
