//! Checks a consumer's configuration against the database without consuming any message.
//!
//! A consumer in the config applies messages with SQL statements, whose parameters are *bindings*: named values
//! from the message. This file has the database prepare each statement, and then passes it to the driver's own
//! checks.

use consign_core::declared::{Bindings, DeclaredConsumer, Statement};
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::value::ValueType;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::checks::CheckedStatement;
use crate::driver::database::Backend;
use crate::inbox::demand::MarkerDemand;
use crate::inbox::{Inbox, record};
use crate::table::mapping::MarkerMapping;

impl CheckedStatement {
    fn new(subject: String, statement: &Statement, bindings: &Bindings, makes_settings: bool) -> Self {
        // Built-in names have no binding and hold text.
        let type_of = |name| bindings.get(name).map_or(ValueType::String, |binding| binding.value_type);
        Self {
            subject,
            sql: statement.sql().to_owned(),
            parameters: statement.parameters().iter().map(|name| (name.clone(), type_of(name))).collect(),
            accepts_no_row: statement.expect_rows.accepts(0),
            makes_settings,
            miscounted_rows: statement.is_miscounted().then_some(statement.expect_rows),
        }
    }
}

impl<D: Backend> Inbox<D> {
    /// Checks each statement of a consumer with this account, without running it. Returns the findings of each, in
    /// the order of [`DeclaredConsumer::all_statements`].
    pub async fn statement_findings(
        &self,
        consumer: &DeclaredConsumer,
    ) -> Result<Vec<Vec<Finding>>, StoreError> {
        let makes_settings = consumer
            .all_statements()
            .any(|(statement, _)| statement.sql().to_ascii_lowercase().contains("set_config"));
        let mut findings = Vec::new();
        for (index, (statement, bindings)) in consumer.all_statements().enumerate() {
            let subject = format!("{} statement {}", consumer.name(), index + 1);
            let checked = CheckedStatement::new(subject, statement, bindings, makes_settings);
            findings.push(self.check_statement(checked).await?);
        }
        Ok(findings)
    }

    /// Like [`Self::statement_findings`], in one list.
    pub async fn all_statement_findings(
        &self,
        consumer: &DeclaredConsumer,
    ) -> Result<Vec<Finding>, StoreError> {
        Ok(self.statement_findings(consumer).await?.concat())
    }

    async fn check_statement(&self, statement: CheckedStatement) -> Result<Vec<Finding>, StoreError> {
        let wanted = statement.parameters.len();
        let finding = match self.prepare(&statement.sql).await {
            Ok(found) if found == wanted => {
                return self
                    .store()
                    .read(|session| async move { session.statement(&statement).await }.boxed())
                    .await;
            }
            Ok(found) => Finding::error(
                "statement-parameters",
                statement.subject,
                format!("the parameter count differs: the server finds {found}, but consign binds {wanted}"),
                "write every value as :name outside of quotes and comments",
            ),
            Err(StoreError::Schema(reason) | StoreError::Data(reason)) => Finding::error(
                "statement-refused",
                statement.subject,
                reason,
                "correct the statement's sql, or create the tables and columns that it uses",
            ),
            Err(error) => return Err(error),
        };
        Ok(vec![finding])
    }

    /// Reports the requirements of a consumer that the marker table does not meet.
    pub async fn consumer_findings(&self, demand: &MarkerDemand) -> Result<Vec<Finding>, StoreError> {
        let mapping = self.mapping().clone();
        let demand = demand.clone();
        let reading = self.store().read(move |session| {
            async move {
                let shape = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
                Ok(demand.findings(mapping.table(), shape.as_ref(), session.dialect()))
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the size in bytes of the largest message that fits one statement; `None` if there is no limit.
    /// A larger message cannot be parked, and its dead letter is stored in parts.
    pub async fn largest_message(&self) -> Result<Option<u64>, StoreError> {
        self.store().read(|session| record::largest_message(session).boxed()).await
    }

    /// Prepares a statement without running it, and returns the number of its placeholders.
    pub async fn prepare(&self, sql: &str) -> Result<usize, StoreError> {
        let sql = sql.to_owned();
        self.store().read(move |session| async move { session.placeholders(&sql).await }.boxed()).await
    }
}
