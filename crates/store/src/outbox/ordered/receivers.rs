//! Renders a route table as the macro `@receiver(row)`, with which ordered statements tell the destinations apart.

use consign_core::ports::StoreError;
use consign_core::route::{ReceiverId, RouteTable};

use crate::driver::database::Backend;
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::File;
use crate::table::mapping::Names;

const DESTINATION: &str = "@exact_bytes(@text({row}.\"destination\"))";
const EVENT_TYPE: &str = "@exact_bytes(@text({row}.\"event_type\"))";

/// The parts of the expression for the [number](ReceiverId::number) of a row's receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receivers {
    /// The branches for the destinations, as a template. There are none if all destinations share one order.
    branches: Vec<String>,
    set_aside_types: Vec<String>,
}

/// Names and types are the user's text, so they appear only in hexadecimal.
fn branch(value: &str, text: &str, receiver: ReceiverId) -> String {
    format!("WHEN {value} = @bytes_of({}) THEN {}", hex::encode(text), receiver.number())
}

impl Receivers {
    pub fn of(routes: &RouteTable) -> Self {
        if !routes.has_separate_orders() {
            return Self::default();
        }

        let mut branches = Vec::new();
        for name in routes.destinations() {
            branches.push(format!(
                "-- ? destination: {}",
                branch(DESTINATION, name.as_str(), routes.receiver(name))
            ));
        }
        branches.push(format!("-- ? destination: WHEN LENGTH({DESTINATION}) > 0 THEN 0"));
        branches.extend(routes.rules().iter().map(|rule| {
            let receiver = routes.receiver(&rule.destination);
            match rule.prefix() {
                Some("") => format!("WHEN TRUE THEN {}", receiver.number()),
                Some(prefix) => branch(&format!("@left({EVENT_TYPE}, {})", prefix.len()), prefix, receiver),
                None => branch(EVENT_TYPE, &rule.event_type, receiver),
            }
        }));
        Self { branches, set_aside_types: routes.set_aside_types().to_vec() }
    }

    pub(in crate::outbox) fn define_in(&self, names: &mut Names) {
        if self.branches.is_empty() {
            return;
        }
        let set_aside = self
            .set_aside_types
            .iter()
            .enumerate()
            .map(|(index, event_type)| branch(EVENT_TYPE, event_type, ReceiverId::of_set_aside(index)));
        let branches: Vec<String> = set_aside.chain(self.branches.iter().cloned()).collect();
        let template = format!("CASE WHEN FALSE THEN 0\n{}\nELSE 0 END", branches.join("\n"));
        names.define(Flag::RECEIVER.name(), template);
    }
}

impl<D> Outbox<D> {
    fn receivers(&self) -> std::sync::MutexGuard<'_, Receivers> {
        self.shared.receivers.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Sets which events of an aggregate wait for each other in ordered mode.
    pub fn set_receivers(&self, receivers: Receivers) {
        let mut known = self.receivers();
        if *known != receivers {
            *known = receivers;
            self.shared.prepared.clear();
        }
    }
}

impl<D: Backend> Outbox<D> {
    /// Returns the event types that the relays have set aside, because nothing subscribes to them.
    pub async fn set_aside_types(&self) -> Result<Vec<String>, StoreError> {
        if self.receivers().branches.is_empty() {
            return Ok(Vec::new());
        }
        match self.read_systemic_failures().await {
            Ok(entries) => Ok(consign_core::relay::set_aside_types(&entries)),
            Err(error) if is_missing(&error) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Renders an operator's query about the order, with the receivers that the relays tell apart now.
    pub(super) async fn order_query(
        &self,
        file: File,
        prepared: &Prepared,
        flags: &[(Flag, bool)],
    ) -> Result<Query, StoreError> {
        let set_aside_types = self.set_aside_types().await?;
        let mut names = prepared.names.clone();
        Receivers { set_aside_types, ..self.receivers().clone() }.define_in(&mut names);
        Ok(query(&Sql::with_flags(self.dialect(), file, &names, &prepared.shape, flags.iter().copied())))
    }
}
