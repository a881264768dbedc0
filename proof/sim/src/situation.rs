//! Counts how often rare situations are reached, because a run proves nothing about a situation it never
//! reaches.
//!
//! Relays and consumers each declare a list with [`situations!`](crate::situations); [`GROUPS`] joins the
//! lists.

use std::fmt;

use crate::{inbox, push, source, world};

/// The name and description of a situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: &'static str,
    pub meaning: &'static str,
}

pub const GROUPS: [&[Entry]; 2] = [world::situations::SITUATIONS, inbox::situations::SITUATIONS];

/// The length of [`GROUPS`] is part of its public type, so further lists are added here.
const ALL_GROUPS: [&[Entry]; 5] = [
    GROUPS[0],
    GROUPS[1],
    source::situations::SITUATIONS,
    world::order::SITUATIONS,
    push::situations::SITUATIONS,
];

/// Maximum number of situations.
const SITUATIONS_MAX: usize = 224;

pub trait Situation: Copy {
    /// Returns the index of the situation across all groups.
    fn place(self) -> usize;
}

/// Returns the index of the first situation in a group.
pub const fn base(group: usize) -> usize {
    let mut before = 0;
    let mut next = 0;
    while next < group {
        before += ALL_GROUPS[next].len();
        next += 1;
    }
    before
}

/// Returns all situations in index order.
pub fn all() -> impl Iterator<Item = &'static Entry> {
    ALL_GROUPS.iter().copied().flatten()
}

/// The number of times each situation was reached.
#[derive(Clone, PartialEq, Eq)]
pub struct Coverage([u64; SITUATIONS_MAX]);

impl Default for Coverage {
    fn default() -> Self {
        const { assert!(base(ALL_GROUPS.len()) <= SITUATIONS_MAX, "too many situations: raise SITUATIONS_MAX") };
        Self([0; SITUATIONS_MAX])
    }
}

impl fmt::Debug for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.counts().map(|(entry, count)| (entry.name, count))).finish()
    }
}

impl Coverage {
    /// Counts one occurrence of the situation.
    pub fn meet(&mut self, situation: impl Situation) {
        self.0[situation.place()] += 1;
    }

    pub fn meet_if(&mut self, condition: bool, situation: impl Situation) {
        if condition {
            self.meet(situation);
        }
    }

    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Self) {
        for (sum, count) in self.0.iter_mut().zip(other.0) {
            *sum += count;
        }
    }

    /// Adds the counts of one group of another run.
    pub(crate) fn merge_group(&mut self, other: &Self, group: usize) {
        for place in base(group)..base(group + 1) {
            self.0[place] += other.0[place];
        }
    }

    pub fn counts(&self) -> impl Iterator<Item = (&'static Entry, u64)> {
        all().zip(self.0)
    }
}

/// Declares an enum of situations and the list of their names and descriptions.
#[macro_export]
macro_rules! situations {
    ($group:literal, $($situation:ident $name:literal $meaning:literal,)+) => {
        /// A rare situation that a run can reach.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Met {
            $(#[doc = $meaning] $situation,)+
        }

        pub const SITUATIONS: &[$crate::situation::Entry] =
            &[$($crate::situation::Entry { name: $name, meaning: $meaning },)+];

        impl $crate::situation::Situation for Met {
            fn place(self) -> usize {
                const BASE: usize = $crate::situation::base($group);
                BASE + self as usize
            }
        }
    };
}
