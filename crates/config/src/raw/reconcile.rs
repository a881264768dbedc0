//! The unvalidated `[reconcile]` and `[database.NAME]` sections.

use std::collections::BTreeMap;

sections! {
    pub struct RawDatabase {
        pub config: Option<String>,
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub time_zone: Option<String>,
        pub schema: Option<String>,
        pub pooled: bool,
    }

    pub struct RawReconcile {
        pub every_minutes: Option<u64>,
        pub grace_seconds: u64 = 900,
        pub rows_per_second: u64 = 10_000,
        pub work_folder: Option<String>,
        pub fed_by_others: Vec<String>,
        pub since: BTreeMap<String, String>,
        pub check: Vec<RawCheck>,
    }

    pub struct RawCheck {
        pub name: Option<String>,
        pub left: Option<RawSide>,
        pub right: Option<RawSide>,
        pub repair: Option<String>,
    }

    pub struct RawSide {
        pub table: Option<String>,
        pub events: Option<String>,
        pub database: Option<String>,
        #[serde(rename = "where")]
        pub condition: Option<String>,
        pub at: Option<String>,
        pub key: Option<String>,
        pub value: Option<String>,
        pub sum: Option<String>,
    }
}
