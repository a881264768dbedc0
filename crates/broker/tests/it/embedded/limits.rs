//! File permissions and the limit on unacknowledged bytes.

use std::os::unix::fs::PermissionsExt;

use consign_core::ports::{Destination, PublishMode, Source};

use super::{Fixture, LEASE, confirmed, source};
use crate::events::{PATIENCE, ack, event, next, publish};

/// With the usual umask, any user could read a new file and its payloads.
#[tokio::test]
async fn a_new_queue_file_and_its_wal_are_accessible_only_to_their_owner() {
    let fixture = Fixture::with_queue().await;

    for file in ["queue.db", "queue.db-wal"] {
        let mode = fixture.directory.path().join(file).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{file} has mode {mode:o}");
    }
}

/// The prefetch count alone would allow 200 unacknowledged deliveries of any size.
#[tokio::test]
async fn claiming_pauses_at_the_limit_of_unacknowledged_bytes() {
    const MIB: usize = 1 << 20;
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    for number in 0..6 {
        let long = event(format!("e-{number}"), vec![b'x'; MIB]);
        let long = publish(long, "order.paid", fixture.origin, PATIENCE);
        assert!(confirmed(&destination.publish(PublishMode::Window, long).await));
    }
    let mut source = source(&fixture.queue, "points", 200, LEASE).holding(5 * MIB / 2);

    let mut held = vec![next(&mut source).await, next(&mut source).await, next(&mut source).await];

    assert_eq!(fixture.counts("points").await.leased, 3, "the third claim starts below the byte limit");
    let fourth = tokio::time::timeout(std::time::Duration::from_millis(100), source.next()).await;
    assert!(fourth.is_err(), "a fourth delivery arrived before any was acknowledged");
    for delivery in held.drain(..) {
        ack(delivery).await.unwrap();
    }
    for _ in 0..3 {
        ack(next(&mut source).await).await.unwrap();
    }
    assert_eq!(fixture.counts("points").await.ready, 0);
}
