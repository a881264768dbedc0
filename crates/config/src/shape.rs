//! Which keys may stand where: the tree of tables, taken from the raw structs themselves.

use std::collections::BTreeSet;

use serde::Serialize;

use super::raw::{
    Raw, RawAbsent, RawAnswer, RawApi, RawBinding, RawBindingTable, RawCheck, RawConsumer, RawDashboard,
    RawDatabase, RawDeadLetter, RawDestination, RawEmbedded, RawEmbeddedQueue, RawExchange, RawFilter,
    RawFound, RawGroup, RawGuard, RawHistory, RawHttp, RawInbox, RawLookup, RawOutbox, RawProxy, RawQueue,
    RawRabbitMq, RawReconcile, RawRelay, RawRetry, RawRetryPart, RawRocketMq, RawRoute, RawSetup, RawSide,
    RawStatement, RawStore, RawToken, RawTopic, RawTransaction, RawWhen,
};

/// What may stand under a key.
pub enum Shape {
    /// A value, or a table with free keys.
    Value,
    /// A table with known keys.
    Table(Vec<(String, Shape)>),
    /// A table whose `type` says which keys it knows.
    Typed(Vec<(&'static str, Shape)>),
    /// A table of tables under free names.
    Named(Box<Shape>),
    /// An array of tables.
    List(Box<Shape>),
}

impl Shape {
    /// The shape of the whole file.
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

    /// A table that knows the keys of both.
    fn with(self, further: Self) -> Self {
        let (Self::Table(mut keys), Self::Table(further)) = (self, further) else {
            unreachable!("both are tables")
        };
        keys.extend(further);
        Self::Table(keys)
    }

    /// What may stand under `key`, or in a list; `None` when the table knows no such key.
    pub fn under(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Value => Some(self),
            Self::Named(entry) | Self::List(entry) => Some(entry),
            Self::Typed(types) => types.iter().find_map(|(_, shape)| shape.under(key)),
            Self::Table(keys) => keys.iter().find(|(known, _)| known == key).map(|(_, shape)| shape),
        }
    }

    /// The keys a table knows, of whatever type it is.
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

/// The keys of a raw struct are the fields of its default; `inner` says which of them are tables.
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

/// The fields of a raw struct with their defaults; null for a key without one.
pub fn defaults<T: Default + Serialize>() -> Vec<(String, serde_json::Value)> {
    match serde_json::to_value(T::default()) {
        Ok(serde_json::Value::Object(fields)) => fields.into_iter().collect(),
        other => unreachable!("a struct of plain values serialises to an object, not {other:?}"),
    }
}
