//! Renders a route table as the macro `@receiver(row)`, with which ordered statements tell the destinations apart.

use consign_core::route::{DestinationName, RouteTable};

use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::table::mapping::Names;

/// The expression for the [number](consign_core::route::ReceiverId::number) of a row's receiver, as a template. It is `None`
/// if all destinations share one order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receivers(Option<String>);

impl Receivers {
    pub fn of(routes: &RouteTable) -> Self {
        if !routes.has_separate_orders() {
            return Self::default();
        }

        // Names and types are the user's text, so they appear only in hexadecimal.
        let case = |value: &str, text: &str, to: &DestinationName| {
            format!("WHEN {value} = @bytes_of({}) THEN {}", hex::encode(text), routes.receiver(to).number())
        };
        let destination = "@exact_bytes(@text({row}.\"destination\"))";
        let event_type = "@exact_bytes(@text({row}.\"event_type\"))";

        let mut lines = vec!["CASE WHEN FALSE THEN 0".to_owned()];
        for name in routes.destinations() {
            lines.push(format!("-- ? destination: {}", case(destination, name.as_str(), name)));
        }
        lines.push(format!("-- ? destination: WHEN LENGTH({destination}) > 0 THEN 0"));
        lines.extend(routes.rules().iter().map(|rule| match rule.prefix() {
            Some("") => format!("WHEN TRUE THEN {}", routes.receiver(&rule.destination).number()),
            Some(prefix) => {
                case(&format!("@left({event_type}, {})", prefix.len()), prefix, &rule.destination)
            }
            None => case(event_type, &rule.event_type, &rule.destination),
        }));
        lines.push("ELSE 0 END".to_owned());
        Self(Some(lines.join("\n")))
    }

    pub(in crate::outbox) fn define_in(&self, names: &mut Names) {
        if let Some(template) = &self.0 {
            names.define(Flag::RECEIVER.name(), template.clone());
        }
    }
}

impl<D> Outbox<D> {
    /// Sets which events of an aggregate wait for each other in ordered mode.
    pub fn set_receivers(&self, receivers: Receivers) {
        let mut known = self.shared.receivers.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if *known != receivers {
            *known = receivers;
            self.shared.prepared.clear();
        }
    }
}
