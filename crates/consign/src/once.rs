//! Idempotent APIs: a client that got no answer sends its request again, and gets the first answer instead of a second order.
//!
//! ```no_run
//! # #[cfg(feature = "mysql")]
//! # async fn example(once: consign::once::Once<consign::mysql::Database>, body: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
//! use consign::once::{Answer, Begun, Call, Fingerprint};
//!
//! let call = Call::new("user-7", "the client's key", Fingerprint::of("POST", "/orders", "application/json", body))?;
//! let answer = match once.begin(call).await? {
//!     Begun::Run(mut run) => {
//!         sqlx::query("INSERT INTO purchase_order (user_id) VALUES (7)").execute(&mut **run.tx()).await?;
//!         run.finish(Answer { status: 201, headers: Vec::new(), body: "made".into() }).await?
//!     }
//!     Begun::Replayed(answer) => answer,
//!     Begun::Refused(refusal) => return Err(refusal.into()),
//! };
//! # Ok(())
//! # }
//! ```
//!
//! That needs no HTTP. For a service on tower, [`OnceLayer`] makes the call and [`respond`] the responses, as in
//! `examples/order_api.rs`. A handler calls nothing outside its database: that is an event in the same transaction.

#[cfg(feature = "api")]
mod layer;
#[cfg(feature = "api")]
pub mod respond;

use consign_store::Backend;
use tokio::time::Instant;

use crate::retention::{STEP_ROWS_MAX, WALK_EVERY, asked_within, pause_after};
use crate::shutdown::Shutdown;

pub use consign_core::once::{Answer, Call, Fingerprint, Refusal};
pub use consign_store::once::{Begun, Forgotten, Once, OnceSettings, Run};
#[cfg(feature = "api")]
pub use layer::{OnceLayer, OnceService};

/// Drops old answers and markers in small steps, until a drain is asked for. Any number of processes may do so at once.
pub async fn forget<D: Backend>(once: Once<D>, mut shutdown: Shutdown) {
    loop {
        let began = Instant::now();
        let pause = match once.forget(STEP_ROWS_MAX).await {
            Ok(step) if step.answers.max(step.markers) >= u64::from(STEP_ROWS_MAX) => {
                pause_after(began.elapsed())
            }
            Ok(_) => WALK_EVERY,
            Err(error) => {
                tracing::warn!(%error, "a purge of answers stopped; the next one goes on");
                WALK_EVERY
            }
        };
        if asked_within(&mut shutdown, pause).await {
            return;
        }
    }
}
