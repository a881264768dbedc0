//! The unvalidated sections for the embedded queue.

sections! {
    pub struct Keys {
        /// Required. The queue file.
        pub path: Option<String>,
        /// The queues that must exist, each with the keys below.
        pub queue: Vec<RawQueue>,
    }

    pub struct RawQueue {
        /// Required. The queue's name.
        pub name: Option<String>,
        /// Exact route keys, or `prefix*`.
        pub bindings: Vec<String>,
    }
}
