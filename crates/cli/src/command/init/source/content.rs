//! Finds the columns of a source table that make up a message.
//!
//! A *standard column* is a meaning that consign knows, such as `event_type`. Each gets the column that `--column`
//! names, or else one that is inferred from names, types and sampled values. A list of names or words is one string,
//! separated by spaces.
//!
//! `consign init` calls [`MessageColumns::find`] after it has found the [`SentMarker`], the columns that show whether a row
//! was sent. [`Facts`] has the table's definition and samples. An error [`Stop`] may only mean that a sample or an
//! answer is missing, in which case the caller gets it and calls again.

use std::collections::BTreeMap;

use consign_core::json::Json;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::outbox::source::checks::sequence::exact_sequence;
use consign_store::outbox::source::filter::RowFilter;
use consign_store::{SourceTable, headers};

use super::facts::{Facts, Stop};
use super::given::{Given, given};
use super::marker::SentMarker;
use super::name::{Name, holds_time, is_among, is_attempts, is_last_error, is_usable};
use crate::command::init::arguments::Arguments;
use crate::command::init::draft::{Draft, one_or_list};

/// Debezium's names for the standard columns.
pub const DEBEZIUM: [(&str, &str); 5] = [
    ("event_id", "id"),
    ("aggregate_type", "aggregatetype"),
    ("aggregate_id", "aggregateid"),
    ("event_type", "type"),
    ("payload", "payload"),
];

/// The usual names of columns, in lower case and without separators, with the best first.
const ID_NAMES: &str = "eventid messageid eventuuid uuid outboxid id";
const PAYLOAD_NAMES: &str = "payload eventpayload messagepayload payloadjson jsonpayload body messagebody eventbody data \
                             eventdata content message serializedevent envelope";
/// The usual names for further standard columns, in the same form.
const OTHER_NAMES: [(&str, &str); 7] = [
    ("event_type", "eventtype messagetype type eventname messagename typename name kind"),
    ("aggregate_type", "aggregatetype entitytype aggregatename"),
    (
        "aggregate_id",
        "partitionkey messagekey kafkakey eventkey orderingkey key aggregateid entityid streamid",
    ),
    ("aggregate_version", "aggregateversion"),
    ("business_key", "businesskey"),
    (
        "route_key",
        "routekey topic topicname kafkatopic routingkey subject destination queue queuename channel",
    ),
    ("headers", "headers messageheaders eventheaders metadata meta"),
];
/// For each standard timestamp, the words for what it records, such as `created` in `created_at`. The best is first.
const TIMES: [(&str, &str); 2] = [
    ("created_at", "created creation create inserted enqueued added occurred publication event epoch"),
    (
        "available_at",
        "available scheduled scheduledfor nextattempt nextretry nexttry retry retryafter notbefore due visible run \
         sendafter publishafter processafter deliverafter",
    ),
];
/// The standard columns by which `--pending` may also select the rows of a shared table.
const SELECTING: [&str; 3] = ["event_type", "aggregate_type", "route_key"];
/// The parts of a RocketMQ message that a column can supply, with RocketMQ's own names for them.
pub const PROPERTIES: [(&str, &str); 2] = [("tag", "tag tags"), ("keys", "keys")];
/// The columns that become headers of the same name.
const HEADER_NAMES: &str = "traceparent tracestate traceid correlationid causationid tenantid aggregateid";
/// The fields of a JSON payload that may hold the event type.
const TYPE_FIELDS: [&str; 3] = ["eventType", "event_type", "type"];

/// The columns from which the relay builds a message.
pub struct MessageColumns<'t> {
    /// The event id: one column, or the columns of a composite key.
    pub id: Vec<&'t Column>,
    /// The payload column, or the columns that form a JSON object.
    payload: Vec<&'t Column>,
    /// Whether the columns in `payload` become the fields of a JSON object.
    is_payload_object: bool,
    /// The columns for all other standard columns, by standard name.
    others: BTreeMap<&'static str, &'t Column>,
    header_columns: Vec<&'t Column>,
    /// The key and value that give the event type, if no column does.
    event_type: Option<(&'static str, String)>,
    /// The columns that no standard column has taken yet.
    free: Vec<&'t Column>,
}

