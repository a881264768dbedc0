//! `[api]`: retention of idempotent API requests, whichever language the API is written in.

use std::time::Duration;

use consign::idempotency::IdempotencySettings;

use super::store::{DAYS_MAX, days};
use crate::checker::Checker;
use crate::raw::RawApi;

pub fn read_api(checker: &mut Checker<'_>, raw: &RawApi) -> IdempotencySettings {
    let mut settings = IdempotencySettings::default();
    let token_days = checker.within("api.token_days", raw.token_days, 1..=DAYS_MAX);
    settings.markers_kept = days(token_days);
    settings.answers_kept =
        Duration::from_hours(checker.within("api.answer_hours", raw.answer_hours, 1..=token_days * 24));
    settings
}
