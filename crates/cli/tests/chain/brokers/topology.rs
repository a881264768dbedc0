//! Pieces of a RabbitMQ destination's config. `keys` are extra keys of an inline TOML table, and may be empty.

/// Queue keys that make RabbitMQ move dead letters with confirms.
pub const RELIABLE: &str = "dead_letter_strategy = 'at-least-once', overflow = 'reject-publish'";
/// The dead-letter exchange NAME-dead.
pub const DEAD: &str = "other_exchange = [{ name = 'NAME-dead' }]\n";
/// The name and keys of a queue that receives every message of [`DEAD`].
pub const DEAD_QUEUE: (&str, &str) =
    ("NAME-dead", "delivery_limit = -1, bindings = [{ exchange = 'NAME-dead', key = '#' }]");

fn table(name: &str, keys: &str) -> String {
    format!("{{ {} }}", format!("name = '{name}', {keys}").trim_end_matches(", "))
}

/// Declares the exchange NAME-orders.
pub fn exchange(keys: &str) -> String {
    format!("exchange = {}\n", table("NAME-orders", keys))
}

/// Declares queues, each given as its name and keys.
pub fn queues(queues: &[(&str, &str)]) -> String {
    let tables: Vec<String> = queues.iter().map(|(name, keys)| table(name, keys)).collect();
    format!("queue = [{}]\n", tables.join(", "))
}

/// Declares the queue NAME-tasks, which is a quorum queue by default.
pub fn tasks(keys: &str) -> String {
    queues(&[("NAME-tasks", keys)])
}

/// Declares NAME-tasks as a quorum queue without a delivery limit.
pub fn unlimited(keys: &str) -> String {
    tasks(&format!("delivery_limit = -1, {keys}"))
}

/// Declares NAME-tasks as a classic queue.
pub fn classic(keys: &str) -> String {
    tasks(&format!("type = 'classic', {keys}"))
}
