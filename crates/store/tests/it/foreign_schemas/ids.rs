//! Id types in existing tables: numbers, 16-byte UUIDs, and text with other collations.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_conformance::store::request::{claim, settle, settle_batch, sweeping};
use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::{EventId, NewEvent};
use consign_core::finding::Severity;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::relay::DeadHead;
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_store::append::AppendError;
use consign_store::ids::{IdSettings, UuidBytes};
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use consign_store::order::OrderSettings;
use consign_store::outbox::listing::Statement;
use consign_store::record::{Audit, DeadFilter};
use consign_store::replay::ReplayFilter;
use consign_store::retention::Retention;
use consign_store::{Outbox, PayloadColumn, Schema};
use sqlx::mysql::MySqlRow;
use sqlx::{AssertSqlSafe, Row};

use crate::findings::{errors, with_code};
use crate::site::{Place, Site};

mod exclusive;

on_every_database!(
    the_event_lifecycle_works_with_every_id_type,
    events_are_postponed_by_different_delays_with_every_id_type,
    events_of_several_claims_are_settled_together_with_every_id_type,
    an_ordered_relay_works_with_every_id_type,
    producers_append_under_any_kind_of_id,
    numeric_ids_need_a_prefix_and_other_types_need_a_text_column,
);

// PostgreSQL has a UUID type instead of byte orders, and its plans are tested in `postgres/outbox.rs`.
on!(mysql, mariadb, sqlite: a_wrong_uuid_byte_order_is_reported, ids_are_found_by_their_index);

/// More events than fit into one statement.
const EVENTS: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Number,
    /// A UUID in 16 bytes, as written by `UUID_TO_BIN` or similar.
    Bytes(UuidBytes),
    Uuid,
    /// Text in the usual default collation.
    Char,
}

impl Form {
    fn all(place: Place) -> Vec<Self> {
        if place == Place::Postgres {
            return vec![Self::Number, Self::Char, Self::Uuid];
        }
        let uuid = (place == Place::MARIADB).then_some(Self::Uuid);
        let forms = UuidBytes::ALL.map(Self::Bytes).into_iter().chain([Self::Number, Self::Char]);
        forms.chain(uuid).collect()
    }

    fn declared(self, place: Place) -> &'static str {
        match (self, place) {
            (Self::Number, Place::File) => "INTEGER PRIMARY KEY",
            (Self::Bytes(_), Place::File) => "BLOB NOT NULL PRIMARY KEY",
            (Self::Number, Place::Server(_)) => "BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY",
            (Self::Number, Place::Postgres) => "BIGSERIAL PRIMARY KEY",
            (Self::Bytes(_), _) => "BINARY(16) NOT NULL PRIMARY KEY",
            (Self::Uuid, _) => "UUID NOT NULL PRIMARY KEY",
            (Self::Char, Place::File | Place::Postgres) => "CHAR(36) NOT NULL PRIMARY KEY",
            (Self::Char, Place::Server(_)) => {
                "CHAR(36) CHARACTER SET latin1 COLLATE latin1_swedish_ci NOT NULL PRIMARY KEY"
            }
        }
    }

    /// Returns the textual id of the event with this number, counting from 1.
    fn name(self, number: usize) -> String {
        match self {
            Self::Number => format!("orders-{number}"),
            Self::Bytes(_) | Self::Uuid | Self::Char => {
                format!("0190a1b2-c3d4-7e5f-8000-{number:012x}")
            }
        }
    }

    /// Returns that id as the application writes it in SQL.
    fn written(self, number: usize) -> String {
        let name = self.name(number);
        let last = &name[name.len().saturating_sub(17)..].replace('-', "");
        match self {
            Self::Number => number.to_string(),
            Self::Bytes(UuidBytes::InOrder) => format!("X'0190a1b2c3d47e5f{last}'"),
            Self::Bytes(UuidBytes::TimeSwapped) => format!("X'7e5fc3d40190a1b2{last}'"),
            Self::Bytes(UuidBytes::LittleEndian) => format!("X'b2a19001d4c35f7e{last}'"),
            Self::Uuid | Self::Char => format!("'{name}'"),
        }
    }

    fn settings(self) -> IdSettings {
        match self {
            Self::Number => IdSettings { prefix: Some("orders-".into()), ..IdSettings::default() },
            Self::Bytes(bytes) => IdSettings { bytes, ..IdSettings::default() },
            Self::Uuid | Self::Char => IdSettings::default(),
        }
    }
}

