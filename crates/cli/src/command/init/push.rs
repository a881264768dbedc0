//! The step of `consign init --push-to`, which needs no broker. It writes a consumer whose HTTP handler gets every
//! event straight from the outbox, and the key that signs those requests.
//!
//! The key is a file of its own, so `init` adds it last, once all other steps have succeeded.

use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use consign::draw::SystemDraw;
use consign_config::topology;
use consign_core::time::RandomSource;

use super::arguments::Arguments;
use super::draft::{Draft, Usage};
use super::mode;
use crate::platform;

const KEY_FILE: &str = "webhook.key";

/// Writes `[relay]` and `[[consumer]]`, without the signing key.
pub async fn section(draft: &mut Draft, arguments: &Arguments, url: &str) -> anyhow::Result<()> {
    // `--broker` may also come from AMQP_URL, which is no request for a broker.
    ensure!(
        arguments.broker.is_none() || arguments.broker == std::env::var("AMQP_URL").ok(),
        Usage(
            "--push-to needs no broker: remove --broker, or add a [[consumer]] to a config with a queue"
                .into()
        )
    );
    ensure!(
        ["http://", "https://"].iter().any(|scheme| draft.resolved(url).starts_with(scheme)),
        Usage("--push-to needs your service's URL, such as http://127.0.0.1:8000/events".into())
    );

    let has_relay_section = mode::section(draft, arguments)?;
    // Ordered mode has no such delay by default.
    if !draft.keeps_order {
        if !has_relay_section {
            draft.add("\n[relay]");
        }
        draft
            .add("sweep_delay_seconds = 0    # retries a crashed relay's pushes as soon as their lease ends");
    }

    let url = draft.url(url, "PUSH_TO")?;
    draft.add("\n# Gets every event in a POST request. The handler deduplicates by the header webhook-id.\n[[consumer]]");
    draft.set("name", arguments.name.as_deref().unwrap_or("app"));
    draft.set("push_to", url);
    let config = draft.config()?;
    for (_, destination) in config.direct_consumers() {
        // The user may not have written the handler yet.
        let reason = topology::unreachable(&config, destination).await;
        draft.notes.extend(reason.map(|why| format!("events wait until the endpoint is reachable: {why}")));
    }
    Ok(())
}

/// Adds the signing key to the consumer, which must be the last section. An existing key is kept, because a service
/// may already verify with it.
pub fn add_signing_key(draft: &mut Draft, folder: &Path) -> anyhow::Result<()> {
    let file = folder.join(KEY_FILE);
    let is_new = write_key(&file, folder).with_context(|| format!("cannot write {}", file.display()))?;
    draft.set("signing_files", vec![KEY_FILE]);
    draft.config()?;
    let origin = if is_new { "has a new signing key" } else { "exists, and its signing key is kept" };
    draft.notes.push(format!(
        "{} {origin}. Give it to your service, and keep it out of version control.",
        file.display()
    ));
    Ok(())
}

/// Creates the file, readable only by its owner. Returns false if it exists.
fn write_key(file: &Path, folder: &Path) -> std::io::Result<bool> {
    let mut new = platform::private_temp_file(folder)?;
    writeln!(new, "whsec_{}", STANDARD.encode([SystemDraw.bits(), SystemDraw.bits()].concat()))?;
    new.as_file().sync_all()?;
    match new.persist_noclobber(file) {
        Ok(_) => Ok(true),
        Err(failed) if failed.error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(failed) => Err(failed.error),
    }
}
