//! The unvalidated sections for the embedded queue.

sections! {
    pub struct Keys {
        pub path: Option<String>,
        pub queue: Vec<RawQueue>,
    }

    pub struct RawQueue {
        pub name: Option<String>,
        pub bindings: Vec<String>,
    }
}