/// An application's outbox table with one type of id.
struct Shop {
    site: Site,
    form: Form,
    mapping: OutboxMapping,
    outbox: Outbox,
}

impl Shop {
    async fn open(place: Place, form: Form) -> Self {
        let shop = Self::unmigrated(place, form).await;
        let schema = Schema::new(shop.site.database().await);
        let schema = schema.with_outbox(shop.mapping.clone(), PayloadColumn::Json).with_order();
        schema.apply().await.expect("the migration succeeds");
        shop
    }

    async fn unmigrated(place: Place, form: Form) -> Self {
        let site = Site::empty(place).await;
        let now = match place {
            Place::Server(_) | Place::Postgres => "CURRENT_TIMESTAMP(6)",
            Place::File => "(strftime('%Y-%m-%d %H:%M:%f000', 'now'))",
        };
        let time = if place == Place::Postgres { "TIMESTAMPTZ" } else { "DATETIME(6)" };
        site.run(&format!(
            "CREATE TABLE outbox_events (
                 id {}, aggregate_type VARCHAR(64) NOT NULL DEFAULT 'Order', aggregate_id VARCHAR(64) NOT NULL,
                 event_type VARCHAR(128) NOT NULL, payload JSON NOT NULL, headers JSON NULL,
                 status VARCHAR(16) NOT NULL DEFAULT 'NEW', attempts INT NOT NULL DEFAULT 0,
                 available_at {time} NOT NULL DEFAULT {now}, lease_token VARCHAR(64) NULL,
                 locked_until {time} NULL, last_error VARCHAR(512) NULL,
                 created_at {time} NOT NULL DEFAULT {now})",
            form.declared(place)
        ))
        .await;
        site.run("CREATE INDEX idx_outbox_pending ON outbox_events (status, available_at, id)").await;
        let mapping = OutboxMapping::new(Identifier::table("outbox_events").unwrap())
            .with_column("event_id", Identifier::column("id").unwrap())
            .unwrap()
            .with_ids(form.settings());
        let outbox = Outbox::new(site.database().await, mapping.clone(), "relay-test");
        Self { site, form, mapping, outbox }
    }

    /// Asserts that each event has one successful attempt, recorded in its row or in the attempt log.
    async fn assert_confirmed(&self, numbers: [usize; 2]) {
        for id in events(&self.names(numbers)) {
            let attempts = self.outbox.attempts(&id, 9).await.unwrap().unwrap();
            let logged: Vec<_> =
                attempts.iter().map(|one| (&*one.outcome, &*one.relay, one.took.is_some())).collect();
            assert_eq!(logged, [("confirmed", "relay-test", true)], "{:?} {id}", self.form);
        }
    }

    /// Asserts that the start of an id finds its events, and that wildcards find none.
    async fn assert_found_by_prefix(&self) {
        let form = self.form;
        let (prefix, mut numbers) = match form {
            Form::Number => ("orders-2", [2].into_iter().chain(20..30).chain(200..300).collect()),
            _ => ("0190A1B2-c3d4-7e5f-8000-00000000001", (0x10..0x20).collect::<Vec<_>>()),
        };
        for prefix in [prefix, "0190a1b2_", "%", "orders-02"] {
            let found = self.outbox.find_by_prefix(prefix, None, 111).await.unwrap().items.into_iter();
            let found: BTreeSet<_> = found.map(|found| found.event.event_id).collect();
            let wanted = self.names(std::mem::take(&mut numbers));
            assert_eq!(found, wanted.into_iter().collect(), "{form:?} {prefix}");
        }
    }

    /// Inserts events numbered from 1, all due at the same time, round-robin over `aggregates`.
    async fn insert(&self, events: usize, aggregates: usize) {
        let due = self.site.ago(Duration::from_mins(1));
        let rows = (1..=events).map(|number| {
            format!(
                "({}, 'o-{}', 'OrderPaid', '{{}}', {due}, {due})",
                self.form.written(number),
                number % aggregates
            )
        });
        let rows = rows.collect::<Vec<_>>().join(", ");
        let columns = "id, aggregate_id, event_type, payload, available_at, created_at";
        self.site.run(&format!("INSERT INTO outbox_events ({columns}) VALUES {rows}")).await;
    }

    fn names(&self, numbers: impl IntoIterator<Item = usize>) -> Vec<String> {
        numbers.into_iter().map(|number| self.form.name(number)).collect()
    }

    async fn status_of(&self, number: usize) -> String {
        let id = self.form.written(number);
        self.site.lines(&format!("SELECT status FROM outbox_events WHERE id = {id}")).await.remove(0)
    }

    /// Returns a store for the same table that converts ids differently.
    async fn with_ids(&self, ids: IdSettings) -> Outbox {
        Outbox::new(self.site.database().await, self.mapping.clone().with_ids(ids), "relay-test")
    }
}

