//! The kinds of callers that the node tells apart.

/// On whose behalf a request runs. Only code of the node chooses it, never a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Principal {
    /// A key-value client, or the node itself.
    Client,
    /// SQL, which has checked the user's privileges.
    Sql,
    /// A job. It sees hidden keyspaces, has no quotas, and can write to a read-only cluster.
    Job,
    /// SQL that a job has called, with the exemptions of both.
    JobSql,
}

impl Principal {
    pub(crate) fn is_sql(self) -> bool {
        matches!(self, Self::Sql | Self::JobSql)
    }

    pub(crate) fn is_job(self) -> bool {
        matches!(self, Self::Job | Self::JobSql)
    }

    /// The principal of the requests that SQL makes for this one.
    pub(crate) fn through_sql(self) -> Self {
        if self.is_job() { Self::JobSql } else { Self::Sql }
    }
}