impl<'t> MessageColumns<'t> {
    /// Assigns columns in this order: the id, the other standard columns, the payload and the headers. The payload
    /// comes late, because it may be made of the columns that are left.
    pub fn find(arguments: &Arguments, table: &'t Facts, marker: &SentMarker<'t>) -> Result<Self, Stop> {
        let columns = table.columns.iter().map(|(column, _)| column);
        // A column can be the sequence, the tag or the keys in addition to another meaning.
        let reserving_flags = (arguments.column.iter()).filter(|(standard, _)| {
            standard != "sequence" && PROPERTIES.iter().all(|(it, _)| it != standard)
        });
        let named: Vec<&str> = reserving_flags.flat_map(|(_, names)| names.split(',')).collect();
        // A column of the marker gets no second meaning, unless it only selects rows, as in
        // `--pending topic=orders`.
        let is_selecting_column = |column: &Column| {
            let name = Name::new(&column.name).joined();
            marker.is_filter(column)
                && OTHER_NAMES
                    .iter()
                    .any(|(standard, names)| SELECTING.contains(standard) && is_among(&name, names))
        };
        let is_free = |column: &&Column| {
            is_usable(column)
                && (!marker.used().contains(&column.name.as_str()) || is_selecting_column(column))
                && !named.iter().any(|name| name.eq_ignore_ascii_case(&column.name))
        };

        let mut content = Self {
            id: find_id(arguments, table)?,
            payload: Vec::new(),
            is_payload_object: false,
            others: BTreeMap::new(),
            header_columns: Vec::new(),
            event_type: None,
            free: columns.filter(is_free).collect(),
        };
        // A part of a composite id may also be the aggregate or its version.
        if let [id] = content.id[..] {
            content.free.retain(|column| *column != id);
        }

        let has_other_type = arguments.event_type.is_some() || arguments.event_type_field.is_some();
        for standard in SourceTable::COLUMNS.into_iter().filter(|it| !["event_id", "payload"].contains(it)) {
            let column = match given(arguments, table, standard)? {
                Given::Columns(columns) => Some(columns[0]),
                Given::Unused => None,
                Given::Nothing if standard == "event_type" && has_other_type => None,
                // The relay writes these two columns, so they are inferred only if it also marks sent rows.
                Given::Nothing if ["attempts", "last_error"].contains(&standard) && !marker.keeps_rows() => {
                    None
                }
                Given::Nothing => content.infer(arguments, table, standard, &marker.filters)?,
            };
            content.free.retain(|free| Some(*free) != column);
            content.others.extend(column.map(|column| (standard, column)));
        }
        content.free.retain(|column| !marker.is_filter(column));

        content.find_properties(arguments, table)?;
        content.find_payload(arguments, table)?;
        let is_header = |column: &mut &Column| is_among(&Name::new(&column.name).joined(), HEADER_NAMES);
        content.header_columns = content.free.extract_if(.., is_header).collect();
        content.event_type = content.find_type(arguments, table, &marker.filters)?;
        Ok(content)
    }