enum Bound {
    Number(i64),
    Bytes(Vec<u8>),
    Text(String),
}

impl Form {
    fn bound(self, number: usize) -> Bound {
        let text = self.written(number);
        match self {
            Self::Number => Bound::Number(text.parse().unwrap()),
            Self::Bytes(_) => {
                let digits = text.trim_start_matches('X').trim_matches('\'');
                let byte = |place| u8::from_str_radix(&digits[place..place + 2], 16).unwrap();
                Bound::Bytes((0..digits.len()).step_by(2).map(byte).collect())
            }
            Self::Uuid | Self::Char => Bound::Text(self.name(number)),
        }
    }
}

fn names(claimed: &Claimed) -> Vec<String> {
    claimed.claims.iter().map(|claim| claim.event().id.as_str().to_owned()).collect()
}

fn events(names: &[String]) -> Vec<EventId> {
    names.iter().map(|name| EventId::stored(name.as_str())).collect()
}

async fn events_are_postponed_by_different_delays_with_every_id_type(place: Place) {
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        shop.insert(3, 7).await;
        let claims = claim(&shop.outbox, 3).await.claims.into_iter();
        let releases =
            claims.zip([1, 0, 2]).map(|(it, hours)| it.release(Duration::from_hours(hours), "later"));

        assert_eq!(settle(&shop.outbox, releases.collect()).await, [Settled::Applied; 3], "{form:?}");

        assert_eq!(names(&claim(&shop.outbox, 3).await), shop.names([2]), "{form:?}");
    }
}

async fn events_of_several_claims_are_settled_together_with_every_id_type(place: Place) {
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        if place == Place::Postgres && form == Form::Uuid {
            shop.site.run("ALTER TABLE outbox_events ALTER lease_token TYPE UUID USING NULL").await;
        }
        shop.insert(3, 7).await;
        let mut claims = claim(&shop.outbox, 1).await.claims;
        claims.extend(claim(&shop.outbox, 2).await.claims);

        let answers = settle(&shop.outbox, claims.into_iter().map(sent).collect()).await;

        assert_eq!(answers, [Settled::Applied; 3], "{form:?}");
        shop.assert_confirmed([1, 3]).await;
    }
}

