//! Tests of the proxy and of the waiting functions.

mod proxy;
mod waiting;
