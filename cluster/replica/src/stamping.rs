//! Batches that wait for their timestamps. They leave in the order of their requests, even if the responses arrive in another order.

use std::collections::VecDeque;
use std::time::Duration;
use trandb_cluster::error::Error;
use trandb_cluster::pacer::Pacer;
use trandb_cluster::timestamp::Timestamp;

#[derive(Debug)]
struct Request<B> {
    sequence: u64,
    /// None once its callers were refused.
    batch: Option<B>,
    since: Duration,
    first: Option<Result<Timestamp, Error>>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Stamping<B> {
    requests: VecDeque<Request<B>>,
    pacer: Pacer,
}

impl<B> Default for Stamping<B> {
    fn default() -> Self {
        Self { requests: VecDeque::new(), pacer: Pacer::default() }
    }
}

impl<B> Stamping<B> {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn is_oracle_distant(&self) -> bool {
        self.pacer.is_distant()
    }

    /// Whether another batch may request timestamps now.
    pub(crate) fn admits(&self, now: Duration) -> bool {
        self.pacer.admits(self.requests.len(), now)
    }

    pub(crate) fn push(&mut self, sequence: u64, batch: B, now: Duration) {
        self.pacer.sent(now);
        self.requests.push_back(Request { sequence, batch: Some(batch), since: now, first: None });
    }

    pub(crate) fn answer(&mut self, sequence: u64, first: Result<Timestamp, Error>, now: Duration) {
        if let Some(request) = self.requests.iter_mut().find(|request| request.sequence == sequence) {
            self.pacer.answered(now.saturating_sub(request.since));
            request.first = Some(first);
        }
    }

    /// Removes the oldest batch if it has its response, with its sequence number. Skips batches whose callers were refused.
    pub(crate) fn pop_answered(&mut self) -> Option<(u64, B, Result<Timestamp, Error>)> {
        loop {
            let request = self.requests.pop_front_if(|request| request.first.is_some())?;
            if let (Some(batch), Some(first)) = (request.batch, request.first) {
                return Some((request.sequence, batch, first));
            }
        }
    }

    /// The batches with their sequence numbers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Option<B>)> {
        self.requests.iter().map(|request| (request.sequence, &request.batch))
    }

    /// Removes the batches. Their requests stay until they are answered.
    pub(crate) fn take_batches(&mut self) -> impl Iterator<Item = B> {
        self.requests.iter_mut().filter_map(|request| request.batch.take())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_leave_in_the_order_of_their_requests() {
        let (mut stamping, now) = (Stamping::default(), Duration::ZERO);
        stamping.push(0, "refused", now);
        assert_eq!(stamping.take_batches().collect::<Vec<_>>(), ["refused"]);
        stamping.push(1, "first", now);
        stamping.push(2, "second", now);

        stamping.answer(2, Ok(Timestamp(30)), now);
        stamping.answer(0, Ok(Timestamp(10)), now);
        assert_eq!(stamping.pop_answered(), None);

        stamping.answer(1, Ok(Timestamp(20)), now);
        assert_eq!(stamping.pop_answered(), Some((1, "first", Ok(Timestamp(20)))));
        assert_eq!(stamping.pop_answered(), Some((2, "second", Ok(Timestamp(30)))));
        assert!(stamping.is_empty());
    }
}
