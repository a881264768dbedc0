//! Consumers that are declared in the config file as a key template, bindings, a comparison and SQL
//! statements.
//!
//! ```text
//! Message ─ bindings ─► fields ─┬─ key template ─► business key ──────────┬─► Operation
//!                               ├─ comparison ───► columns or fingerprint ┘
//!                               └─ statements ───► bound values ──────────► DeclaredChange
//! ```
//!
//! A *binding* names a payload field or a header, and *fields* are the values of the bindings in one message. The
//! *comparison* lists the fields that must be equal in a duplicate. The inbox deduplicates by the [`Operation`],
//! and runs the [`DeclaredChange`] in the marker's transaction if the operation is new.
//!
//! The key and the comparison may not use headers, which can differ between duplicates of one event. As the only
//! exception, the key may use `consign-outbox`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::delivery::Message;
use crate::event::{EventId, InvalidEvent, NewEvent, OUTBOX_HEADER};
use crate::inbox::{EachFailed, Handler, HandlerError, Work};
use crate::operation::{Comparison, EarlierComparison, Operation};
use crate::ports::{EachError, InboxTransaction, StoreError};
use crate::value::{Value, ValueType};

mod binding;
mod comparison;
mod format;
mod former_key;
mod guard;
mod handling;
mod key;
mod tombstone;

pub use binding::{BUILT_IN_NAMES, Binding, BindingSource, Bindings, FieldRefusal, Fields, InvalidBinding};
pub use comparison::{
    ComparedBinding, DeclaredComparison, EarlierDeclared, InvalidComparison, InvalidHistory, check_history,
};
pub use format::MessageFormat;
pub use former_key::FormerKey;
pub use guard::{DeclaredGuard, DeclaredRule, GuardRefusal, InvalidGuard, VersionSource};
pub use handling::{Handling, PUSH_ROUTE_PREFIX, PUSHED_HEADER, push_id};
pub use key::{InvalidKey, KeyRefusal, KeyTemplate};
pub use tombstone::OnTombstone;

pub use crate::spelling::nearest_name;
pub use crate::statement::{
    ExpectRows, InsertShape, InvalidRowCount, InvalidStatement, Role, SetShape, Statement, Syntax,
    UpdateShape,
};

/// The header that carries the aggregate's version.
pub const AGGREGATE_VERSION_HEADER: &str = "consign-aggregate-version";

/// Maximum length of a business key, as in the column `business_key VARCHAR(128)`.
pub const KEY_CHARACTERS_MAX: usize = 128;

