//! Panics of engines: each is a failure of its seed, told with its place and not printed.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs something; gives what it said when it panicked, and where. What it was working on is left as it was at that moment.
pub fn caught(run: impl FnOnce()) -> Option<String> {
    static LISTENING: Once = Once::new();
    LISTENING.call_once(|| {
        let others = take_hook();
        set_hook(Box::new(move |panic| {
            if CATCHING.get() {
                PLACE.set(panic.location().map(ToString::to_string));
            } else {
                others(panic);
            }
        }));
    });
    CATCHING.set(true);
    let ended = catch_unwind(AssertUnwindSafe(run));
    CATCHING.set(false);
    let said = text(&*ended.err()?);
    Some(match PLACE.take() {
        Some(place) => format!("{said}, at {place}"),
        None => said,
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
    fn a_panic_is_told_with_its_place() {
        let said = caught(|| panic!("number {} is missing", 7)).expect("it panicked");

        assert!(said.starts_with("number 7 is missing, at "), "{said}");
        assert!(said.contains("panics.rs:"), "{said}");
        assert_eq!(caught(|| ()), None);
    }
}
