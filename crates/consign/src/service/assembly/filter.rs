//! A duplicate filter of any type, so that the filter adds no type parameter to a service.

use std::sync::Arc;

use consign_core::filter::{DuplicateFilter, Hint, NoFilter};
use consign_core::operation::Operation;
use futures_util::future::BoxFuture;

/// The filter that all consumers of a service share. The default knows no key.
#[derive(Clone)]
pub struct SharedFilter(Arc<dyn BoxedFilter>);

impl SharedFilter {
    pub fn new<F: DuplicateFilter + 'static>(filter: Arc<F>) -> Self {
        Self(filter)
    }
}

impl Default for SharedFilter {
    fn default() -> Self {
        Self::new(Arc::new(NoFilter))
    }
}

impl DuplicateFilter for SharedFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        self.0.boxed_hints(operations).await
    }

    async fn remember(&self, operations: &[&Operation]) {
        self.0.boxed_remember(operations).await;
    }
}

/// [`DuplicateFilter`] returns `impl Future`, so it cannot be a trait object itself.
trait BoxedFilter: Send + Sync {
    fn boxed_hints<'a>(&'a self, operations: &'a [&'a Operation]) -> BoxFuture<'a, Vec<Hint>>;

    fn boxed_remember<'a>(&'a self, operations: &'a [&'a Operation]) -> BoxFuture<'a, ()>;
}

impl<F: DuplicateFilter> BoxedFilter for F {
    fn boxed_hints<'a>(&'a self, operations: &'a [&'a Operation]) -> BoxFuture<'a, Vec<Hint>> {
        Box::pin(self.hints(operations))
    }

    fn boxed_remember<'a>(&'a self, operations: &'a [&'a Operation]) -> BoxFuture<'a, ()> {
        Box::pin(self.remember(operations))
    }
}
