//! Random numbers for lease tokens and retry jitter.

use consign_core::time::RandomSource;

/// Reads each random value from the operating system, so a cloned VM or a fork never repeats a lease token.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDraw;

impl RandomSource for SystemDraw {
    fn bits(&mut self) -> [u8; 16] {
        let mut bits = [0; 16];
        getrandom::fill(&mut bits)
            .expect("the operating system provides no random numbers, which lease tokens require");
        bits
    }
}
