//! `each`: one `[[outbox]]` entry that stands for many outboxes.
//!
//! For example, `each = ["eu", "us"]` with `table = "outbox_{each}"` gives two outboxes. Entries are expanded
//! before they are validated.

use std::collections::BTreeSet;

use crate::checker::Checker;
use crate::raw::{Each, RawOutbox, Word};

/// Maximum number of outboxes in a config that uses `each`.
const OUTBOXES_MAX: usize = 1000;
const VALUE_BYTES_MAX: usize = 48;
/// Maximum size of all copies of one entry.
const COPIED_BYTES_MAX: usize = 32 << 20;
const PLACEHOLDER: &str = "{each}";

/// Replaces each entry that has `each` with one entry per value. Without any entry, there is one outbox with the
/// standard names. Tells `checker` which entry each outbox comes from.
pub fn expand(checker: &mut Checker<'_>, entries: Vec<RawOutbox>) -> Vec<RawOutbox> {
    let mut outboxes = Vec::new();
    for (index, mut entry) in entries.into_iter().enumerate() {
        let key = format!("outbox[{index}]");
        if let Some(each) = entry.each.take() {
            if !checker.has(&format!("{key}.name")) {
                entry.name = PLACEHOLDER.into();
            }
            let room = OUTBOXES_MAX.saturating_sub(outboxes.len());
            let mut values = checker.valid(&format!("{key}.each"), values(each, room)).unwrap_or_default();
            if !check_placeholders(checker, &key, &entry) || !check_size(checker, &key, &entry, values.len())
            {
                // The config is invalid. One outbox is enough to find the other errors of the entry.
                values.truncate(1);
            }
            outboxes.extend(values.iter().map(|value| instance(&entry, value)));
        } else {
            outboxes.push(entry);
        }
        checker.outbox_entries.resize(outboxes.len(), index);
    }
    if outboxes.is_empty() {
        outboxes.push(RawOutbox::default());
    }
    outboxes
}

/// Validates the values of `each`. `room` is the number of outboxes that the config can still have.
fn values(each: Each, room: usize) -> Result<Vec<String>, String> {
    let values = match each {
        Each::List(words) => words.into_iter().map(|Word(word)| word).collect(),
        Each::Range(text) => range(&text, room + 1).ok_or_else(|| {
            format!("{text:?} is not a range: write the first and the last number, as in \"1..64\" or \"00..63\", or a list")
        })?,
    };
    if values.is_empty() {
        return Err("the list is empty: add a value, or remove this [[outbox]]".into());
    }
    if values.len() > room {
        return Err(format!(
            "a config can have at most {OUTBOXES_MAX} outboxes: divide them between several configs"
        ));
    }

    // These characters have no meaning in a URL, a path, a route key or a quoted identifier.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let mut seen = BTreeSet::new();
    for value in &values {
        if !(1..=VALUE_BYTES_MAX).contains(&value.len()) || !value.bytes().all(is_plain) {
            return Err(format!(
                "{value:?} is not a valid value: use 1 to {VALUE_BYTES_MAX} letters, digits, hyphens and underscores"
            ));
        }
        if !seen.insert(value.to_ascii_lowercase()) {
            return Err(format!("{value:?} is listed twice: values must differ in more than their case"));
        }
    }
    Ok(values)
}

/// Returns up to `most` numbers of a range such as `00..63`, padded to the length of the first.
fn range(text: &str, most: usize) -> Option<Vec<String>> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|_| !digits.starts_with('+'));
    let (first, last) = text.split_once("..")?;
    let width = first.len();
    let numbers = Some(number(first)?..=number(last)?).filter(|numbers| !numbers.is_empty())?;
    Some(numbers.take(most).map(|number| format!("{number:0width$}")).collect())
}

/// Returns whether the outboxes of the entry will differ in their names and tables.
fn check_placeholders(checker: &mut Checker<'_>, key: &str, entry: &RawOutbox) -> bool {
    let varies = |text: &str| text.contains(PLACEHOLDER);
    let has_own_databases = entry.url.as_deref().is_some_and(varies);
    let source = entry.source.as_ref().and_then(|source| source.table.as_deref());
    let append_only = entry.append_only.as_ref().map(|table| table.table.as_str());
    let tables =
        [("table", Some(entry.table.as_str())), ("source.table", source), ("append_only.table", append_only)];
    let prefix = entry.id_prefix.as_deref().filter(|prefix| !prefix.is_empty());
    let always = [("name", Some(entry.name.as_str())), ("id_prefix", prefix)];
    let mut is_valid = true;
    for (name, text) in always.into_iter().chain(tables.into_iter().filter(|_| !has_own_databases)) {
        if text.is_some_and(|text| !varies(text)) {
            let or_url = if name.ends_with("table") { ", or into url" } else { "" };
            let text = format!("is the same for all values of `each`: put {PLACEHOLDER} into it{or_url}");
            checker.reject(&format!("{key}.{name}"), text);
            is_valid = false;
        }
    }
    is_valid
}

/// Returns whether the entry is small enough to be copied for each value.
fn check_size(checker: &mut Checker<'_>, key: &str, entry: &RawOutbox, copies: usize) -> bool {
    let bytes = serde_json::to_vec(entry).map_or(0, |json| json.len());
    let fits = bytes.saturating_mul(copies) <= COPIED_BYTES_MAX;
    if !fits {
        let limit = COPIED_BYTES_MAX >> 20;
        let text =
            format!("{copies} copies of this entry of {bytes} bytes exceed {limit} MiB: shorten its values");
        checker.reject(&format!("{key}.each"), text);
    }
    fits
}

/// Returns a copy of the entry with `value` in place of `{each}`.
fn instance(entry: &RawOutbox, value: &str) -> RawOutbox {
    let mut outbox = entry.clone();
    let RawOutbox { name, table, url, password_file, id_prefix, source, append_only, .. } = &mut outbox;
    let texts = [Some(name), Some(table), url.as_mut(), password_file.as_mut(), id_prefix.as_mut()];
    let source_tables = [
        source.as_mut().and_then(|source| source.table.as_mut()),
        append_only.as_mut().map(|source| &mut source.table),
    ];
    for text in texts.into_iter().chain(source_tables).flatten() {
        *text = text.replace(PLACEHOLDER, value);
    }
    outbox
}
