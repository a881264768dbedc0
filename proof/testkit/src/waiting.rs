//! Waits with deadlines. Tests wait for a condition instead of sleeping for a fixed time.

use std::panic::Location;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;

/// The default deadline. It is long because a test machine can be overloaded.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// The polling interval for conditions that are cheap to check.
pub const QUICKLY: Duration = Duration::from_millis(10);

/// The time after which a hanging test fails.
const TEST_DEADLINE: Duration = Duration::from_mins(5);

/// Sleeps for `CONSIGN_TEST_STALL_MS`, if that is set. Every wait begins with this, so that a test which waits for a
/// transient state fails reliably instead of rarely.
async fn stall() {
    if let Ok(millis) = std::env::var("CONSIGN_TEST_STALL_MS") {
        let millis = millis.parse().expect("CONSIGN_TEST_STALL_MS is not a number");
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }
}

/// Calls `find` until it returns a value, or returns `None` after `deadline`. The pause between calls grows from 20 ms or
/// less to `pause_max`, and sooner after a slow call, so that an expensive check does not take the CPU from the work it waits for.
pub async fn poll<T>(
    deadline: Duration,
    pause_max: Duration,
    mut find: impl AsyncFnMut() -> Option<T>,
) -> Option<T> {
    stall().await;
    let began = Instant::now();
    let polling = async {
        loop {
            let called = Instant::now();
            if let Some(found) = find().await {
                return found;
            }
            let pause = (began.elapsed() / 10).max(2 * called.elapsed()).max(2 * QUICKLY);
            tokio::time::sleep(pause.min(pause_max)).await;
        }
    };
    tokio::time::timeout(deadline, Box::pin(polling)).await.ok()
}

/// Waits up to [`PATIENCE`] for `find` to return a value. `what` names that value in the failure message.
pub async fn wait_for<T>(what: &str, find: impl AsyncFnMut() -> Option<T>) -> T {
    let found = poll(PATIENCE, 5 * QUICKLY, find).await;
    found.unwrap_or_else(|| panic!("timed out after {PATIENCE:?} waiting for: {what}"))
}

/// Waits up to [`PATIENCE`] for `condition` to hold. `what` describes the condition in the failure message.
pub async fn wait_until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    wait_for(what, async || condition().await.then_some(())).await;
}

/// Waits up to `deadline` for `condition` to hold. The failure message names the caller's line.
#[track_caller]
pub fn eventually<C, F>(deadline: Duration, mut condition: C) -> impl Future<Output = ()>
where
    C: FnMut() -> F,
    F: Future<Output = bool>,
{
    let caller = Location::caller();
    async move {
        stall().await;
        let end = Instant::now() + deadline;
        while !condition().await {
            assert!(Instant::now() < end, "not within {deadline:?}: the condition at {caller}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Waits up to `deadline` for the result of `work`. The failure message names the caller's line.
#[track_caller]
pub fn within<F: Future>(deadline: Duration, work: F) -> impl Future<Output = F::Output> {
    let caller = Location::caller();
    async move {
        let result = tokio::time::timeout(deadline, work).await;
        result.unwrap_or_else(|_| panic!("not within {deadline:?}: the work at {caller}"))
    }
}

/// Repeats `query` until one call takes less than `limit`, and returns that result. Use this to compare clocks, where a
/// slow reading proves nothing.
pub async fn promptly<T>(limit: Duration, query: impl AsyncFn() -> T) -> T {
    let end = Instant::now() + TEST_DEADLINE;
    loop {
        let began = Instant::now();
        let found = query().await;
        if began.elapsed() < limit {
            return found;
        }
        assert!(Instant::now() < end, "no query took less than {limit:?}");
    }
}

/// Returns the milliseconds since `began`.
pub fn millis_since(began: std::time::Instant) -> i64 {
    i64::try_from(began.elapsed().as_millis()).expect("the duration fits an i64")
}

/// Polls `future` `polls` times, then drops it, as a caller that cancels would.
pub async fn drop_after<F: Future>(polls: usize, future: F) {
    let mut future = pin!(future);
    let mut left = polls;
    std::future::poll_fn(|context| {
        if left == 0 || future.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        left -= 1;
        if left == 0 { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Runs an async test on its own runtime, and fails the test if it hangs.
pub fn run<F: Future<Output = ()>>(test: F) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("cannot build a runtime");
    runtime.block_on(within(TEST_DEADLINE, test));
}

/// Runs async cleanup from a `Drop` implementation, on its own thread and runtime. Gives up silently after 20 seconds.
pub fn clean_up(work: impl AsyncFnOnce() + Send) {
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(20), work()).await.ok() })
    };
    std::thread::scope(|scope| drop(scope.spawn(run).join()));
}
