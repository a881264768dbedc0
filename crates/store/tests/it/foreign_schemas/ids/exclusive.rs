//! The same id types in exclusive mode.

use std::time::Duration;

use consign_conformance::store::request::request;
use consign_conformance::store::settlement::sent;
use consign_core::settle::{SettleBatch, Settled};

use super::{EVENTS, Form, Shop};
use crate::site::Place;

on_every_server!(a_leader_works_with_every_id_type);

async fn a_leader_works_with_every_id_type(place: Place) {
    for form in Form::all(place) {
        let shop = Shop::open(place, form).await;
        shop.insert(EVENTS, 7).await;
        let owner = shop.outbox.clone().exclusive("ada".into(), Duration::from_hours(1), EVENTS);
        let count = async |status: &str| {
            shop.site.number(&format!("SELECT COUNT(*) FROM outbox_events WHERE status = '{status}'")).await
        };

        let mut claims = owner.claim(request(290)).await.unwrap().claims;
        claims.extend(owner.claim(request(290)).await.unwrap().claims);
        assert_eq!((claims.len(), count("SENDING").await), (EVENTS, 300), "{form:?}");
        let dead = claims.remove(0).dead("too large");
        let batch =
            SettleBatch { settlements: claims.into_iter().map(sent).chain([dead]).collect(), repeat: false };

        assert_eq!(owner.settle(&batch).await.unwrap(), [Settled::Applied; EVENTS], "{form:?}");
        assert_eq!((count("SENT").await, count("DEAD").await), (299, 1), "{form:?}");
    }
}
