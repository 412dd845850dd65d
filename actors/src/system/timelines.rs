//! Checks positions against this cluster's [timelines](trandb_cluster::timeline).

use super::SystemClient;
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::timeline::Origin;
use trandb_cluster::{Error, Timestamp};

impl SystemClient<'_> {
    /// A state that has the timeline of a past timestamp. The local one usually does.
    async fn state_beyond(self, at: Timestamp, context: &RequestContext) -> Result<Arc<SystemState>, Error> {
        let state = self.context.system();
        if at < state.timestamp_window { Ok(state) } else { self.current_state(context).await }
    }

    /// Checks a feed's cursor, which must be below a timestamp that the caller has obtained.
    ///
    /// # Errors
    /// `invalid` if this history did not produce it.
    pub(crate) async fn check_cursor(self, at: Timestamp, context: &RequestContext) -> Result<(), Error> {
        let checked = self.state_beyond(at, context).await?.timelines.check_cursor(at);
        checked.map_err(|foreign| Error::invalid(format!("the cursor {at} {foreign}: read the data again")))
    }

    /// Checks the position of a standby of this cluster.
    ///
    /// # Errors
    /// `conflict` if this history did not produce it, as for a position whose history has expired.
    pub(crate) async fn check_standby_position(
        self,
        at: Timestamp,
        origin: Option<Origin>,
        context: &RequestContext,
    ) -> Result<(), Error> {
        // A cluster that has just been started from a copy ends the copy's last timeline when it issues a timestamp.
        self.kv.timestamp(context).await?;
        let checked = self.current_state(context).await?.timelines.check(at, origin);
        checked.map_err(Error::foreign_position)
    }

    /// Makes sure that this cluster's tags differ from those of its primary, which issued `now`. It then refuses the primary's cursors.
    pub(crate) async fn avoid_tags_of(self, now: Timestamp, context: &RequestContext) -> Result<(), Error> {
        let state = self.context.system();
        let Some(side) = state.timelines.side_apart_from(now) else { return Ok(()) };
        if let SystemApplied::LayoutChanged(epoch) =
            self.propose(SystemCommand::SetTimelineSide(side), context).await?
        {
            self.wait_until(context, |state| state.epoch >= epoch).await;
        }
        Ok(())
    }
}
