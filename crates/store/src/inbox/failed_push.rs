//! Deletes the marker that a consumer wrote when it stored a push that has never succeeded.

use std::collections::HashSet;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Purpose;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::inbox::Inbox;
use crate::sql::{MARKER_DELETE, MARKER_OF_PUSHES};

/// A stored push that no relay will deliver.
#[derive(Debug)]
pub struct FailedPush {
    /// The business key of the consumer's marker.
    pub key: String,
    /// The id under which the handler may have received the push.
    pub webhook_id: String,
}

/// Deletes the markers of `consumer` for these pushes. A marker stays if the handler has a row too: it has applied the
/// push although the call timed out, or the service's own loop has applied the key.
pub async fn delete_markers(inbox: &Inbox, consumer: &str, pushes: &[FailedPush]) -> Result<(), StoreError> {
    let database = inbox.database();
    let prepared = inbox.prepared().await?;
    let text = |file| Sql::new(database.dialect(), file, prepared.mapping().names(), prepared.shape());

    let select = query(&text(MARKER_OF_PUSHES))
        .set("consumer", format!("{consumer}:pushed"))
        .list("keys", pushes.iter().map(|push| &push.key))
        .list("pushes", pushes.iter().map(|push| &push.webhook_id));
    let names = |row: &Row| -> Result<[Option<String>; 2], sqlx::Error> {
        Ok([row.get("business_key")?, if row.has("event_id") { row.get("event_id")? } else { None }])
    };
    let applied: HashSet<String> =
        database.list(select, names).await?.into_iter().flatten().flatten().collect();

    let unapplied =
        pushes.iter().filter(|push| !applied.contains(&push.key) && !applied.contains(&push.webhook_id));
    let delete = text(MARKER_DELETE);
    let deletes: Vec<_> =
        unapplied.map(|push| query(&delete).set("consumer", consumer).set("key", &push.key)).collect();
    let deleting = database.transact(Purpose::General, move |session| {
        async move {
            for delete in deletes {
                delete.execute(session).await?;
            }
            Ok(())
        }
        .boxed()
    });
    deleting.await
}