/// Modelled on beyond-sw-camp/be18-fin-jelly-queuein-be and lorenzoranucci/tor.
async fn the_event_lifecycle_works_with_every_id_type(place: Place) {
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        let outbox = &shop.outbox;
        shop.insert(EVENTS, 7).await;

        // Claim with a full scan, then from its bookmark.
        let mut claims = claim(outbox, 290).await.claims;
        let next = claim(outbox, 5).await;
        assert_eq!(names(&next), shop.names(291..=295), "{form:?}");
        claims.extend(next.claims);
        let claimed = claims.iter().map(|claim| claim.event().id.as_str().to_owned()).collect::<Vec<_>>();
        assert_eq!(claimed, shop.names(1..=295), "{form:?}");

        // Settle in batches with every outcome, except for the first event.
        let mut claims = claims.into_iter();
        drop(claims.next());
        let mut settlements: Vec<Settlement> = vec![
            retry(claims.next().unwrap(), Duration::from_hours(1)),
            claims.next().unwrap().release(Duration::from_hours(1), "later"),
            claims.next().unwrap().dead("too large"),
            claims.next().unwrap().dead("too large"),
        ];
        settlements.extend(claims.map(sent));
        let batch = SettleBatch { settlements, repeat: false };
        assert_eq!(settle_batch(outbox, &batch).await, [Settled::Applied; 294], "{form:?}");
        let SettleBatch { settlements, .. } = batch;
        let again = settle_batch(outbox, &SettleBatch { settlements, repeat: true }).await;
        assert_eq!(again, [Settled::AlreadyApplied; 294], "{form:?}");

        // The sweep recovers the first event, so its relay settles too late.
        let late = claim(outbox, 5).await.claims.pop().unwrap();
        let ago = shop.site.ago(Duration::from_secs(1));
        shop.site
            .run(&format!("UPDATE outbox_events SET locked_until = {ago} WHERE status = 'SENDING'"))
            .await;
        assert_eq!(outbox.sweep(sweeping(100, Duration::ZERO)).await.unwrap().returned, 6, "{form:?}");
        assert_eq!(settle(outbox, vec![sent(late)]).await, [Settled::Fenced], "{form:?}");
        assert_eq!(outbox.status().await.unwrap().fenced, Some(1), "{form:?}");
        assert_eq!(outbox.status_among_several().await.unwrap().fenced, Some(1), "{form:?}");
        for (outcome, numbers) in [
            ("dead", vec![4, 5]),
            ("retry", vec![2]),
            // On a server, the outbox rows record these attempts themselves.
            ("confirmed", if place == Place::File { (6..=295).collect() } else { Vec::new() }),
            ("fenced", vec![300]),
            ("swept", vec![1, 296, 297, 298, 299, 300]),
        ] {
            let log = format!("SELECT event_id FROM consign_attempt WHERE outcome = '{outcome}'");
            let logged: BTreeSet<String> = shop.site.lines(&log).await.into_iter().collect();
            assert_eq!(logged, shop.names(numbers).into_iter().collect(), "{form:?} {outcome}");
        }

        let audit = Audit { actor: "ada".into(), detail: None };
        let dead = outbox.dead(&DeadFilter::default()).await.unwrap();
        let listed: Vec<_> = dead.into_iter().map(|event| event.event_id).collect();
        assert_eq!(listed, shop.names(4..=5), "{form:?}");
        let shown = outbox.dead_event(&EventId::stored(listed[0].as_str())).await.unwrap().unwrap();
        assert_eq!((shown.event_id.as_str(), shown.status.as_str()), (listed[0].as_str(), "DEAD"));
        for malformed in ["4", "e-1", "", "orders-", "orders-x", "0190a1b2-c3d4-7e5f-8000"] {
            let found = outbox.dead_event(&EventId::stored(malformed)).await;
            assert_eq!(found, Ok(None), "{form:?} {malformed:?}");
        }
        shop.assert_found_by_prefix().await;
        let ids = events(&listed);
        assert_eq!(outbox.requeue_dead(&ids[..1], &audit).await, Ok(ids[..1].to_vec()), "{form:?}");
        assert_eq!(outbox.discard(&ids, &audit).await, Ok(ids.clone()), "{form:?}");
        assert_eq!(shop.status_of(4).await, "DISCARDED", "{form:?}");
        let filter = ReplayFilter { ids: events(&shop.names([4, 10, 11])), ..ReplayFilter::default() };
        let page = outbox.replay_page(&filter, None, 1).await.unwrap();
        let chosen: Vec<EventId> = page.chosen.into_iter().map(|event| event.event_id).collect();
        assert_eq!(chosen, events(&shop.names([10, 11])), "{form:?}");
        assert_eq!(outbox.replay(&chosen, &audit).await, Ok(chosen.clone()), "{form:?}");
        assert_eq!(shop.status_of(11).await, "NEW", "{form:?}");
        shop.assert_confirmed([11, 12]).await;
        let subjects =
            shop.site.lines("SELECT subject FROM consign_audit WHERE action = 'event_replay' ORDER BY id");
        assert_eq!(subjects.await, shop.names([10, 11]), "{form:?}");

        let mut walked = 0;
        let mut after = None;
        loop {
            let page = outbox.replay_page(&ReplayFilter::default(), after.as_deref(), 90).await.unwrap();
            walked += page.chosen.len();
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(walked, 288, "{form:?}");
        let refused = outbox.replay_page(&ReplayFilter::default(), Some("orders-x"), 90).await;
        assert_eq!(matches!(refused, Err(StoreError::Data(_))), form != Form::Char, "{form:?}: {refused:?}");
        let before = outbox.before(Duration::ZERO).await.unwrap();
        let mut purged = 0;
        let mut after = None;
        loop {
            let step = outbox.purge_sent(&before, after.as_ref(), 100).await.unwrap();
            purged += step.purged;
            after = step.last;
            if !step.more {
                break;
            }
        }
        assert_eq!(purged, 288, "{form:?}");
        assert_eq!(errors(outbox.findings().await), [], "{form:?}");
    }
}

