//! Two breadth-first searches: one for very large state spaces, and one for the shortest counterexample.
//!
//! Both identify states exactly, whereas stateright's fingerprints can collide. The first stores only a
//! 64-bit code per state, which takes about twelve bytes.

use std::collections::HashSet;
use std::hash::Hash;

use stateright::{Expectation, Model};

/// A model whose states fit into 64 bits.
pub trait Compact: Model {
    /// Encodes a state as a unique number.
    fn code(&self, state: &Self::State) -> u64;
    /// Decodes a state.
    fn state(&self, code: u64) -> Self::State;
}

/// The result of an exhaustive search.
#[derive(Debug)]
pub struct Exhausted {
    /// Number of distinct states.
    pub states: u64,
    /// Whether each property holds, in the model's order.
    pub holds: Vec<bool>,
}

/// Visits every reachable state.
pub fn exhaust<M: Compact>(model: &M) -> Exhausted {
    let properties = model.properties();
    let mut seen = Codes::new();
    let mut frontier: Vec<u64> = Vec::new();
    for state in model.init_states() {
        let code = model.code(&state);
        if seen.insert(code) {
            frontier.push(code);
        }
    }
    let mut met = vec![false; properties.len()];
    let mut actions = Vec::new();
    let mut next_frontier = Vec::new();
    while !frontier.is_empty() {
        for code in frontier.drain(..) {
            let state = model.state(code);
            model.actions(&state, &mut actions);
            for action in actions.drain(..) {
                let Some(next) = model.next_state(&state, action) else { continue };
                for (property, met) in properties.iter().zip(&mut met).filter(|(_, met)| !**met) {
                    let condition = (property.condition)(model, &next);
                    *met = condition == (property.expectation == Expectation::Sometimes);
                }
                let code = model.code(&next);
                if seen.insert(code) {
                    next_frontier.push(code);
                }
            }
        }
        std::mem::swap(&mut frontier, &mut next_frontier);
    }
    let holds = properties
        .iter()
        .zip(met)
        .map(|(property, met)| met == (property.expectation == Expectation::Sometimes))
        .collect();
    Exhausted { states: seen.len as u64, holds }
}

/// A violated property and the steps that lead to the violation.
#[derive(Debug)]
pub struct Found<A> {
    pub property: &'static str,
    pub actions: Vec<A>,
}

/// Returns the shortest path to a state that violates an invariant, or `None` if there is no such state.
pub fn shortest<M>(model: &M) -> Option<Found<M::Action>>
where
    M: Model,
    M::State: Clone + Hash + Eq,
    M::Action: Clone,
{
    let properties = model.properties();
    let always: Vec<_> =
        properties.iter().filter(|property| property.expectation == Expectation::Always).collect();
    let mut seen: HashSet<M::State> = HashSet::new();
    let mut reached: Vec<Reached<M::State, M::Action>> = Vec::new();
    for state in model.init_states() {
        seen.insert(state.clone());
        reached.push((state, None));
    }
    let mut index = 0;
    let mut actions = Vec::new();
    while index < reached.len() {
        let state = reached[index].0.clone();
        if let Some(broken) = always.iter().find(|property| !(property.condition)(model, &state)) {
            return Some(Found { property: broken.name, actions: path_to(&reached, index) });
        }
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            let Some(next) = model.next_state(&state, action.clone()) else { continue };
            if seen.insert(next.clone()) {
                reached.push((next, Some((index, action))));
            }
        }
        index += 1;
    }
    None
}

/// A state, with the index of its predecessor and the action between them.
type Reached<S, A> = (S, Option<(usize, A)>);

fn path_to<S, A: Clone>(reached: &[Reached<S, A>], index: usize) -> Vec<A> {
    let mut actions = Vec::new();
    let mut index = index;
    while let Some((before, action)) = &reached[index].1 {
        actions.push(action.clone());
        index = *before;
    }
    actions.reverse();
    actions
}

/// A hash set of state codes that uses linear probing.
struct Codes {
    slots: Vec<u64>,
    len: usize,
}

/// Marks an empty slot. No state has this code.
const FREE: u64 = u64::MAX;

impl Codes {
    fn new() -> Self {
        Self { slots: vec![FREE; 1 << 16], len: 0 }
    }

    /// Inserts a code and returns true if it was not present.
    fn insert(&mut self, code: u64) -> bool {
        assert_ne!(code, FREE, "the code u64::MAX is reserved for empty slots");
        if (self.len + 1) * 4 > self.slots.len() * 3 {
            self.grow();
        }
        let new = put(&mut self.slots, code);
        self.len += usize::from(new);
        new
    }

    fn grow(&mut self) {
        let mut slots = vec![FREE; self.slots.len() * 2];
        for &code in self.slots.iter().filter(|code| **code != FREE) {
            put(&mut slots, code);
        }
        self.slots = slots;
    }
}

fn put(slots: &mut [u64], code: u64) -> bool {
    let mask = slots.len() - 1;
    let mixed = (code ^ code >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut index = usize::try_from(mixed >> 20).expect("usize has 64 bits") & mask;
    loop {
        if slots[index] == FREE {
            slots[index] = code;
            return true;
        }
        if slots[index] == code {
            return false;
        }
        index = (index + 1) & mask;
    }
}
