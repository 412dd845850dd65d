//! Distinguishes failures that need an operator from transient ones, and names the remedy.

use trandb_cluster::jobs::StandbyAlert::Stopped;
use trandb_cluster::{Error, ErrorCode, Reason};

const RESYNC: &str = "`trandb standby resync` copies the primary again";

/// Whether the error would repeat on the same connections after its cause is removed.
pub(super) fn needs_new_client(error: &Error) -> bool {
    error.code == ErrorCode::Unauthenticated || error.is(Reason::OtherCluster)
}

/// The progress message of a standby that is stopped by this error. None if the error is transient.
pub(super) fn stop_message(error: &Error) -> Option<String> {
    let Error { code, message, .. } = error;
    let way_out = match (error.is_from_primary(), code) {
        _ if error.is(Reason::HasRemedy) => return Some(Stopped.message(message)),
        (true, _) if error.is(Reason::OtherCluster) => {
            "`trandb standby update PRIMARY` corrects the address, and `trandb standby resync PRIMARY` copies that cluster instead"
        }
        (true, ErrorCode::Unauthenticated | ErrorCode::Denied) => {
            "`trandb standby update` replaces the credentials"
        }
        (true, ErrorCode::TooLarge) => {
            "upgrade the primary, or run `trandb standby resync` once the large value is deleted"
        }
        (false, ErrorCode::Conflict) if error.is(Reason::ForeignPosition) => RESYNC,
        (true, ErrorCode::Conflict | ErrorCode::Invalid)
        | (false, ErrorCode::Invalid | ErrorCode::TooLarge) => RESYNC,
        _ => return None,
    };
    Some(Stopped.message(&format!("{message}; {way_out}")))
}

/// The same for a resync, which is retried only after errors that are known to be transient.
pub(super) fn resync_stop_message(error: &Error) -> Option<String> {
    let passes = error.is_retryable() || matches!(error.code, ErrorCode::Unknown | ErrorCode::Conflict);
    match stop_message(error) {
        _ if passes && !error.is(Reason::OtherCluster) => None,
        Some(message) => Some(message),
        None => Some(Stopped.message(&format!("{}; {RESYNC}", error.message))),
    }
}
