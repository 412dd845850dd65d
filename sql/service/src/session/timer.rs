//! A timeout for waits that recur with every statement and nearly always end in time.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;
use tokio::task::unconstrained;
use tokio::time::{Instant, Sleep, sleep_until};

/// Replaces [`tokio::time::timeout`], which registers and removes a timer under the runtime's lock each time. This one stays registered,
/// and moving its deadline to a later time takes no lock.
#[derive(Debug, Default)]
pub(super) struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// None if the work is still pending after `limit`, which is called when it first has to wait.
    pub(super) async fn limit<F: Future + Unpin>(
        &mut self,
        limit: impl FnOnce() -> Duration,
        mut work: F,
    ) -> Option<F::Output> {
        let mut limit = Some(limit);
        poll_fn(|context| {
            if let Poll::Ready(output) = Pin::new(&mut work).poll(context) {
                return Poll::Ready(Some(output));
            }
            if let Some(deadline) = limit.take().map(|limit| Instant::now() + limit()) {
                self.0.get_or_insert_with(|| Box::pin(sleep_until(deadline))).as_mut().reset(deadline);
            }
            let sleep = self.0.as_mut().expect("the first poll has set it");
            // Work that uses up the task's budget in each poll must still time out.
            pin!(unconstrained(sleep)).poll(context).map(|()| None)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn each_wait_has_its_own_limit() {
        let (mut timer, seconds) = (Timer::default(), Duration::from_secs);
        for (limit, takes) in [(10, 9), (10, 9), (2, 3), (2, 1), (20, 19), (1, 2)] {
            let began = Instant::now();
            let result = timer.limit(|| seconds(limit), pin!(sleep(seconds(takes)))).await;
            assert_eq!((result.is_some(), began.elapsed().as_secs()), (takes < limit, takes.min(limit)));
        }
    }
}