async fn an_ordered_relay_works_with_every_id_type(place: Place) {
    for form in Form::all(place) {
        for shop in [Shop::open(place, form).await, Shop::unmigrated(place, form).await] {
            shop.insert(60, 10).await;
            let outbox = shop.outbox.ordered(OrderSettings { partitions: 0, dead: DeadHead::Block });

            let claimed = claim(&outbox, 40).await;
            // The claim takes the first four events of each aggregate.
            assert_eq!(names(&claimed), shop.names(1..=40), "{form:?}");
            assert!(claim(&outbox, 40).await.claims.is_empty(), "{form:?}: their aggregates are busy");
            settle(&outbox, claimed.claims.into_iter().map(sent).collect()).await;
            shop.site.run(&format!("UPDATE outbox_events SET available_at = {}", shop.site.at(-1000))).await;
            let claimed = claim(&outbox, 5).await;
            assert_eq!(names(&claimed), shop.names(41..=45), "{form:?}");
            settle(&outbox, vec![claimed.claims.into_iter().next().unwrap().dead("too large")]).await;
            let status = outbox.order_status().await.unwrap();
            assert_eq!((status.blocked.len(), status.blocked[0].waiting), (1, 1), "{form:?}");
        }
    }
}

async fn producers_append_under_any_kind_of_id(place: Place) {
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        let paid = || {
            let mut event = NewEvent::new("OrderPaid", 42, "{}");
            event.aggregate.kind = Some("Order".into());
            event
        };
        let chosen = EventId::stored(form.name(7));
        let batch = vec![paid(), paid().with_id(chosen.clone()), paid()];

        let ids = append(&shop, batch).await.expect("the events fit");
        assert_eq!(ids[1], chosen, "{form:?}");
        let mut claimed = names(&claim(&shop.outbox, 10).await);
        claimed.sort();
        let mut appended: Vec<_> = ids.iter().map(|id| id.as_str().to_owned()).collect();
        appended.sort();
        assert_eq!(claimed, appended, "{form:?}");

        let taken = append(&shop, vec![paid().with_id(chosen.clone())]).await;
        assert_eq!(taken, Err(AppendError::Duplicate(chosen)), "{form:?}");
        if form != Form::Char {
            let malformed = append(&shop, vec![paid().with_id(EventId::stored("e-1"))]).await.unwrap_err();
            let AppendError::Unfit { field: "event_id", problem } = &malformed else {
                panic!("{malformed:?}")
            };
            assert!(problem.starts_with("\"e-1\" is not "), "{problem}");
        }
    }
}

async fn append(shop: &Shop, events: Vec<NewEvent>) -> Result<Vec<EventId>, AppendError> {
    let mut held = shop.site.begin().await;
    let appended = held.append_to(&shop.site, shop.mapping.clone(), events).await;
    match &appended {
        Ok(_) => held.commit().await,
        Err(_) => held.release().await,
    }
    appended
}

