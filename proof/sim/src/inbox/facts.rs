//! The simulated application, which awards points for paid orders: its messages and its declared consumer.

use std::collections::BTreeMap;

use bytes::Bytes;
use consign_core::declared::{
    Binding, BindingSource, Bindings, ComparedBinding, DeclaredComparison, DeclaredConsumer, DeclaredGuard,
    DeclaredRule, ExpectRows, KeyTemplate, Statement, VersionSource,
};
use consign_core::delivery::Message;
use consign_core::value::ValueType;

pub const CONSUMER: &str = "points-award";
/// Adds points to an existing account.
pub const AWARD: &str = "UPDATE points_account SET points = points + ? WHERE user_id = ?";
/// Inserts a ledger entry. The table has no unique key, so a duplicate effect is visible.
pub const ENTER: &str =
    "INSERT INTO points_entry (order_id, user_id, amount, stream, version) VALUES (?, ?, ?, ?, ?)";
/// The largest amount that fits into the `amount` column.
pub const AMOUNT_MAX: i64 = 1_000_000;

/// The content of a message, with what the simulator knows about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The paid order. Each order is one business operation.
    pub order: i64,
    pub user: i64,
    pub amount: i64,
    /// The aggregate that the order belongs to.
    pub stream: i64,
    /// The position in that aggregate, starting at 1.
    pub version: i64,
    /// Whether the message has properties or headers that cannot be decoded.
    pub undecodable: bool,
    pub body: Bytes,
}

/// The version guard that keeps the facts of a stream in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    Unguarded,
    /// Newer versions overwrite older ones.
    ApplyIfNewer,
    /// Each version is applied once, in order.
    Sequential,
}

impl Fact {
    /// Fills in the JSON body, with `padding` extra bytes.
    #[must_use]
    pub fn with_body(mut self, padding: usize) -> Self {
        let Self { order, user, amount, stream, version, .. } = self;
        self.body = Bytes::from(format!(
            r#"{{"order":{order},"user":{user},"amount":{amount},"stream":{stream},"version":{version},"padding":"{:padding$}"}}"#,
            ""
        ));
        self
    }

    /// Returns the fact for an outbox event that has the given version in its aggregate.
    pub fn of_the_outbox(number: usize, aggregate: Option<usize>, version: i64, users: i64) -> Self {
        /// The first stream number for events without an aggregate.
        const ALONE: i64 = 1_000;
        let order = i64::try_from(number).unwrap_or(i64::MAX);
        let stream = aggregate.and_then(|aggregate| i64::try_from(aggregate).ok()).unwrap_or(ALONE + order);
        Self {
            order,
            user: 1 + order % users,
            amount: 1 + order * 37 % 500,
            stream,
            version,
            undecodable: false,
            body: Bytes::new(),
        }
    }

    /// Returns a message with this fact. The message id is the fact's number.
    pub fn message(&self, number: usize) -> Message {
        Message {
            id: Some(number.to_string()),
            message_type: Some("OrderPaid".into()),
            headers: vec![("consign-aggregate-id".into(), self.stream.to_string())],
            body: self.body.clone(),
            delivery_count: 1,
            source: CONSUMER.into(),
            undecodable: self.undecodable.then(|| "header 3 has an unknown type".into()),
            ..Message::default()
        }
    }

    /// Returns true if both facts request the same business change.
    pub fn same_as(&self, other: &Self) -> bool {
        (self.order, self.user, self.amount) == (other.order, other.user, other.amount)
    }
}

/// Builds the declared consumer. With `accounts`, it also updates the account before inserting the entry.
pub fn consumer(rule: Rule, accounts: bool, fingerprint: bool) -> DeclaredConsumer {
    let integer = |name: &str| {
        let source = BindingSource::Pointer(format!("/{name}"));
        (name.to_owned(), Binding { source, value_type: ValueType::Integer, required: true })
    };
    let names = ["order", "user", "amount", "stream", "version"];
    let bindings = Bindings::new(BTreeMap::from(names.map(integer))).expect("the bindings are valid");

    let statement = |sql: &str| {
        Statement::parse(sql, bindings.known_names(), ExpectRows::Exactly(1)).expect("the SQL is valid")
    };
    let award = "UPDATE points_account SET points = points + :amount WHERE user_id = :user";
    let enter = "INSERT INTO points_entry (order_id, user_id, amount, stream, version) \
                 VALUES (:order, :user, :amount, :stream, :version)";
    let mut statements = vec![statement(enter)];
    if accounts {
        statements.insert(0, statement(award));
    }

    let compared =
        |column: &str, binding: &str| ComparedBinding { column: column.into(), binding: binding.into() };
    let comparison = if fingerprint {
        DeclaredComparison::Fingerprint(vec!["user".into(), "amount".into()])
    } else {
        DeclaredComparison::Columns(vec![compared("user_id", "user"), compared("amount", "amount")])
    };

    let template = |text: &str| KeyTemplate::parse(text).expect("the template is valid");
    let key = template("order:{order}:paid");
    let consumer = DeclaredConsumer::new(CONSUMER, key, bindings, comparison, statements)
        .expect("the consumer is valid");

    let version = VersionSource::Binding("version".into());
    let rule = match rule {
        Rule::Unguarded => return consumer,
        Rule::ApplyIfNewer => DeclaredRule::ApplyIfNewer(version),
        Rule::Sequential => DeclaredRule::Sequential { version, first: 1 },
    };
    let guard = DeclaredGuard { aggregate: template("stream:{stream}"), rule };
    consumer.with_guard(guard).expect("the version guard is valid")
}
