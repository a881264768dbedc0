//! The lease token, which passes from a claim to its settlement.

use std::fmt;
use std::sync::Arc;

use crate::time::Monotonic;

/// The fencing token of one claim: 128 random bits. A result is stored only if the row still has this token.
///
/// Only a [`ClaimRequest`](crate::lease::ClaimRequest) can create a token, and tokens cannot be cloned.
///
/// ```compile_fail,E0423
/// # use consign_core::lease::LeaseToken;
/// let forged = LeaseToken([0; 16]);
/// ```
#[derive(PartialEq, Eq)]
pub struct LeaseToken([u8; 16]);

impl LeaseToken {
    pub(crate) const fn new(random: [u8; 16]) -> Self {
        Self(random)
    }

    /// Returns the token as a number, for in-memory stores.
    pub const fn bits(&self) -> u128 {
        u128::from_be_bytes(self.0)
    }

    /// Returns the token as it is stored: 32 lower-case hexadecimal digits.
    pub fn to_hex(&self) -> String {
        format!("{:032x}", self.bits())
    }
}

impl fmt::Debug for LeaseToken {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.to_hex())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseState {
    Claimed,
    Renewed,
    /// A renewal has found that the row no longer has this token.
    Lost,
}

/// A token, and the time on the relay's clock until which it is certainly valid.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) token: Arc<LeaseToken>,
    pub(crate) ends: Monotonic,
    pub(crate) state: LeaseState,
    /// Whether a leader has read the row in the order of its table. If its publish fails, the engine may then leave
    /// the row in its place, and hold back later rows (`relay/order/rewind.rs`).
    pub(crate) is_in_sequence: bool,
}