/// Two tables can both have a row 1, and consumers would treat the second event as a duplicate.
async fn numeric_ids_need_a_prefix_and_other_types_need_a_text_column(place: Place) {
    let shop = Shop::open(place, Form::Number).await;
    let with_prefix = async |prefix: Option<&str>| {
        shop.with_ids(IdSettings { prefix: prefix.map(str::to_owned), ..IdSettings::default() }).await
    };
    shop.insert(1, 1).await;

    let unsaid = with_prefix(None).await;
    let refused = unsaid.shape().await.unwrap_err().to_string();
    assert!(refused.contains("outbox_events.id") && refused.contains("id_prefix = "), "{refused}");
    let severity = async |outbox: &Outbox| {
        with_code(outbox.findings().await, "outbox-id-prefix").first().map(|finding| finding.severity)
    };
    assert_eq!(severity(&unsaid).await, Some(Severity::Error));
    let bare = with_prefix(Some("")).await;
    assert_eq!(names(&claim(&bare, 1).await), ["1"]);
    assert_eq!(severity(&bare).await, Some(Severity::Warning));
    assert_eq!(severity(&shop.outbox).await, None);

    let Site::Server(bench) = &shop.site else { return };
    // An id type with no text form gets an extra text column, and the application's INSERT still works.
    bench.run("DELETE FROM outbox_events").await;
    bench.run("ALTER TABLE outbox_events MODIFY id DECIMAL(20, 0) NOT NULL").await;
    let refused = with_prefix(None).await.shape().await.unwrap_err().to_string();
    let (_, fix) = refused.split_once("ALTER TABLE").expect("a statement");
    let (statement, rest) = fix.split_once("; then write").expect("the fix includes a config change");
    assert!(rest.contains("columns = { event_id = \"event_name\" }"), "{rest}");
    bench.run(&format!("ALTER TABLE{statement}")).await;
    shop.insert(2, 1).await;
    let mapping = OutboxMapping::new(Identifier::table("outbox_events").unwrap());
    let mapping = mapping.with_column("event_id", Identifier::column("event_name").unwrap()).unwrap();
    let named = Outbox::new(shop.site.database().await, mapping, "relay-test");
    let claimed = claim(&named, 5).await;
    assert_eq!(names(&claimed), ["1", "2"]);
    assert_eq!(settle(&named, claimed.claims.into_iter().map(sent).collect()).await, [Settled::Applied; 2]);
}

async fn a_wrong_uuid_byte_order_is_reported(place: Place) {
    for order in UuidBytes::ALL {
        let shop = Shop::open(place, Form::Bytes(order)).await;
        // Time-based UUIDs from different moments, as an application writes them.
        for id in ["1a2b3c4d-5e6f", "2a3c1b4d-5e70", "3a4d9b4d-5e71", "4a5e7f01-5e72"] {
            let [first, second] = [&id[..8], &id[9..]];
            let written = match order {
                UuidBytes::InOrder => format!("{first}{second}7abc"),
                UuidBytes::TimeSwapped => format!("7abc{second}{first}"),
                UuidBytes::LittleEndian => {
                    let backwards = |text: &str| -> String {
                        (0..text.len()).step_by(2).rev().map(|place| &text[place..place + 2]).collect()
                    };
                    format!("{}{}bc7a", backwards(first), backwards(second))
                }
            };
            shop.site
                .run(&format!(
                    "INSERT INTO outbox_events (id, aggregate_id, event_type, payload)
                     VALUES (X'{written}8000000000000001', 'o', 'OrderPaid', '{{}}')"
                ))
                .await;
        }
        let noticed = async |bytes| {
            let outbox = shop.with_ids(IdSettings { bytes, ..IdSettings::default() }).await;
            with_code(outbox.findings().await, "outbox-id-bytes").first().map(|finding| finding.fix.clone())
        };

        assert_eq!(noticed(order).await, None, "{order:?}");
        let wanted = (order != UuidBytes::InOrder)
            .then(|| format!("set id_bytes = {:?} under [[outbox]]", order.word()));
        assert_eq!(noticed(UuidBytes::InOrder).await, wanted, "{order:?}");
    }
}

