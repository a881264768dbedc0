//! What differs between Unix and Windows. Both modules have the same items.
//!
//! Windows is a platform for development. `main` leaves out its unsupported commands, and the notifications for
//! systemd.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;
