//! The entry points of a service whose database and consumers come from a config.
//!
//! Generic code and futures are compiled in each crate that uses them. These functions are not generic, and box
//! their futures, so the consumers are compiled once, here, with full optimisation.

use std::sync::Arc;

use consign_core::declared::DeclaredChange;
use consign_core::delivery::Message;
use consign_core::operation::Operation;
use consign_store::Transaction;

use super::{AnyConsumer, Service, ServiceSpec, Work};
use crate::consumer::Interpret;
use crate::service::StartError;
use crate::shutdown::Shutdown;

/// Starts a service. See [`Service::start`].
pub fn start_service(spec: ServiceSpec, shutdown: Shutdown) -> Work<Result<Service, StartError>> {
    Box::pin(Service::start(spec, shutdown))
}

/// Returns a consumer whose business change is the SQL that a config declares.
pub fn sql_consumer(interpreter: Arc<dyn Interpret<Transaction, Handler = DeclaredChange>>) -> AnyConsumer {
    AnyConsumer::new(Arc::new(SqlConsumer(interpreter)))
}

struct SqlConsumer(Arc<dyn Interpret<Transaction, Handler = DeclaredChange>>);

impl Interpret<Transaction> for SqlConsumer {
    type Handler = DeclaredChange;

    fn name(&self) -> &str {
        self.0.name()
    }

    fn interpret(&self, message: &Message) -> Result<(Operation, DeclaredChange), String> {
        self.0.interpret(message)
    }

    fn keys_by_position(&self, message: &Message) -> bool {
        self.0.keys_by_position(message)
    }
}
