//! Catches engine panics, so that each is reported as a failure of its seed instead of being printed.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static LOCATION: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Calls `run` and, if it panics, returns the message and source location. No state is rolled back.
pub fn caught(run: impl FnOnce()) -> Option<String> {
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(|| {
        let previous_hook = take_hook();
        set_hook(Box::new(move |panic| {
            if CATCHING.get() {
                LOCATION.set(panic.location().map(ToString::to_string));
            } else {
                previous_hook(panic);
            }
        }));
    });
    CATCHING.set(true);
    let ended = catch_unwind(AssertUnwindSafe(run));
    CATCHING.set(false);
    let message = text(&*ended.err()?);
    Some(match LOCATION.take() {
        Some(location) => format!("{message}, at {location}"),
        None => message,
    })
}

fn text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("an engine panicked").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_reported_with_its_location() {
        let message = caught(|| panic!("number {} is missing", 7)).expect("the closure panicked");

        assert!(message.starts_with("number 7 is missing, at "), "{message}");
        assert!(message.contains("panics.rs:"), "{message}");
        assert_eq!(caught(|| ()), None);
    }
}
