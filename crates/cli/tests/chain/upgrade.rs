//! Upgrades from the tables and queue files of released versions.

mod format1;
mod format2;
