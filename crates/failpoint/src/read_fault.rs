//! Fails one read of a database, to test how commands and pages report that. It has no effect without the feature
//! `enabled`.
//!
//! A *plan* such as `timeout@3` or `denied@3` fails the third read. `CONSIGN_READ_FAULT` gives the plan of a process,
//! and [`with_read_fault`] that of one future. The process prints a line with [`READ_FAILED`] when the read fails.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{LazyLock, Mutex, PoisonError};

/// The text of an injected error.
pub const READ_FAILED: &str = "a test made this read fail";

const IS_ENABLED: bool = cfg!(feature = "enabled");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFault {
    /// The statement exceeded the server's time limit.
    Timeout,
    /// The account lacks a privilege.
    Denied,
}

#[derive(Clone, Copy)]
struct ReadFaultPlan {
    fault: ReadFault,
    /// The number of reads up to and including the one that fails.
    reads_left: u32,
}

static OF_PROCESS: LazyLock<Mutex<Option<ReadFaultPlan>>> = LazyLock::new(|| {
    Mutex::new(std::env::var("CONSIGN_READ_FAULT").ok().and_then(|text| ReadFaultPlan::parse(&text)))
});

thread_local! {
    /// The plan of the future that this thread is polling.
    static OF_FUTURE: Cell<Option<ReadFaultPlan>> = const { Cell::new(None) };
}

impl ReadFaultPlan {
    fn parse(text: &str) -> Option<Self> {
        let (fault, nth) = text.split_once('@')?;
        let fault = match fault {
            "timeout" => ReadFault::Timeout,
            "denied" => ReadFault::Denied,
            _ => return None,
        };
        Some(Self { fault, reads_left: nth.parse().ok()? })
    }

    fn count_read(&mut self) -> Option<ReadFault> {
        self.reads_left = self.reads_left.checked_sub(1)?;
        (self.reads_left == 0).then_some(self.fault)
    }
}

/// Counts a read, and returns the fault with which it must fail.
#[inline]
pub fn next_read_fault() -> Option<ReadFault> {
    if !IS_ENABLED {
        return None;
    }
    let fault = if let Some(mut plan) = OF_FUTURE.get() {
        let fault = plan.count_read();
        OF_FUTURE.set(Some(plan));
        fault
    } else {
        OF_PROCESS.lock().unwrap_or_else(PoisonError::into_inner).as_mut()?.count_read()
    };
    fault.inspect(|_| eprintln!("failpoint: {READ_FAILED}"))
}

/// Applies `plan` to the reads that `future` starts, and not to those of other tasks.
pub async fn with_read_fault<F: Future + Unpin>(plan: Option<&str>, mut future: F) -> F::Output {
    let mut plan = plan.filter(|_| IS_ENABLED).and_then(ReadFaultPlan::parse);
    poll_fn(|context| {
        OF_FUTURE.set(plan);
        let polled = Pin::new(&mut future).poll(context);
        plan = OF_FUTURE.take();
        polled
    })
    .await
}