/// An inconsistency in a consumer's declaration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConsumer {
    /// The key template does not match the bindings.
    #[error(transparent)]
    Key(#[from] InvalidKey),
    /// The comparison does not match the bindings.
    #[error(transparent)]
    Comparison(#[from] InvalidComparison),
}

/// Why a message is invalid for this consumer. A retry cannot help. The text never includes payload content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Properties or headers could not be decoded.
    #[error("the message could not be decoded: {0}")]
    Undecodable(String),
    /// A value is missing or has the wrong type.
    #[error(transparent)]
    Field(#[from] FieldRefusal),
    /// The business key cannot be built from the values.
    #[error("the business key cannot be formed: {0}")]
    Key(#[from] KeyRefusal),
    /// The message id cannot be an event id.
    #[error("the message id is not a valid event id: {0}")]
    EventId(InvalidEvent),
    /// The version header is not a number.
    #[error("header {AGGREGATE_VERSION_HEADER} is not a 64-bit integer")]
    AggregateVersion,
    /// The guard's aggregate or version cannot be read.
    #[error(transparent)]
    Guard(#[from] GuardRefusal),
}

/// A consumer declared in a config.
#[derive(Clone, Debug)]
pub struct DeclaredConsumer {
    name: Arc<str>,
    key: KeyTemplate,
    /// See [`Self::with_former_keys`].
    former_keys: Vec<String>,
    bindings: Bindings,
    comparison: DeclaredComparison,
    comparison_version: u32,
    /// The comparisons with which older markers were written.
    earlier: Vec<EarlierDeclared>,
    guard: Option<DeclaredGuard>,
    statements: Arc<[Statement]>,
    /// By binding name, the values for which a message is skipped.
    skipped: BTreeMap<String, Vec<String>>,
    handling: Handling,
    /// See [`Self::with_ordered_pushes`].
    orders_pushes: bool,
    compares_content: bool,
    format: MessageFormat,
    on_tombstone: Option<OnTombstone>,
}

/// The business change for one message: the consumer's statements with their bound values.
#[derive(Clone, Debug)]
pub struct DeclaredChange {
    consumer: Arc<str>,
    statements: Arc<[Statement]>,
    /// The parameter values of each statement.
    values: Vec<Vec<Value>>,
    skipped: bool,
    /// The outbox event to append, if the consumer pushes its messages over HTTP.
    pushed: Option<Box<NewEvent>>,
    former_keys: Vec<FormerKey>,
}

impl DeclaredConsumer {
    /// Assembles a consumer from parsed parts, or returns every mismatch with the bindings.
    pub fn new(
        name: impl Into<Arc<str>>,
        key: KeyTemplate,
        bindings: Bindings,
        comparison: DeclaredComparison,
        statements: Vec<Statement>,
    ) -> Result<Self, Vec<InvalidConsumer>> {
        let mut problems = Vec::new();
        problems.extend(key.check(&bindings).err().map(InvalidConsumer::from));
        problems.extend(comparison.check(&bindings).err().map(InvalidConsumer::from));

        if problems.is_empty() {
            Ok(Self {
                name: name.into(),
                key,
                former_keys: Vec::new(),
                bindings,
                comparison,
                comparison_version: 1,
                earlier: Vec::new(),
                guard: None,
                statements: statements.into(),
                skipped: BTreeMap::new(),
                handling: Handling::Statements,
                orders_pushes: false,
                compares_content: false,
                format: MessageFormat::default(),
                on_tombstone: None,
            })
        } else {
            Err(problems)
        }
    }

    /// Sets the comparison's version (from 1) and its earlier versions. Fails as [`check_history`] does.
    pub fn with_history(
        self,
        version: u32,
        earlier: Vec<EarlierDeclared>,
    ) -> Result<Self, (usize, InvalidHistory)> {
        check_history(version, &earlier, &self.bindings)?;
        Ok(Self { comparison_version: version, earlier, ..self })
    }

    /// Adds a guard, after checking it against the bindings.
    pub fn with_guard(self, guard: DeclaredGuard) -> Result<Self, InvalidGuard> {
        guard.check(&self.bindings)?;
        Ok(Self { guard: Some(guard), ..self })
    }

    /// Skips messages in which one of the given bindings has one of the listed values. A skipped message
    /// still gets a marker, and needs only the fields of the key and of a sequential guard.
    #[must_use]
    pub fn skipping(self, skipped: BTreeMap<String, Vec<String>>) -> Self {
        Self { skipped, ..self }
    }

    /// Sets what happens to new messages.
    #[must_use]
    pub fn with_handling(self, handling: Handling) -> Self {
        Self { handling, ..self }
    }

    /// Sets whether pushes are ordered by the key of their Kafka record, if the message names no aggregate.
    #[must_use]
    pub fn with_ordered_pushes(self, orders_pushes: bool) -> Self {
        Self { orders_pushes, ..self }
    }

    /// Returns whether the consumer has asked for ordered pushes, and this push has no aggregate to be ordered by.
    pub fn lacks_aggregate(&self, change: &DeclaredChange) -> bool {
        self.orders_pushes && change.pushed().is_some_and(|event| event.aggregate.id.is_none())
    }

    /// Compares each message's type and whole payload, in place of the current comparison, which should be empty.
    #[must_use]
    pub fn comparing_content(self) -> Self {
        Self { compares_content: true, ..self }
    }

    /// Returns whether [`Self::comparing_content`] was called.
    pub const fn compares_content(&self) -> bool {
        self.compares_content
    }

    /// Sets how the producer writes its messages.
    #[must_use]
    pub fn with_format(self, format: MessageFormat) -> Self {
        Self { format, ..self }
    }

    /// Handles tombstones, which are records with a null payload, separately from other messages.
    #[must_use]
    pub fn with_tombstones(self, on_tombstone: OnTombstone) -> Self {
        Self { on_tombstone: Some(on_tombstone), ..self }
    }

    /// Returns how the producer writes its messages.
    pub fn format(&self) -> &MessageFormat {
        &self.format
    }

    /// Returns what happens to new messages.
    pub fn handling(&self) -> &Handling {
        &self.handling
    }

    /// Returns the consumer's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the business key template.
    pub fn key(&self) -> &KeyTemplate {
        &self.key
    }

    /// Returns the bindings.
    pub fn bindings(&self) -> &Bindings {
        &self.bindings
    }

    /// Returns the current comparison.
    pub fn comparison(&self) -> &DeclaredComparison {
        &self.comparison
    }

    /// Returns the version of the current comparison.
    pub fn comparison_version(&self) -> u32 {
        self.comparison_version
    }

    /// Returns the earlier versions of the comparison.
    pub fn earlier(&self) -> &[EarlierDeclared] {
        &self.earlier
    }

    /// Returns the name and type of every marker column that any version of the comparison uses.
    pub fn compared_columns(&self) -> Vec<(&str, ValueType)> {
        let mut columns: Vec<(&str, ValueType)> = Vec::new();
        for compared in self.comparisons().flat_map(DeclaredComparison::columns) {
            if columns.iter().all(|(known, _)| *known != compared.column) {
                // Built-in names have no binding and hold text.
                let binding = self.bindings.get(&compared.binding);
                let value_type = binding.map_or(ValueType::String, |binding| binding.value_type);
                columns.push((&compared.column, value_type));
            }
        }
        columns
    }

    /// Returns true if any version of the comparison uses a fingerprint.
    pub fn uses_fingerprint(&self) -> bool {
        self.comparisons().any(|comparison| matches!(comparison, DeclaredComparison::Fingerprint(_)))
    }

    fn comparisons(&self) -> impl Iterator<Item = &DeclaredComparison> {
        std::iter::once(&self.comparison).chain(self.earlier.iter().map(|earlier| &earlier.comparison))
    }

    /// Returns the guard, which keeps an old version from overwriting a newer one.
    pub fn guard(&self) -> Option<&DeclaredGuard> {
        self.guard.as_ref()
    }

    /// Returns the SQL statements.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// Returns the statements for messages and then those for tombstones, each with its bindings.
    pub fn all_statements(&self) -> impl Iterator<Item = (&Statement, &Bindings)> {
        let for_tombstones = self
            .on_tombstone
            .iter()
            .flat_map(|it| it.statements.iter().map(|statement| (statement, &it.bindings)));
        self.statements.iter().map(|statement| (statement, &self.bindings)).chain(for_tombstones)
    }

    /// Returns whether the message is a tombstone, and the consumer handles those separately.
    pub fn handles_as_tombstone(&self, message: &Message) -> bool {
        self.on_tombstone.is_some() && message.is_tombstone()
    }

    /// Returns whether this message's business key contains its position in a topic, for lack of an id.
    pub fn keys_by_position(&self, message: &Message) -> bool {
        self.key.uses("event_id")
            && message.has_position_id()
            && self.format.id_header.as_ref().is_none_or(|name| message.last_header(name).is_none())
            && !self.handles_as_tombstone(message)
    }

    /// Returns the message with the id, type and payload that its [`MessageFormat`] gives.
    pub fn decode<'m>(&self, message: &'m Message) -> Result<Cow<'m, Message>, Refusal> {
        if let Some(problem) = &message.undecodable {
            return Err(Refusal::Undecodable(problem.clone()));
        }
        if self.format == MessageFormat::default() {
            return Ok(Cow::Borrowed(message));
        }
        let mut decoded = message.clone();
        self.format.identify(&mut decoded);
        if self.format.unwrap_json {
            decoded.body = format::unwrap(&message.body).map_err(Refusal::Undecodable)?;
        }
        Ok(Cow::Owned(decoded))
    }

    /// Parses a message into its operation and the business change that applies it.
    pub fn operation(&self, received: &Message) -> Result<(Operation, DeclaredChange), Refusal> {
        let message = &*self.decode(received)?;
        if let Some(on_tombstone) = self.on_tombstone.as_ref().filter(|_| message.is_tombstone()) {
            return self.tombstone_operation(on_tombstone, message);
        }
        self.check_readable(message).map_err(Refusal::Undecodable)?;

        let skipped = self.skips(message)?;
        // A skipped message must advance a sequential guard, because the next version waits for it. It must
        // not advance another guard, which would make an older message look stale.
        let guard = self.guard.as_ref().filter(|guard| !skipped || guard.is_sequential());
        let needed = |name: &str| self.key.uses(name) || guard.is_some_and(|guard| guard.uses(name));
        let fields = self.bindings.read_some(message, |name| !skipped || needed(name))?;
        let header_version = binding::header(message, AGGREGATE_VERSION_HEADER)
            .map(|text| text.parse().map_err(|_| Refusal::AggregateVersion))
            .transpose()?;

        let compared = |comparison: &DeclaredComparison| {
            if skipped { Comparison::Columns(Vec::new()) } else { comparison.of(&fields) }
        };
        let earlier = self.earlier.iter().map(|earlier| EarlierComparison {
            version: earlier.version,
            comparison: compared(&earlier.comparison),
        });
        let operation = Operation {
            consumer: self.name.to_string(),
            key: self.key.render(&fields, KEY_CHARACTERS_MAX)?,
            event_id: event_id(message)?,
            comparison: if self.compares_content {
                Comparison::content_of(message)
            } else {
                compared(&self.comparison)
            },
            comparison_version: self.comparison_version,
            earlier: earlier.collect(),
            aggregate_version: header_version,
            guard: guard.map(|guard| guard.of(&fields, header_version)).transpose()?,
            outbox: message
                .last_header(OUTBOX_HEADER)
                .filter(|_| self.shares_keys_between_outboxes())
                .map(Into::into),
        };

        let statements = if skipped { Arc::default() } else { Arc::clone(&self.statements) };
        let values = statements.iter().map(|statement| statement.values(&fields)).collect();
        let pushed = match &self.handling {
            Handling::Push(to) => {
                (!skipped).then(|| Box::new(handling::pushed(to, &operation, message, self.orders_pushes)))
            }
            Handling::Statements | Handling::External => None,
        };

        let consumer = Arc::clone(&self.name);
        let former_keys = self.former_keys_of(received, message);
        Ok((operation, DeclaredChange { consumer, statements, values, skipped, pushed, former_keys }))
    }

    /// Returns whether different events of two outboxes can get the same key.
    fn shares_keys_between_outboxes(&self) -> bool {
        // The outbox's name is the only header that a key may have.
        let is_header =
            |name| self.bindings.get(name).is_some_and(|it| matches!(it.source, BindingSource::Header(_)));
        !self.key.names().any(is_header)
    }

    /// Rejects a tombstone, or JSON inside a wrapper such as Kafka Connect's envelope. The bindings would find
    /// nothing in either, and optional ones would silently become NULL.
    fn check_readable(&self, message: &Message) -> Result<(), String> {
        let pointers = || self.bindings.pointers();
        if message.is_tombstone() && pointers().next().is_some() {
            return Err("the payload is null, as in a tombstone: add [consumer.tombstone] to skip or apply such messages".into());
        }
        // A binding of the whole payload or of an envelope's fields shows that a wrapper is expected.
        let reads_wrapper =
            |pointer: &str| matches!(pointer.split('/').nth(1), None | Some("payload" | "schema"));
        if self.format.unwrap_json || pointers().next().is_none() || pointers().any(reads_wrapper) {
            return Ok(());
        }
        format::Wrapper::remove(&message.body)
            .map_or(Ok(()), |(wrapper, content)| Err(wrapper.advice(&content)))
    }

    /// Parses a tombstone, a record with a null payload. It has no fields to compare and no guard.
    fn tombstone_operation(
        &self,
        on_tombstone: &OnTombstone,
        message: &Message,
    ) -> Result<(Operation, DeclaredChange), Refusal> {
        let nothing = || Comparison::Columns(Vec::new());
        let earlier =
            self.earlier.iter().map(|it| EarlierComparison { version: it.version, comparison: nothing() });
        let operation = Operation {
            consumer: self.name.to_string(),
            key: tombstone::business_key(message)?,
            event_id: event_id(message)?,
            comparison: nothing(),
            comparison_version: self.comparison_version,
            earlier: earlier.collect(),
            aggregate_version: None,
            guard: None,
            outbox: None,
        };

        let fields = on_tombstone.fields(message)?;
        let statements = Arc::clone(&on_tombstone.statements);
        let change = DeclaredChange {
            consumer: Arc::clone(&self.name),
            values: statements.iter().map(|statement| statement.values(&fields)).collect(),
            skipped: statements.is_empty(),
            statements,
            pushed: None,
            former_keys: Vec::new(),
        };
        Ok((operation, change))
    }

    fn skips(&self, message: &Message) -> Result<bool, Refusal> {
        if self.skipped.is_empty() {
            return Ok(false);
        }
        let fields = self.bindings.read_some(message, |name| self.skipped.contains_key(name))?;
        let skips = |(name, texts): (&String, &Vec<String>)| {
            fields.get(name).is_some_and(|value| texts.contains(&value.text()))
        };
        Ok(self.skipped.iter().any(skips))
    }
}

impl<Tx: InboxTransaction> Handler<Tx> for DeclaredChange {
    fn former_keys(&self) -> &[FormerKey] {
        &self.former_keys
    }

    async fn apply(&self, tx: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        for (index, (statement, values)) in self.steps().enumerate() {
            let rows = tx.execute(statement.sql(), values).await;
            let rows = rows.map_err(|error| self.explain(index, error))?;
            self.check_row_count(index, rows)?;
        }
        if let Some(event) = self.pushed() {
            tx.push(event.clone()).await?;
        }
        Ok(())
    }

    /// If all operations run the same single statement, the store may execute it once for the whole batch.
    async fn apply_each<'a>(tx: &'a mut Tx, work: &'a [Work<'a, Self>]) -> Result<(), EachFailed> {
        // If two or more operations do nothing but push, append all their events at once.
        let only_push = |work: &Work<'_, Self>| {
            work.handler.pushed().filter(|_| work.handler.statements.is_empty()).cloned()
        };
        if let Some(events @ [_, _, ..]) = work.iter().map(only_push).collect::<Option<Vec<_>>>().as_deref() {
            let pushed = tx.push_all(events).await;
            return pushed.map_err(|error| EachFailed { at: None, error: error.into() });
        }

        // Otherwise apply the operations one by one, unless they share a single statement.
        let statements = work.first().map(|work| Arc::clone(&work.handler.statements)).unwrap_or_default();
        let shared = work
            .iter()
            .all(|work| Arc::ptr_eq(&work.handler.statements, &statements) && work.handler.pushed.is_none());
        let (true, [statement]) = (shared, &*statements) else {
            for (at, work) in work.iter().enumerate() {
                let applied = work.handler.apply(tx, work.operation, work.message).await;
                applied.map_err(|error| EachFailed { at: Some(at), error })?;
            }
            return Ok(());
        };

        let values: Vec<&[Value]> = work.iter().map(|work| work.handler.values[0].as_slice()).collect();
        let rows = tx.execute_each(statement, &values).await;
        let rows = rows.map_err(|EachError { at, error }| {
            let error = match at {
                Some(at) => work[at].handler.explain(0, error),
                None => error,
            };
            EachFailed { at, error: error.into() }
        })?;

        for (at, (work, rows)) in work.iter().zip(rows).enumerate() {
            work.handler.check_row_count(0, rows).map_err(|error| EachFailed { at: Some(at), error })?;
        }
        Ok(())
    }
}

