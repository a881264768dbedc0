//! Runs a consumer's SQL statement for a batch of messages. Each message is one *operation*, with its own parameter
//! values. If the result is provably the same, the operations are merged into one statement:
//!
//! ```text
//! INSERT INTO t (…) VALUES (…), (…), (…)
//! UPDATE JSON_TABLE(?, '$[*]' COLUMNS (…)) AS consign_each STRAIGHT_JOIN t
//!     SET … WHERE key = consign_each.consign_p1 …
//! ```
//!
//! A round trip costs ten times as much as changing a row. Statements that cannot be proved safe run one by
//! one.
//!
//! [`execute_batch`] is the entry point. It gets the consumer's transaction ([`TransactionState`]) and the
//! statement, which the core has already parsed into a [`SetShape`] if it is a simple INSERT or UPDATE.

use std::sync::Arc;

use consign_core::declared::{ExpectRows, InsertShape, SetShape, Statement, UpdateShape};
use consign_core::ports::{EachError, StoreError};
use consign_core::value::Value;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::mysql::each::insert::InsertPlan;
use crate::driver::mysql::each::update::UpdatePlan;
use crate::driver::mysql::introspection::{engine, has_triggers};
use crate::driver::session::{Query, Session};
use crate::driver::transaction::TransactionState;
use crate::driver::unit::UnitError;
use crate::table::introspection::{ColumnKind, Index, TableShape};
use crate::table::mapping::{Identifier, Names};

mod insert;
mod update;

/// How a statement is run for a batch. It is decided once, from the statement and its table, and cached.
#[derive(Debug)]
enum BatchPlan {
    Insert(InsertPlan),
    Update(UpdatePlan),
    OneByOne,
}

/// A merged statement for some operations of a batch.
struct MergedStatement {
    /// The indexes of those operations in the batch.
    operations: Vec<usize>,
    statement: Query,
}

/// The table that a statement changes.
struct TargetTable {
    shape: TableShape,
    /// The columns of each unique index, in lower case.
    unique: Vec<Vec<String>>,
}

impl BatchPlan {
    fn new(shape: &SetShape, target: &TargetTable) -> Self {
        match shape {
            SetShape::Insert(insert) => Self::Insert(InsertPlan::new(insert)),
            SetShape::Update(update) => UpdatePlan::new(update, target).map_or(Self::OneByOne, Self::Update),
        }
    }

    /// Returns the merged statements in order; `None` if these values must run one by one.
    fn merge(&self, values: &[&[Value]]) -> Option<Vec<MergedStatement>> {
        match self {
            Self::Insert(insert) => Some(insert.merge(values)),
            Self::Update(update) => update.merge(values),
            Self::OneByOne => None,
        }
    }
}

impl TargetTable {
    /// Returns `None` unless the table is InnoDB without triggers, where batching cannot change the result.
    async fn read(session: &mut Session<'_>, table: &Identifier) -> Result<Option<Self>, UnitError> {
        let connection = session.sqlx::<sqlx::MySqlConnection>();
        let engine = engine(connection, table).await?;
        if !engine.is_some_and(|engine| engine.eq_ignore_ascii_case("innodb"))
            || has_triggers(connection, table).await?
        {
            return Ok(None);
        }
        // No column is mapped, so the shape lists all of them in `others`.
        let names = Names::from([("target", table.clone())]);
        let shape = catalog::shape(session, "target", &names).await?;
        let indexes = session.indexes(table).await?;
        let unique = indexes.iter().filter(|index| index.unique).map(Index::columns).collect();
        Ok(shape.map(|shape| Self { shape, unique }))
    }

    fn kind(&self, column: &str) -> Option<ColumnKind> {
        self.shape.others.get(&column.to_ascii_lowercase()).map(|column| column.kind)
    }

    /// Returns whether this column alone is unique.
    fn is_key(&self, column: &str) -> bool {
        self.unique.iter().any(|columns| matches!(&columns[..], [only] if only.eq_ignore_ascii_case(column)))
    }

