//! The relay engine, driven by inputs.

mod blame;
mod circuit;
mod claiming;
mod doubt;
mod drain;
mod handover;
mod losses;
mod ordering;
mod outcome;
mod providers;
mod publishing;
mod reconfiguring;
mod settling;
mod suspect;
mod sweeping;