    /// Returns the free column with the best of these names.
    fn free_named(&self, names: &str) -> Option<&'t Column> {
        let with = |name| self.free.iter().find(|column| Name::new(&column.name).joined() == name).copied();
        names.split_whitespace().find_map(with)
    }

    /// Returns the column that most likely has the meaning `standard`, or `None` if no column fits.
    fn infer(
        &self,
        arguments: &Arguments,
        table: &'t Facts,
        standard: &str,
        filters: &[RowFilter],
    ) -> Result<Option<&'t Column>, Stop> {
        let mut free = self.free.iter().copied();
        let is_text = |column: &&Column| column.kind == ColumnKind::Text;
        if let Some((_, subjects)) = TIMES.iter().find(|(name, _)| *name == standard) {
            // The lowest rank wins. A name that is only `timestamp` or `time` is the last choice.
            let rank = |column: &Column| {
                let name = Name::new(&column.name);
                let is_plain = standard == "created_at" && is_among(&name.joined(), "timestamp time");
                name.time_subject(subjects).or(is_plain.then_some(usize::MAX))
            };
            let times = free.filter(|column| holds_time(column, table.is_file));
            return Ok(times
                .filter_map(|column| Some((rank(column)?, column)))
                .min_by_key(|(rank, _)| *rank)
                .map(|(_, column)| column));
        }

        let names = OTHER_NAMES.iter().find(|(name, _)| *name == standard).map_or("", |(_, names)| names);
        let is_amqp = arguments.broker.as_ref().is_some_and(|url| url.starts_with("amqp"));
        Ok(match standard {
            "sequence" => {
                // An auto-increment column is the sequence even if it is also the id.
                let numbered =
                    table.columns.iter().map(|(column, _)| column).filter(|column| column.numbered);
                let candidates: Vec<&Column> = numbered.chain(free).collect();
                let version =
                    self.column("aggregate_version").filter(|_| self.column("aggregate_id").is_some());
                exact_sequence(&candidates, version)
            }
            "attempts" => free.find(|column| is_attempts(column)),
            "last_error" => free.find(|column| is_last_error(column)),
            "aggregate_version" => self.free_named(names).filter(|column| column.kind == ColumnKind::Integer),
            "route_key" => {
                let column =
                    self.free_named("routingkey").filter(|_| is_amqp).or_else(|| self.free_named(names));
                // Some tables call an ordering key a topic, and fill it with a placeholder such as `*`. Such a
                // column is no route key.
                let is_name =
                    |text: &String| text.contains(|next: char| next.is_alphanumeric()) || text.is_empty();
                match column.filter(is_text) {
                    Some(column)
                        if table.values(column, filters)?.iter().chain(&column.default).all(is_name) =>
                    {
                        Some(column)
                    }
                    _ => None,
                }
            }
            "headers" => {
                // A sampled value may have been cut short and then does not parse, so an opening brace is enough.
                let is_object = |text: &String| {
                    text.trim_start().starts_with('{') || headers::read(text.as_bytes()).is_ok()
                };
                match self
                    .free_named(names)
                    .filter(|column| matches!(column.kind, ColumnKind::Json | ColumnKind::Text))
                {
                    Some(column) if table.values(column, filters)?.iter().all(is_object) => Some(column),
                    _ => None,
                }
            }
            _ => self.free_named(names),
        })
    }

    /// Finds the columns of [`PROPERTIES`]. A consumer that subscribes to a tag skips every message with another one.
    fn find_properties(&mut self, arguments: &Arguments, table: &'t Facts) -> Result<(), Stop> {
        for (standard, names) in PROPERTIES {
            let is_named_so = |column: &&Column| {
                column.kind == ColumnKind::Text && is_among(&column.name.to_ascii_lowercase(), names)
            };
            let column = match given(arguments, table, standard)? {
                Given::Columns(columns) => Some(columns[0]),
                Given::Nothing if arguments.names_rocketmq() => {
                    table.columns.iter().map(|(column, _)| column).find(is_named_so)
                }
                Given::Nothing | Given::Unused => None,
            };
            self.free.retain(|free| Some(*free) != column);
            self.others.extend(column.map(|column| (standard, column)));
        }
        Ok(())
    }

    /// Sets `payload`. A wrong payload would mark events as sent that consumers cannot use, so the user is asked if
    /// several columns could hold it.
    fn find_payload(&mut self, arguments: &Arguments, table: &'t Facts) -> Result<(), Stop> {
        const LONG_TEXT: u64 = 1000;
        let can_hold =
            |column: &Column| matches!(column.kind, ColumnKind::Json | ColumnKind::Text | ColumnKind::Bytes);
        let is_large = |column: &&Column| {
            let name = Name::new(&column.name);
            let is_header = is_among(&name.joined(), HEADER_NAMES) || name.has("headers");
            can_hold(column) && !is_header && column.length.is_none_or(|length| length >= LONG_TEXT)
        };
        let large: Vec<&Column> = self.free.iter().copied().filter(is_large).collect();
        let json: Vec<&Column> =
            large.iter().copied().filter(|column| column.kind == ColumnKind::Json).collect();

        self.payload = match (
            given(arguments, table, "payload")?,
            self.free_named(PAYLOAD_NAMES),
            &large[..],
            &json[..],
        ) {
            (Given::Columns(columns), ..) => {
                self.is_payload_object = columns.len() > 1 || !can_hold(columns[0]);
                columns
            }
            // A usual name decides, or else the only large column, or else the only JSON column.
            (Given::Nothing, Some(column), ..)
            | (Given::Nothing, None, &[column], _)
            | (Given::Nothing, None, _, &[column]) => {
                vec![column]
            }
            // No column holds a payload, so publish the row's own data as a JSON object.
            (Given::Unused, ..) | (Given::Nothing, None, [], _) => {
                self.is_payload_object = true;
                let is_content = |column: &&Column| {
                    let delivery_columns =
                        ["attempts", "last_error", "available_at", "headers"].map(|it| self.others.get(it));
                    self.id.contains(column)
                        || self.free.contains(column)
                        || self.others.values().any(|it| it == column)
                            && !delivery_columns.contains(&Some(column))
                };
                table.columns.iter().map(|(column, _)| column).filter(is_content).collect()
            }
            (Given::Nothing, None, ..) => {
                let names: Vec<&str> = large.iter().map(|column| column.name.as_str()).collect();
                let question = format!("Which column of {} is the payload: one of {names:?}?", table.name);
                let flag =
                    "--column payload=NAME, or several names with commas to publish them as a JSON object";
                vec![table.answer(&question, flag, |name| table.column(name))?]
            }
        };
        self.free.retain(|column| !self.payload.contains(column));
        Ok(())
    }

    /// Returns the setting that gives the event type, or `None` if a column does. Without a flag, that is a field
    /// that all sampled payloads have, or else the table's name.
    fn find_type(
        &self,
        arguments: &Arguments,
        table: &Facts,
        filters: &[RowFilter],
    ) -> Result<Option<(&'static str, String)>, Stop> {
        let field = arguments.event_type_field.clone().map(|path| ("event_type_field", path));
        if let Some(given) = field.or(arguments.event_type.clone().map(|name| ("event_type", name))) {
            return Ok(Some(given));
        }
        if self.others.contains_key("event_type") {
            return Ok(None);
        }
        if let Some(payload) = self.column("payload") {
            let payloads = table.values(payload, filters)?;
            let payloads: Vec<Json> =
                payloads.iter().filter_map(|text| Json::parse(text.as_bytes()).ok()).collect();
            let is_in_all = |field: &&str| {
                let has_it = |json: &Json| matches!(json.pointer(&format!("/{field}")), Some(Json::Text(_)));
                !payloads.is_empty() && payloads.iter().all(has_it)
            };
            if let Some(field) = TYPE_FIELDS.into_iter().find(is_in_all) {
                return Ok(Some(("event_type_field", field.into())));
            }
        }
        Ok(Some(("event_type", table.name.local().into())))
    }

    /// Returns the single column that has the meaning of a standard column.
    pub fn column(&self, standard: &str) -> Option<&'t Column> {
        match (standard, &self.id[..], &self.payload[..]) {
            ("event_id", &[column], _) => Some(column),
            ("payload", _, &[column]) if !self.is_payload_object => Some(column),
            _ => self.others.get(standard).copied(),
        }
    }

    /// Returns whether this is Debezium's outbox table. It must have Debezium's five columns, and `--column` must
    /// name no others. Unless a converter flag shows that Debezium is in use, the columns must also have Debezium's
    /// names, and neither a column nor a flag may name the destination.
    pub fn is_debeziums(&self, arguments: &Arguments) -> bool {
        let names_converter = arguments.key_converter.is_some() || arguments.value_converter.is_some();
        let is_debezium_column =
            |(standard, _): &(String, String)| DEBEZIUM.iter().any(|(name, _)| name == standard);
        let has = |(standard, name): &(&str, &str)| {
            self.column(standard).is_some_and(|column| {
                let joined = Name::new(&column.name).joined();
                names_converter || joined == *name || *standard == "event_type" && joined == "eventtype"
            })
        };
        let is_routed = (self.others.contains_key("route_key") || arguments.poller.names_destination())
            && !names_converter;
        DEBEZIUM.iter().all(has) && arguments.column.iter().all(is_debezium_column) && !is_routed
    }

    /// Returns the names of all columns that have a meaning.
    pub fn used(&self) -> Vec<&'t str> {
        let columns =
            self.id.iter().chain(&self.payload).chain(self.others.values()).chain(&self.header_columns);
        columns.map(|column| column.name.as_str()).collect()
    }

    /// Returns whether the column has a meaning of its own. A field of the payload object has none, because that object
    /// takes whichever columns are left.
    pub fn has_role(&self, column: &Column) -> bool {
        let mut columns = self.id.iter().chain(self.others.values()).chain(&self.header_columns);
        columns.any(|it| *it == column) || self.column("payload") == Some(column)
    }

    pub fn write(&self, draft: &mut Draft) {
        let names = |columns: &[&Column]| {
            columns.iter().map(|column| column.name.as_str().into()).collect::<Vec<_>>()
        };
        draft.set("columns.event_id", one_or_list(names(&self.id)));
        let payload = names(&self.payload);
        draft.set(
            "columns.payload",
            if self.is_payload_object { payload.into() } else { one_or_list(payload) },
        );

        for (standard, column) in
            SourceTable::COLUMNS.into_iter().filter_map(|it| Some((it, self.others.get(it)?)))
        {
            draft.set(&format!("columns.{standard}"), column.name.as_str());
        }
        for (standard, _) in PROPERTIES {
            if let Some(column) = self.others.get(standard) {
                draft.set(&format!("property_columns.{standard}"), column.name.as_str());
            }
        }

        if let Some((key, value)) = &self.event_type {
            draft.set(key, value.as_str());
        }
        for column in &self.header_columns {
            let joined = Name::new(&column.name).joined();
            // W3C Trace Context fixes these two names.
            let header = if is_among(&joined, "traceparent tracestate") { &joined } else { &column.name };
            draft.set(&format!("header_columns.{header}"), column.name.as_str());
        }
    }
}