    /// Returns whether this column is part of any unique index.
    fn is_in_key(&self, column: &str) -> bool {
        self.unique.iter().flatten().any(|known| known.eq_ignore_ascii_case(column))
    }
}

/// Runs the statement for each list of values, merged where that is safe. Returns the row count of each.
pub(super) async fn execute_batch(
    open: &mut TransactionState,
    statement: &Statement,
    values: &[&[Value]],
) -> Result<Vec<u64>, EachError> {
    let mut rows = vec![0; values.len()];
    let plan = match values.len() {
        0 | 1 => None,
        _ => batch_plan(open, statement).await.map_err(|error| EachError { at: None, error })?,
    };
    let Some(statements) = plan.and_then(|plan| plan.merge(values)) else {
        open.one_by_one(statement, values, 0..values.len(), &mut rows).await?;
        return Ok(rows);
    };

    for MergedStatement { operations, statement: merged } in statements {
        if operations.len() == 1 {
            open.one_by_one(statement, values, operations, &mut rows).await?;
            continue;
        }

        match open.run(merged).await {
            // Each operation matches at most one row, so this total means exactly one each.
            Ok(total) if total == operations.len() as u64 => operations.iter().for_each(|&at| rows[at] = 1),
            Ok(total) => {
                let error = open.fail(StoreError::Mismatch(format!(
                    "a batch of {} operations matched {total} rows instead of one each",
                    operations.len()
                )));
                return Err(EachError { at: None, error });
            }
            // If the server undid only this statement, run the operations one by one to find the one that fails.
            Err(error) if can_continue_after(open, &error, statement) => {
                if open.check_open().await.is_err() {
                    let error = open.classify(&error);
                    return Err(EachError { at: None, error: open.fail(error) });
                }
                open.one_by_one(statement, values, operations, &mut rows).await?;
            }
            Err(error) => return Err(EachError { at: None, error: open.classify(&error) }),
        }
    }
    Ok(rows)
}

/// Returns whether the error affects only this statement. A schema error disables its batching.
fn can_continue_after(open: &TransactionState, error: &UnitError, statement: &Statement) -> bool {
    match error.meaning() {
        StoreError::Data(_) => true,
        StoreError::Schema(reason) => {
            tracing::debug!(
                %reason,
                "the server rejected a batched statement; running its operations one by one"
            );
            let _ = open.plans().keep(statement.sql(), BatchPlan::OneByOne);
            true
        }
        StoreError::Unavailable(_)
        | StoreError::Contended(_)
        | StoreError::CommitUnknown(_)
        | StoreError::Mismatch(_) => false,
    }
}

/// Returns the statement's batching plan, introspecting its table on first use.
async fn batch_plan(
    open: &mut TransactionState,
    statement: &Statement,
) -> Result<Option<Arc<BatchPlan>>, StoreError> {
    let Some(shape) = statement.shape().filter(|shape| can_verify_rows(shape, statement.expect_rows)) else {
        return Ok(None);
    };
    if let Some(known) = open.plans().known(statement.sql()) {
        return Ok(Some(known));
    }
    let (SetShape::Insert(InsertShape { table, .. }) | SetShape::Update(UpdateShape { table, .. })) = shape;
    let target = match Identifier::table(table) {
        Ok(table) => {
            let reading =
                open.step(move |session| async move { TargetTable::read(session, &table).await }.boxed());
            reading.await.map_err(|error| open.classify(&error))?
        }
        Err(_) => None,
    };
    let plan = target.map_or(BatchPlan::OneByOne, |target| BatchPlan::new(shape, &target));
    Ok(Some(open.plans().keep(statement.sql(), plan)))
}

/// Returns whether `expected` can be verified from a batch's total. If an UPDATE may match no row, the total
/// does not show which operations matched.
fn can_verify_rows(shape: &SetShape, expected: ExpectRows) -> bool {
    match shape {
        SetShape::Insert(_) => expected.accepts(1),
        SetShape::Update(_) => expected.accepts(1) && !expected.accepts(0),
    }
}
