//! Deliberately wrong inbox behaviour, used by mutation tests that disable a safeguard.

use super::{Concluded, Processed, Unit, conclude};

impl<R, H> Concluded<R, H> {
    /// Without `hint-is-checked`: trusts the filter's hint and does not read the marker.
    pub(crate) fn believed(unit: Unit<R, H>) -> Self {
        let Unit { delivery, operation, handler } = unit;
        let result = conclude(Ok(Processed::Duplicate.into()), delivery.message, delivery.receipt);
        Self { result, operation, handler }
    }
}
