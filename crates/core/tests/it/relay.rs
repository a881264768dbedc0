//! The relay engine, driven by inputs.

mod circuit;
mod claiming;
mod drain;
mod handover;
mod long_handlers;
mod ordering;
mod outcome;
mod pausing;
mod poison;
mod providers;
mod publishing;
mod pushes;
mod reach;
mod reconfiguring;
mod refusals;
mod rejected_status;
mod renewals;
mod route_circuit;
mod route_outages;
mod settling;
mod sizing;
mod sweeping;
mod system;
mod unbound_types;
mod unknown_outcomes;
