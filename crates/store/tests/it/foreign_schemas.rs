//! Outbox tables that other projects created. Comments name the public schema that a test is modelled on.

mod ids;
mod tables;
