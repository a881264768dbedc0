//! The rings of slots behind the dashboard's charts.

use std::time::Duration;

use consign_store::Schema;
use consign_store::history::Numbers;

use crate::site::{Place, Site};

on_every_database!(counts_add_up_levels_keep_their_peak_and_an_old_turn_is_overwritten);

async fn counts_add_up_levels_keep_their_peak_and_an_old_turn_is_overwritten(place: Place) {
    const WEEK: Duration = Duration::from_hours(7 * 24);
    let site = Site::empty(place).await;
    let database = site.database().await;
    let sample = |published, waiting| Numbers::from([("published", published), ("waiting", waiting)]);
    let missing = database.add_history(&[(Duration::ZERO, &sample(1, 1))]).await.unwrap_err();
    assert!(missing.to_string().contains("consign migrate"), "{missing}");
    Schema::new(database.clone()).with_operations().apply().await.unwrap();
    // A week is a whole number of turns of each ring. These samples fill the slots of the next two minutes.
    let old = sample(1000, 1000);
    let earlier: Vec<_> =
        (0..12).map(|step| (WEEK.saturating_sub(Duration::from_secs(10 * step)), &old)).collect();
    database.add_history(&earlier).await.unwrap();
    let rows = database.history().await.unwrap().len();

    database.add_history(&[(Duration::ZERO, &sample(1, 4)), (Duration::ZERO, &sample(2, 7))]).await.unwrap();
    database.add_history(&[(Duration::ZERO, &sample(10, 5))]).await.unwrap();
    database.add_history(&[(Duration::ZERO, &Numbers::from([("published", 20)]))]).await.unwrap();

    let mut slots = database.history().await.unwrap();
    assert_eq!(slots.len(), rows);
    slots.retain(|slot| slot.read_at < slot.began + WEEK / 2);
    for step in [10, 300, 3600].map(Duration::from_secs) {
        let all = |column| {
            slots.iter().filter(|slot| slot.step == step).filter_map(move |slot| slot.numbers.get(column))
        };
        assert_eq!(
            (all("published").sum::<u64>(), all("waiting").max(), all("queued").max()),
            (33, Some(&7), None)
        );
    }
}