/// Checks every statement that selects events by id, in a table of 3,000 rows.
async fn ids_are_found_by_their_index(place: Place) {
    const ROWS: usize = 3_000;
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        shop.insert(ROWS, 100).await;
        let statements = shop.outbox.statements(&MarkerMapping::default(), &[]).await.unwrap();
        let by_id = statements.iter().filter_map(|(&name, statement)| {
            let sql = &statement.sql;
            let quote = if place == Place::File { '"' } else { '`' };
            let at =
                ["IN (?)", "= ?"].iter().find_map(|named| sql.find(&format!("{quote}id{quote} {named}")))?;
            // Neither SQLite nor MariaDB has the features that the excluded statements need.
            let usable = !(place == Place::File
                && (sql.contains("@checksum") || sql.contains("consign_sent_by"))
                || place == Place::MARIADB && name == "ordered_chains");
            (usable && sql.contains("outbox_events"))
                .then(|| (name, statement, sql[..at].matches('?').count()))
        });
        let by_id: Vec<_> = by_id.collect();
        assert!(by_id.len() > 10, "too few statements select events by id");
        let Site::Server(bench) = &shop.site else {
            for (name, Statement { sql, .. }, _) in by_id {
                let plan = format!("{:?}", shop.site.rows(&format!("EXPLAIN QUERY PLAN {sql}")).await);
                let by_id = plan.contains("(id=?)") || plan.contains("INTEGER PRIMARY KEY (rowid=?)");
                assert!(by_id && !plan.contains("SCAN outbox_events"), "{form:?} {name}: {plan}");
            }
            continue;
        };
        // Make status and timestamps too common for their index to be chosen.
        let status = "ELT(1 + CRC32(id) % 4, 'NEW', 'SENDING', 'SENT', 'DEAD')";
        bench.run(&format!("UPDATE outbox_events SET status = {status}")).await;
        // Rebuild the table. Row estimates come from pages, which the background purge of that UPDATE would still
        // be changing.
        bench.run("ALTER TABLE outbox_events FORCE").await;
        bench.run("ANALYZE TABLE outbox_events").await;
        for (name, Statement { sql, parameters, .. }, before) in by_id {
            let mut explain = sqlx::query(AssertSqlSafe(format!("EXPLAIN FORMAT=TRADITIONAL {sql}")));
            for (value, parameter) in parameters.iter().enumerate() {
                explain = match form.bound(ROWS) {
                    _ if value < before && parameter != "ids" || parameter == "checksums" => {
                        explain.bind(100_i64)
                    }
                    _ if value > before && sql.contains("LIMIT ?") => explain.bind(100_i64),
                    _ if value > before => explain.bind("2030-01-01"),
                    Bound::Number(number) => explain.bind(number),
                    Bound::Bytes(bytes) => explain.bind(bytes),
                    Bound::Text(text) => explain.bind(text),
                };
            }
            let plan = explain.fetch_all(&bench.pool).await.unwrap_or_else(|error| panic!("{name}: {error}"));
            let most = plan.iter().map(rows_read).max();
            assert!(most.is_some_and(|rows| rows < 100), "{form:?} {name} reads {most:?} rows");
        }
        // A claim resumes from an id among rows with the same timestamp.
        let claim = &statements["claim_resume"].sql;
        let place =
            shop.site.lines("SELECT CAST(MAX(available_at) AS CHAR) FROM outbox_events").await.remove(0);
        let claim = sqlx::query(AssertSqlSafe(format!("EXPLAIN FORMAT=TRADITIONAL {claim}")))
            .bind(&place)
            .bind(&place);
        let claim = match form.bound(ROWS - 10) {
            Bound::Number(number) => claim.bind(number),
            Bound::Bytes(bytes) => claim.bind(bytes),
            Bound::Text(text) => claim.bind(text),
        };
        let plan = claim.bind(&place).bind(100_i64).fetch_all(&bench.pool).await.expect("a plan");
        let read = rows_read(&plan[0]);
        assert!(read < 100, "{form:?}: the claim reads {read} rows with the same timestamp");
    }
}

/// Returns the plan's row estimate, which MariaDB reports as text.
fn rows_read(step: &MySqlRow) -> u64 {
    let number = step.try_get::<Option<u64>, _>("rows").or_else(|_| {
        let text = step.try_get_unchecked::<Option<String>, _>("rows")?;
        Ok::<_, sqlx::Error>(text.map(|text| text.parse().expect("a number")))
    });
    number.expect("the plan has a row estimate").unwrap_or(0)
}
