//! Builds store requests like the relay engine does, and sends them with retries.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::retry::RetryPolicy;
use consign_core::settle::{SettleBatch, Settled, Settlement, SweepRequest};
use consign_core::time::Monotonic;

const BYTES_MAX: usize = 64 * 1024 * 1024;

/// Returns a claim request for `limit` rows with a unique token.
pub fn request(limit: u32) -> ClaimRequest {
    request_with_bytes(limit, BYTES_MAX)
}

/// Like [`request`], with a limit on the payload bytes.
pub fn request_with_bytes(limit: u32, bytes_max: usize) -> ClaimRequest {
    ClaimRequest::new(limit, bytes_max, Duration::from_secs(30), random(), Monotonic::default())
}

/// Returns bits that are unique per call and process. The suite does not need real randomness.
fn random() -> [u8; 16] {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let call = CALLS.fetch_add(1, Ordering::SeqCst);
    let process = u64::from(std::process::id());
    let mut bits = [0; 16];
    bits[..8].copy_from_slice(&process.to_be_bytes());
    bits[8..].copy_from_slice(&call.to_be_bytes());
    bits
}

/// Returns a sweep request with the default retry policy. Swept rows become due after `delay`.
pub fn sweeping(limit: u32, delay: Duration) -> SweepRequest {
    let RetryPolicy { attempts_max, min_age_before_dead, .. } = RetryPolicy::default();
    SweepRequest { limit, delay, attempts_max, min_age_before_dead }
}

/// Repeats `call` while it fails with lock contention, up to 50 times in all.
pub(crate) async fn uncontended<T, R>(call: impl Fn() -> R) -> Result<T, StoreError>
where
    R: Future<Output = Result<T, StoreError>>,
{
    for _ in 1..50 {
        match call().await {
            Err(StoreError::Contended(_)) => {}
            result => return result,
        }
    }
    call().await
}

/// Claims up to `limit` rows, retrying after lock contention.
pub async fn claim<S: OutboxStore>(store: &S, limit: u32) -> Claimed {
    claim_as(store, || request(limit)).await
}

/// Claims with the requests that `make` returns, retrying after lock contention.
pub async fn claim_as<S: OutboxStore>(store: &S, make: impl Fn() -> ClaimRequest) -> Claimed {
    uncontended(|| store.claim(make())).await.expect("the claim succeeds")
}

/// Settles a batch that is not flagged as a retry.
pub async fn settle<S: OutboxStore>(store: &S, settlements: Vec<Settlement>) -> Vec<Settled> {
    settle_batch(store, &SettleBatch { settlements, repeat: false }).await
}

/// Settles a batch, retrying after lock contention.
pub async fn settle_batch<S: OutboxStore>(store: &S, batch: &SettleBatch) -> Vec<Settled> {
    uncontended(|| store.settle(batch)).await.expect("the settle succeeds")
}

/// Returns the ids of the claimed events, in order.
pub fn ids(claimed: &Claimed) -> Vec<&str> {
    claimed.claims.iter().map(|claim| claim.event().id.as_str()).collect()
}
