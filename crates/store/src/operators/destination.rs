//! Translates the route table into an SQL filter that selects the rows of one destination.

use consign_core::route::{RouteTable, Rule};

use crate::table::introspection::TableShape;

/// Selects the events that name a destination, and those that name none but are routed there by their type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestinationFilter {
    /// The name of the destination.
    pub name: String,
    routes: Vec<RoutedTypes>,
}

/// A routing rule in the form that the SQL statements compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoutedTypes {
    /// Number of leading characters of the event type to compare with `text`.
    pub(crate) characters: i64,
    pub(crate) text: String,
    /// Whether the rule routes to the filter's destination.
    pub(crate) here: bool,
}

impl DestinationFilter {
    /// Creates a filter for the events that `routes` sends to the destination `name`.
    pub fn new(name: impl Into<String>, routes: &RouteTable) -> Self {
        let name = name.into();
        let routed = |rule: &Rule| {
            let here = rule.destination.as_str() == name;
            let (characters, text) = match rule.prefix() {
                Some(prefix) => (i64::try_from(prefix.chars().count()).unwrap_or(i64::MAX), prefix),
                None => (WHOLE, rule.event_type.as_str()),
            };
            RoutedTypes { characters, text: text.to_owned(), here }
        };
        let mut types: Vec<RoutedTypes> = routes.rules().iter().map(routed).collect();
        // A final catch-all rule excludes unrouted types and keeps the list from being empty.
        types.push(RoutedTypes { characters: 0, text: String::new(), here: false });
        Self { name, routes: types }
    }

    /// Returns the rules in order. The first match wins, and the list is never empty.
    pub(crate) fn routes(&self) -> &[RoutedTypes] {
        &self.routes
    }
}

/// Returns the template flags for a statement that filters by destination.
pub(crate) fn words(filter: Option<&DestinationFilter>, shape: &TableShape) -> [(&'static str, bool); 2] {
    [
        ("by_destination", filter.is_some()),
        ("by_own_destination", filter.is_some() && shape.has("destination")),
    ]
}

pub(crate) fn rows(filter: Option<&DestinationFilter>) -> usize {
    filter.map_or(1, |filter| filter.routes.len())
}

/// A length above that of any event type, so that the whole type is compared.
const WHOLE: i64 = 1_000_000;
