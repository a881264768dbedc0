//! What operators ask and decide. Commands and pages both come here, so that they give the same answers and keep the same guards.
//!
//! - *Asking*: [`trace`] follows one event, [`reconcile`] compares all of them, [`doctor`] inspects the parts, and [`rehearsal`]
//!   shows what a message would do. [`stuck`] groups what waits by its last error.
//! - *Deciding*: [`dead`] letters, doubtful [`effects`]; [`horizon`] says why what is old does not come again unasked.
//! - [`places`] opens the databases of this service and of others, `reach` knows where a route leads, [`age`] reads ages.

pub mod age;
pub mod dead;
pub mod doctor;
pub mod effects;
pub mod horizon;
pub mod output;
pub mod places;
mod reach;
pub mod reconcile;
pub mod rehearsal;
pub mod stuck;
pub mod trace;