/// Returns the columns of the event id. Consumers would skip events that share an id, so it must be unique.
fn find_id<'t>(arguments: &Arguments, table: &'t Facts) -> Result<Vec<&'t Column>, Stop> {
    if let Given::Columns(columns) = given(arguments, table, "event_id")? {
        return Ok(columns);
    }

    // Prefer a single unique column, and otherwise take a composite key.
    let is_required = |column: &Column| !column.nullable || table.is_file;
    let unique = table.columns.iter().filter(|(column, is_unique)| *is_unique && is_required(column));
    let unique: Vec<&Column> = unique.map(|(column, _)| column).collect();
    let best_named = |columns: &[&'t Column]| {
        let with = |name| columns.iter().find(|column| Name::new(&column.name).joined() == name).copied();
        ID_NAMES.split_whitespace().find_map(with)
    };
    if let Some(column) = best_named(&unique).or(unique.first().copied()) {
        return Ok(vec![column]);
    }

    let key = table.keys.iter().find_map(|key| {
        key.iter()
            .map(|name| table.column(name).ok().filter(|it| is_required(it)))
            .collect::<Option<Vec<_>>>()
    });
    let name = &table.name;
    let key = key.ok_or_else(|| {
        Stop::Invalid(format!(
            "{name} has no primary key, so its rows cannot be told apart: add one, or pass --add-columns"
        ))
    })?;

    // The key of a partitioned table must contain the partitioning columns, although its id is unique by itself.
    let is_partitioning = |column: &Column| {
        holds_time(column, table.is_file)
            || column.declared == "date"
            || Name::new(&column.name).has("status state")
    };
    // So use the id alone if it is a UUID, or if the rest of the key looks like partitioning columns.
    let id = best_named(&key)
        .filter(|id| id.declared == "uuid" || key.iter().all(|it| it == id || is_partitioning(it)));
    Ok(id.map_or(key, |id| vec![id]))
}
