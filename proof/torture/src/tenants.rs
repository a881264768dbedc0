//! The tables of `--mode tenants`: one `[[outbox]]` entry whose `each` lists the tenants that the relays publish.

use std::path::Path;

use anyhow::{Context, Result};

pub type Tenant = char;

pub const ALL: [Tenant; 12] = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l'];
/// The tenants at the start of a round. The others get their tables when they are first added.
pub const INITIAL: &[Tenant] = ALL.split_at(8).0;

pub fn table(tenant: Tenant) -> String {
    format!("outbox_{tenant}")
}

/// Returns the name of the outbox that an event id belongs to, by its prefix.
pub fn outbox_of(event_id: &str) -> String {
    format!("tenant-{}", event_id.split('-').next().unwrap_or_default())
}

fn each(tenants: &[Tenant]) -> String {
    format!("each = {:?}", tenants.iter().map(Tenant::to_string).collect::<Vec<_>>())
}

/// Returns the config entry for the initial tenants.
pub fn section() -> String {
    let names = "name = \"tenant-{each}\"\ntable = \"outbox_{each}\"\nid_prefix = \"{each}-\"";
    format!("[[outbox]]\n{}\n{names}", each(INITIAL))
}

/// Replaces the list of tenants in a config file.
pub fn rewrite_config(config: &Path, tenants: &[Tenant]) -> Result<()> {
    let text = std::fs::read_to_string(config)?;
    let old = text.lines().find(|line| line.starts_with("each = ")).context("the config has no `each`")?;
    Ok(std::fs::write(config, text.replace(old, &each(tenants)))?)
}

/// Returns the SQL for a view of all tenants' events, with the ids that their messages have. All tables must exist.
pub fn view() -> String {
    let selects = ALL.map(|tenant| {
        format!("SELECT CONCAT('{tenant}-', event_id) AS event_id, status, payload FROM {}", table(tenant))
    });
    format!("CREATE OR REPLACE VIEW all_events AS {}", selects.join(" UNION ALL "))
}
