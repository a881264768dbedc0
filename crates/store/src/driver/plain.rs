//! Implements [`Statements`](super::Statements) for MySQL and SQLite, whose sqlx drivers both use untyped `?`
//! placeholders. A macro shares the code between the two.

/// Defines `Link`, a borrowed connection that runs statements, and implements `Cells` for the row type.
///
/// The arguments are sqlx's connection type, its row type, the method of its query result that returns the
/// last inserted id, and any further methods for `Cells`. The driver's module must provide `DIALECT` and
/// `value::add`, and the calling module `write`, which runs a statement that returns no rows.
macro_rules! statements {
    ($connection:ty, $row:ty, $inserted_id:ident $(, $cell:item)*) => {
        use futures_util::future::BoxFuture;
        use futures_util::{FutureExt, TryStreamExt};
        use sqlx::{AssertSqlSafe, Row as _};

        use crate::driver::row::{Cells, Row};
        use crate::driver::{Argument, Bound, Done, Statements, Take};

        type Sqlx = <$connection as sqlx::Connection>::Database;

        /// A borrowed connection.
        pub(super) struct Link<'c>(pub(super) &'c mut $connection);

        fn query(bound: Bound<'_>) -> sqlx::query::Query<'static, Sqlx, <Sqlx as sqlx::Database>::Arguments> {
            let mut arguments = Default::default();
            for argument in bound.arguments {
                let Argument::Value(value) = argument else { unreachable!("the dialect has no arrays") };
                super::value::add(&mut arguments, value);
            }
            sqlx::query_with(AssertSqlSafe(bound.sql), arguments).persistent(bound.persistent)
        }

        impl Statements for Link<'_> {
            fn dialect(&self) -> crate::driver::dialect::Dialect {
                super::DIALECT
            }

            fn execute<'a>(&'a mut self, bound: Bound<'a>) -> BoxFuture<'a, sqlx::Result<Done>> {
                async move {
                    let done = write(bound, self.0).await?;
                    Ok(Done { rows: done.rows_affected(), inserted_id: done.$inserted_id().into() })
                }
                .boxed()
            }

            fn fetch<'a>(&'a mut self, bound: Bound<'a>, take: Take<'a>) -> BoxFuture<'a, sqlx::Result<()>> {
                async move {
                    let mut rows = query(bound).fetch(&mut *self.0);
                    while let Some(row) = rows.try_next().await? {
                        take(Row(Box::new(row)))?;
                    }
                    Ok(())
                }
                .boxed()
            }

            fn script<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, sqlx::Result<()>> {
                async move { sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *self.0).await.map(drop) }.boxed()
            }

            fn as_any(&mut self) -> &mut dyn std::any::Any {
                self.0
            }
        }

        // Unchecked, because statements cast to the wanted type, and SQLite's types vary by row.
        impl Cells for $row {
            fn position(&self, name: &str) -> sqlx::Result<usize> {
                crate::driver::row::find_column(self.columns(), name)
            }

            fn len(&self) -> usize {
                self.columns().len()
            }

            fn bytes(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>> {
                self.try_get_unchecked(column)
            }

            fn text(&self, column: usize) -> sqlx::Result<Option<String>> {
                self.try_get_unchecked(column)
            }

            fn integer(&self, column: usize) -> sqlx::Result<Option<i64>> {
                self.try_get_unchecked(column)
            }

            fn float(&self, column: usize) -> sqlx::Result<Option<f64>> {
                self.try_get_unchecked(column)
            }

            $($cell)*
        }
    };
}

pub(super) use statements;
