//! The tree of valid config keys, derived from the raw structs.

use std::collections::BTreeSet;

use serde::Serialize;

use super::raw::{
    Raw, RawAbsent, RawAnswer, RawApi, RawBinding, RawBindingTable, RawCheck, RawConsumer, RawDashboard,
    RawDatabase, RawDeadLetter, RawDestination, RawEmbedded, RawEmbeddedQueue, RawExchange, RawFilter,
    RawFound, RawGroup, RawGuard, RawHistory, RawHttp, RawInbox, RawLookup, RawOutbox, RawProxy, RawQueue,
    RawRabbitMq, RawReconcile, RawRelay, RawRetry, RawRetryPart, RawRocketMq, RawRoute, RawSetup, RawSide,
    RawStatement, RawStore, RawToken, RawTopic, RawTransaction, RawWhen,
};

pub enum Shape {
    /// A value, or a table with arbitrary keys.
    Value,
    /// A table with known keys.
    Table(Vec<(String, Shape)>),
    /// A table whose valid keys depend on its `type`.
    Typed(Vec<(&'static str, Shape)>),
    /// A table of tables with user-chosen names.
    Named(Box<Shape>),
    /// An array of tables.
    List(Box<Shape>),
}

impl Shape {
    pub fn of_config() -> Self {
        let retry = || table::<RawRetryPart>([]);
        let rabbitmq = table::<RawRabbitMq>([
            ("exchange", table::<RawExchange>([])),
            ("other_exchange", list(table::<RawExchange>([]))),
            ("queue", list(table::<RawQueue>([("bindings", list(table::<RawBindingTable>([])))]))),
        ]);
        let rocketmq = table::<RawRocketMq>([
            ("group", list(table::<RawGroup>([]))),
            ("topic", list(table::<RawTopic>([]))),
        ]);
        let embedded = table::<RawEmbedded>([("queue", list(table::<RawEmbeddedQueue>([])))]);
        let http = table::<RawHttp>([
            ("answer", list(table::<RawAnswer>([("when", table::<RawWhen>([]))]))),
            (
                "lookup",
                table::<RawLookup>([("found", table::<RawFound>([])), ("absent", table::<RawAbsent>([]))]),
            ),
        ]);
        let types = [("rabbitmq", rabbitmq), ("rocketmq", rocketmq), ("embedded", embedded), ("http", http)];
        let destination =
            types.map(|(kind, own)| (kind, own.with(table::<RawDestination>([("retry", retry())]))));
        let consumer = table::<RawConsumer>([
            ("bind", named(table::<RawBinding>([]))),
            ("compare_history", list(table::<RawHistory>([]))),
            ("dead_letter", table::<RawDeadLetter>([])),
            ("guard", table::<RawGuard>([])),
            ("statement", list(table::<RawStatement>([]))),
        ]);
        let check = table::<RawCheck>(["left", "right"].map(|side| (side, table::<RawSide>([]))));
        table::<Raw>([
            ("store", table::<RawStore>([])),
            ("outbox", list(table::<RawOutbox>([]))),
            ("inbox", table::<RawInbox>([])),
            ("relay", table::<RawRelay>([])),
            ("retry", table::<RawRetry>([])),
            ("destination", named(Self::Typed(destination.into()))),
            ("route", list(table::<RawRoute>([("retry", retry())]))),
            ("consumer", list(consumer)),
            ("transaction", table::<RawTransaction>([])),
            ("filter", table::<RawFilter>([])),
            ("api", table::<RawApi>([])),
            (
                "dashboard",
                table::<RawDashboard>([
                    ("token", list(table::<RawToken>([]))),
                    ("proxy", table::<RawProxy>([])),
                ]),
            ),
            ("database", named(table::<RawDatabase>([]))),
            ("reconcile", table::<RawReconcile>([("check", list(check))])),
            ("setup", table::<RawSetup>([])),
        ])
    }

    fn with(self, further: Self) -> Self {
        let (Self::Table(mut keys), Self::Table(further)) = (self, further) else {
            unreachable!("both are tables")
        };
        keys.extend(further);
        Self::Table(keys)
    }

    /// Returns the shape under `key` or of a list's entries, or `None` if the key is unknown.
    pub fn under(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Value => Some(self),
            Self::Named(entry) | Self::List(entry) => Some(entry),
            Self::Typed(types) => types.iter().find_map(|(_, shape)| shape.under(key)),
            Self::Table(keys) => keys.iter().find(|(known, _)| known == key).map(|(_, shape)| shape),
        }
    }

    /// Returns a table's valid keys, across all of its types.
    pub fn keys(&self) -> BTreeSet<&str> {
        match self {
            Self::Table(keys) => keys.iter().map(|(key, _)| key.as_str()).collect(),
            Self::Typed(types) => types.iter().flat_map(|(_, shape)| shape.keys()).collect(),
            Self::Value | Self::Named(_) | Self::List(_) => BTreeSet::new(),
        }
    }
}

fn list(entry: Shape) -> Shape {
    Shape::List(Box::new(entry))
}

fn named(entry: Shape) -> Shape {
    Shape::Named(Box::new(entry))
}

/// Derives a table's keys from the fields of `T`. `inner` gives the shapes of the nested tables.
fn table<T: Default + Serialize>(inner: impl IntoIterator<Item = (&'static str, Shape)>) -> Shape {
    let mut inner: Vec<(&str, Shape)> = inner.into_iter().collect();
    let fields = defaults::<T>().into_iter().map(|(key, _)| {
        let shape = inner.iter().position(|(name, _)| *name == key).map(|index| inner.swap_remove(index).1);
        (key, shape.unwrap_or(Shape::Value))
    });
    let fields = fields.collect();
    assert!(inner.is_empty(), "every inner table is a field of its struct");
    Shape::Table(fields)
}

/// Returns the fields of a raw struct with their defaults, using null where there is none.
pub fn defaults<T: Default + Serialize>() -> Vec<(String, serde_json::Value)> {
    match serde_json::to_value(T::default()) {
        Ok(serde_json::Value::Object(fields)) => fields.into_iter().collect(),
        other => unreachable!("a struct of plain values serialises to an object, not {other:?}"),
    }
}