impl DeclaredChange {
    /// Returns true if the consumer skips this message: it writes a marker and runs no statement.
    pub const fn is_skipped(&self) -> bool {
        self.skipped
    }

    /// Returns the event that pushes this message to an HTTP destination.
    pub fn pushed(&self) -> Option<&NewEvent> {
        self.pushed.as_deref()
    }

    /// Returns the statements in order, each with this message's values.
    pub fn steps(&self) -> impl Iterator<Item = (&Statement, &[Value])> {
        self.statements.iter().zip(self.values.iter().map(Vec::as_slice))
    }

    /// Extends a NOT NULL error with the message id or type that the message lacks. Other producers often
    /// omit both, and the database's error names only its own column.
    #[must_use]
    pub fn explain(&self, index: usize, error: StoreError) -> StoreError {
        let StoreError::Data(reason) = error else { return error };
        let bound = self.statements[index].parameters().iter().zip(&self.values[index]);
        let lacking =
            bound.filter(|(name, value)| **value == Value::Null && BUILT_IN_NAMES.contains(&name.as_str()));
        let lacking: Vec<&str> = lacking.map(|(name, _)| property_of_built_in(name)).collect();
        if lacking.is_empty() || !reason.to_ascii_lowercase().contains("null") {
            return StoreError::Data(reason);
        }
        StoreError::Data(format!("{reason}: the message has no {}", lacking.join(" and no ")))
    }

    /// Fails unless the statement at `index` changed the expected number of rows.
    fn check_row_count(&self, index: usize, rows: u64) -> Result<(), HandlerError> {
        let rows = self.statements[index].matched(rows);
        let expected = self.statements[index].expect_rows;
        if expected.accepts(rows) {
            return Ok(());
        }
        Err(HandlerError::Refused(format!(
            "statement {} of {} changed {rows} {}, expected {expected}",
            index + 1,
            self.consumer,
            if rows == 1 { "row" } else { "rows" },
        )))
    }
}

fn event_id(message: &Message) -> Result<Option<EventId>, Refusal> {
    message.id.as_deref().filter(|id| !id.is_empty()).map(EventId::new).transpose().map_err(Refusal::EventId)
}

/// Returns the message property that a built-in name reads.
fn property_of_built_in(name: &str) -> &'static str {
    if name == "event_id" { "message id" } else { "message type" }
}

#[cfg(test)]
mod tests;
