//! Validates a queue's `bindings` against the way each exchange type routes.
//!
//! A parameter `key` is the config path for errors, and `raw.key` is RabbitMQ's binding key.

use consign_broker::rabbitmq::{Binding, Exchange, ExchangeKind, FieldValue, HeadersBinding, Queue};

use super::keys::{RawBindingTable, RawQueueBinding};
use super::{check_short_string, read_arguments};
use crate::checker::Checker;

/// The exchanges of a destination.
pub struct Exchanges<'a> {
    /// The exchange that the relay publishes to, which is also the default for bindings.
    pub published: Option<&'a Exchange>,
    /// Whether the `exchange` key is set, even if it is invalid.
    pub is_written: bool,
    pub all: &'a [Exchange],
}

/// Validates the bindings and adds them to `queue`.
pub fn bind(
    checker: &mut Checker<'_>,
    key: &str,
    queue: &mut Queue,
    raw: Vec<RawQueueBinding>,
    exchanges: &Exchanges<'_>,
) {
    let names_no_exchange = |binding: &RawQueueBinding| match binding {
        RawQueueBinding::Key(_) => true,
        RawQueueBinding::Table(table) => table.exchange.is_none(),
    };
    if exchanges.published.is_none() && !exchanges.is_written && raw.iter().any(names_no_exchange) {
        checker.reject(
            &format!("{key}.bindings"),
            "the destination has no exchange to bind to: add exchange, or remove the bindings and use the \
             queue name as the route key",
        );
    }
    for (index, binding) in raw.into_iter().enumerate() {
        let key = format!("{key}.bindings[{index}]");
        let table = match binding {
            RawQueueBinding::Key(key) => RawBindingTable { key: Some(key), ..RawBindingTable::default() },
            RawQueueBinding::Table(table) => table,
        };
        add_binding(checker, &key, queue, table, exchanges);
    }
}

/// Validates one binding, which has either `arguments` or a `key`, and adds it to `queue`.
fn add_binding(
    checker: &mut Checker<'_>,
    key: &str,
    queue: &mut Queue,
    raw: RawBindingTable,
    exchanges: &Exchanges<'_>,
) {
    let published = exchanges.published.map(|exchange| exchange.name.clone());
    let exchange = raw.exchange.or(published).unwrap_or_default();
    // The type is known only for an exchange that this config creates.
    let owned = exchanges.all.iter().find(|known| known.name == exchange && !known.external);
    let kind = owned.map(|exchange| &exchange.kind);

    if !raw.arguments.is_empty() {
        let arguments =
            read_arguments(checker, key, raw.arguments).into_iter().map(|(header, value)| match value {
                // A headers exchange matches a void value against any value. TOML has no null, so `{}` stands
                // in.
                FieldValue::Table(table) if table.is_empty() => (header, FieldValue::Void),
                value => (header, value),
            });
        let arguments = arguments.collect();
        match (&raw.key, kind) {
            (None, None | Some(ExchangeKind::Headers | ExchangeKind::Other(_))) => {
                queue.headers_bindings.push(HeadersBinding { exchange, arguments });
            }
            (None, Some(kind)) => {
                let text = format!(
                    "a {} exchange routes by key, not by arguments: replace arguments with key",
                    kind.as_str()
                );
                checker.reject(key, text);
            }
            (Some(_), _) => {
                checker.reject(
                    key,
                    "both key and arguments are set: use arguments for a headers exchange and key for any \
                     other",
                );
            }
        }
        return;
    }

    let Some(routing_key) = raw.key else {
        checker.reject(key, "the binding is empty: add key, or arguments for a headers exchange");
        return;
    };
    match kind {
        // For this exchange type, the binding key is the queue's weight.
        Some(ExchangeKind::ConsistentHash) if !routing_key.parse::<u32>().is_ok_and(|weight| weight > 0) => {
            checker.reject(
                key,
                format!(
                    "{routing_key:?} is not a valid weight: bind to an x-consistent-hash exchange with a \
                     positive whole number, such as \"1\""
                ),
            );
        }
        // These types ignore the key, and the type of an external exchange is unknown.
        None | Some(ExchangeKind::Fanout | ExchangeKind::Headers) if routing_key.is_empty() => {}
        _ => check_short_string(checker, key, &routing_key),
    }
    queue.bindings.push(Binding { exchange, key: routing_key });
}
