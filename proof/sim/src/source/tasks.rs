//! Runs the futures of a relay process in simulated time.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use consign_core::relay::Input;
use consign_core::time::Monotonic;

use super::environment::Shared;

pub(super) enum Wait {
    /// A statement reaches the database then, even if its process is suspended or has crashed.
    Server(Monotonic),
    /// The process continues then, unless it is suspended.
    Client(Monotonic),
    /// The process continues when the lock serves this ticket.
    Lock(Rc<Lock>, u64),
}

pub(super) async fn wait_for(environment: &Shared, wait: Wait) {
    let mut wait = Some(wait);
    poll_fn(|_| {
        let Some(wait) = wait.take() else { return Poll::Ready(()) };
        environment.borrow_mut().wait = Some(wait);
        Poll::Pending
    })
    .await;
}

/// A mutex that serves its callers in their order, as tokio's does.
#[derive(Default)]
pub(super) struct Lock {
    tickets: Cell<u64>,
    serving: Cell<u64>,
}

pub(super) struct Guard(Rc<Lock>);

impl Lock {
    pub async fn acquire(self: &Rc<Self>, environment: &Shared) -> Guard {
        let ticket = self.tickets.replace(self.tickets.get() + 1);
        if ticket != self.serving.get() {
            wait_for(environment, Wait::Lock(Rc::clone(self), ticket)).await;
        }
        Guard(Rc::clone(self))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.serving.set(self.0.serving.get() + 1);
    }
}

/// A future that ends with an input for the engine, or with `None` when its process exits.
pub(super) struct Task {
    future: Pin<Box<dyn Future<Output = Option<Input>>>>,
    wait: Wait,
}

impl Task {
    pub fn new(future: impl Future<Output = Option<Input>> + 'static) -> Self {
        Self { future: Box::pin(future), wait: Wait::Client(Monotonic::default()) }
    }

    /// Returns when the task continues, in a process that is suspended until `suspended_until`.
    pub fn due_at(&self, suspended_until: Monotonic) -> Option<Monotonic> {
        match &self.wait {
            Wait::Server(at) => Some(*at),
            Wait::Client(at) => Some(suspended_until.max(*at)),
            Wait::Lock(lock, ticket) => (lock.serving.get() == *ticket).then_some(suspended_until),
        }
    }

    /// Returns when the task's statement reaches the database, if one is on its way.
    pub fn at_server(&self) -> Option<Monotonic> {
        if let Wait::Server(at) = self.wait { Some(at) } else { None }
    }

    pub fn poll(&mut self, environment: &Shared) -> Poll<Option<Input>> {
        let result = self.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if let Some(wait) = environment.borrow_mut().wait.take() {
            self.wait = wait;
        }
        result
    }
}
