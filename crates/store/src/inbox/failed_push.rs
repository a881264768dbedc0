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
    pub key: Option<String>,
    /// The id under which the handler may have received the push.
    pub webhook_id: String,
}

/// Returns for each push whether the handler has a marker for it: it has applied the push although the call timed out, or
/// the service's own loop has applied the key.
pub async fn find_applied(
    inbox: &Inbox,
    consumer: &str,
    pushes: &[FailedPush],
) -> Result<Vec<bool>, StoreError> {
    let database = inbox.database();
    let prepared = inbox.prepared().await?;
    let text = Sql::new(database.dialect(), MARKER_OF_PUSHES, prepared.mapping().names(), prepared.shape());

    let select = query(&text)
        .set("consumer", format!("{consumer}:pushed"))
        .list("keys", pushes.iter().map(|push| push.key.as_ref().unwrap_or(&push.webhook_id)))
        .list("pushes", pushes.iter().map(|push| &push.webhook_id));
    let names = |row: &Row| -> Result<[Option<String>; 2], sqlx::Error> {
        Ok([row.get("business_key")?, if row.has("event_id") { row.get("event_id")? } else { None }])
    };
    let found: HashSet<String> =
        database.list(select, names).await?.into_iter().flatten().flatten().collect();

    let is_applied =
        |push: &FailedPush| push.key.iter().chain([&push.webhook_id]).any(|it| found.contains(it));
    Ok(pushes.iter().map(is_applied).collect())
}

/// Deletes the markers of `consumer` with these keys. An interrupted earlier call may have deleted some already.
pub async fn delete_markers(inbox: &Inbox, consumer: &str, keys: &[String]) -> Result<(), StoreError> {
    let database = inbox.database();
    let prepared = inbox.prepared().await?;
    let delete = Sql::new(database.dialect(), MARKER_DELETE, prepared.mapping().names(), prepared.shape());
    let deletes: Vec<_> =
        keys.iter().map(|key| query(&delete).set("consumer", consumer).set("key", key)).collect();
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
