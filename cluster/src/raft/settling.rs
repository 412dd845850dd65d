//! The members that a replica reports while its voters change.
//!
//! A follower counts votes by the last change that it knows to be committed. Until most of the new voters know that the joint
//! configuration has ended, an election still needs a majority of the old ones. Reporting the new voters earlier would tell an operator
//! that the group survives a failure which stops it.

use super::Group;
use crate::ids::NodeId;
use crate::placement::Members;

impl Group {
    /// The members whose majority the group needs: the previous ones until a change of voters has settled.
    pub fn settled_members(&self) -> Members {
        self.settling.as_ref().map_or_else(|| self.membership().members(), |(_, members)| members.clone())
    }

    /// Whether [`Self::settled_members`] is still to change.
    pub fn is_settling(&self) -> bool {
        self.settling.is_some()
    }

    /// Records the change that was applied at `index`, and the members before it.
    pub(super) fn start_settling(&mut self, index: u64, before: Members) {
        let has_other_voters = before.voters != self.membership().voters;
        match &mut self.settling {
            Some((last, _)) => *last = index,
            None => self.settling = has_other_voters.then_some((index, before)),
        }
    }

    pub(super) fn settle(&mut self) {
        let Some((index, _)) = self.settling else { return };
        let knows = |voter: &&NodeId| {
            **voter == self.options.me
                || self.raw.raft.prs().get(voter.0).is_some_and(|progress| progress.committed_index >= index)
        };
        let voters = &self.membership().voters;
        if !self.membership().is_joint()
            && (!self.leads() || voters.iter().filter(knows).count() > voters.len() / 2)
        {
            self.settling = None;
        }
    }
}
