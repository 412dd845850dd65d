//! Background tasks. Each runs in an actor of its own, so the root supervisor learns of its panic and restarts it or stops the node.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SpawnErr};

/// The supervisor's reaction to the death of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnFailure {
    /// The task rebuilds its state from the node's.
    Restart,
    /// It may have left work half done, or it must run only once.
    StopNode,
}

pub(super) struct Task {
    pub(super) name: &'static str,
    pub(super) on_failure: OnFailure,
    start: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
}

impl Task {
    /// Each start calls `run` with a copy of the arguments.
    pub(super) fn new<A, F>(name: &'static str, on_failure: OnFailure, arguments: &A, run: fn(A) -> F) -> Self
    where
        A: Clone + Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let arguments = arguments.clone();
        Self { name, on_failure, start: Box::new(move || run(arguments.clone()).boxed()) }
    }

    /// Its actor takes no messages, so only a kill ends it. It outlives a task that has finished.
    pub(super) async fn spawn(&self, supervisor: ActorCell) -> Result<ActorCell, SpawnErr> {
        Ok(Actor::spawn_linked(None, TaskActor, (self.start)(), supervisor).await?.0.get_cell())
    }
}

struct TaskActor;

impl Actor for TaskActor {
    type Msg = ();
    type State = Option<BoxFuture<'static, ()>>;
    type Arguments = BoxFuture<'static, ()>;

    async fn pre_start(
        &self,
        _me: ActorRef<()>,
        task: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(Some(task))
    }

    async fn post_start(&self, _me: ActorRef<()>, task: &mut Self::State) -> Result<(), ActorProcessingErr> {
        task.take().ok_or("the task has already run")?.await;
        Ok(())
    }
}
