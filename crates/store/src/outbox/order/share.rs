//! Decides which partitions a relay keeps, acquires and releases.
//!
//! In ordered mode, each aggregate belongs to one *partition*, and a relay claims only from the partitions that it
//! has leased. This file does no I/O: `ordered/partition.rs` reads the leases and applies the changes.

use std::collections::BTreeSet;

/// One row of the partition table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    pub number: u16,
    pub holder: Holder,
}

/// The holder of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The partition is unassigned, or its lease has expired.
    Nobody,
    /// This relay holds the partition, with a token that it knows.
    Me,
    /// Another relay holds the partition.
    Other,
}

/// The changes that a relay makes to its partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebalance {
    /// The partitions to keep, with their current tokens.
    pub keep: Vec<u16>,
    /// The partitions to acquire, with a new token.
    pub take: Vec<u16>,
    /// The partitions to release.
    pub give: Vec<u16>,
}

/// Computes the changes for the relay `me`, given the names of all live relays.
///
/// Each relay's share follows from the names alone, so the shares add up without coordination. A relay above
/// its share releases partitions, and a relay below its share acquires free ones.
pub fn rebalance(slots: &[Slot], relays: &BTreeSet<String>, me: &str) -> Rebalance {
    let share = share(slots.len(), relays, me);
    let of = |holder| slots.iter().filter(move |slot| slot.holder == holder).map(|slot| slot.number);
    let mut keep: Vec<u16> = of(Holder::Me).collect();
    let give = keep.split_off(share.min(keep.len()));
    let take = of(Holder::Nobody).take(share - keep.len()).collect();
    Rebalance { keep, take, give }
}

/// Returns how many partitions `me` should hold. The remainder goes to the relays whose names sort first: 8
/// partitions among 3 relays give 3, 3 and 2.
fn share(slots: usize, relays: &BTreeSet<String>, me: &str) -> usize {
    let others = relays.iter().filter(|relay| *relay != me).count();
    let before = relays.iter().filter(|relay| relay.as_str() < me).count();
    let relays = others + 1;
    slots / relays + usize::from(before < slots % relays)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates relays that rebalance one after another.
    struct World {
        slots: Vec<Option<&'static str>>,
        relays: BTreeSet<String>,
    }

    impl World {
        fn new(partitions: usize) -> Self {
            Self { slots: vec![None; partitions], relays: BTreeSet::new() }
        }

        fn tick(&mut self, me: &'static str) -> Rebalance {
            self.relays.insert(me.into());
            let slots: Vec<Slot> = (0_u16..)
                .zip(&self.slots)
                .map(|(number, holder)| {
                    let holder = match holder {
                        None => Holder::Nobody,
                        Some(holder) if *holder == me => Holder::Me,
                        Some(_) => Holder::Other,
                    };
                    Slot { number, holder }
                })
                .collect();
            let result = rebalance(&slots, &self.relays, me);
            for number in &result.take {
                self.slots[usize::from(*number)] = Some(me);
            }
            for number in &result.give {
                self.slots[usize::from(*number)] = None;
            }
            result
        }

        fn crash(&mut self, relay: &str) {
            self.relays.remove(relay);
            for slot in self.slots.iter_mut().filter(|slot| **slot == Some(relay)) {
                *slot = None;
            }
        }

        fn count(&self, relay: &str) -> usize {
            self.slots.iter().filter(|slot| **slot == Some(relay)).count()
        }
    }

    #[test]
    fn one_relay_takes_everything_and_then_keeps_it() {
        let mut world = World::new(64);

        assert_eq!(world.tick("a").take.len(), 64);
        let again = world.tick("a");

        assert_eq!((again.keep.len(), again.take.len(), again.give.len()), (64, 0, 0));
    }

    #[test]
    fn relays_reach_their_shares_within_two_rebalances() {
        let mut world = World::new(64);
        for _ in 0..2 {
            for relay in ["a", "b"] {
                world.tick(relay);
            }
        }
        assert_eq!(["a", "b"].map(|relay| world.count(relay)), [32; 2]);

        for _ in 0..2 {
            for relay in ["c", "a", "d", "b"] {
                world.tick(relay);
            }
        }
        assert_eq!(["a", "b", "c", "d"].map(|relay| world.count(relay)), [16; 4]);

        for relay in ["a", "c", "d"] {
            world.crash(relay);
        }
        world.tick("b");
        assert_eq!(world.count("b"), 64);
    }

    #[test]
    fn shares_differ_by_one_at_most_and_leave_nothing_free() {
        for partitions in [1, 2, 5, 16, 64] {
            let mut world = World::new(partitions);
            for _ in 0..3 {
                for relay in ["x", "a", "m"] {
                    world.tick(relay);
                }
            }

            let counts = ["a", "m", "x"].map(|relay| world.count(relay));
            assert_eq!(counts.iter().sum::<usize>(), partitions, "{counts:?}");
            assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        }
    }

    #[test]
    fn what_another_relay_holds_is_never_touched() {
        let slots = [Holder::Other, Holder::Me, Holder::Nobody, Holder::Other];
        let slots: Vec<Slot> = (0..).zip(slots).map(|(number, holder)| Slot { number, holder }).collect();
        let relays = BTreeSet::from(["a".to_owned(), "b".to_owned()]);

        let result = rebalance(&slots, &relays, "a");

        assert_eq!(result, Rebalance { keep: vec![1], take: vec![2], give: vec![] });
    }
}
