//! A client retries a request after its idempotency key has been purged.

use std::time::Duration;

use consign::once::{Once, OnceSettings};

use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::api;


pub async fn naive(life: &Life) -> anyhow::Result<()> {
api::believe(life, api::by_hand(life, 100, || ()).await?, 100).await?;
life.database.execute("DELETE FROM message_to_send", &[]).await?; life.tell(Actor::Operator, What::MarkersPurged, None);
api::believe(life, api::by_hand(life, 100, || ()).await?, 100).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let millis = life.database.number("SELECT unixepoch() * 1000", &[]).await?;
let key = format!("{millis:012x}70008000000000000001");
let mut settings = OnceSettings::default(); settings.dated_tokens = true;
api::believe(life, api::once(life, settings, (&key, 100), async {}).await?, 100).await?;
// Simulate that a month has passed.
(settings.answers_kept, settings.markers_kept) = (Duration::ZERO, Duration::ZERO);
while Once::new(life.database.file()?, settings).forget(1).await?.markers == 0 {}
life.tell(Actor::Operator, What::MarkersPurged, None);
api::believe(life, api::once(life, settings, (&key, 100), async {}).await?, 100).await
}
