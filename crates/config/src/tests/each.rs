//! One `[[outbox]]` entry for many outboxes.

use super::*;

fn with_entry(keys: &str) -> String {
    format!("[store]\nurl = \"postgres://app@db/shop\"\n[[outbox]]\n{keys}\n")
}

fn tables(each: &str) -> String {
    with_entry(&format!("each = {each}\ntable = \"outbox_{{each}}\""))
}

fn names(text: &str) -> Vec<String> {
    read(text).unwrap().outboxes.into_iter().map(|outbox| outbox.name).collect()
}

#[test]
fn a_list_or_a_range_gives_one_outbox_per_value() {
    assert_eq!(names(&tables("[\"eu\", 7]")), ["eu", "7"]);
    assert_eq!(names(&tables("\"9..11\"")), ["9", "10", "11"]);
    assert_eq!(names(&tables("\"08..10\"")), ["08", "09", "10"]);
    assert_eq!(names(&tables("\"1..1000\"")).len(), 1000);
}

#[test]
fn the_value_stands_in_the_name_the_url_the_tables_and_the_prefix() {
    let text = with_entry(
        "each = [\"eu\"]\nname = \"tenant-{each}\"\nurl = \"${URL_{each}}\"\ntable = \"retry_{each}\"\n\
         id_prefix = \"{each}-\"\n[outbox.append_only]\ntable = \"events_{each}\"",
    );

    let config = read_with(&text, &[("URL_eu", "postgres://app@db/europe")]).unwrap();

    let outbox = &config.outboxes[0];
    assert_eq!(
        (&*outbox.name, &*outbox.table, outbox.ids.prefix.as_deref()),
        ("tenant-eu", "retry_eu", Some("eu-"))
    );
    assert_eq!(outbox.source.as_ref().unwrap().table.as_str(), "events_eu");
    assert_eq!(outbox.database.as_ref().unwrap().postgres_url().unwrap().path.as_deref(), Some("europe"));
}

#[test]
fn a_value_that_could_change_the_meaning_of_a_name_or_a_url_is_rejected() {
    for value in ["a.b", "a/b", "a@b", "a b", "`a`", "a?x=1", "${HOME}", "<b>", "", "é", &"a".repeat(49)] {
        let errors = error_messages(&tables(&format!("[{value:?}]")));
        assert!(
            matches!(&errors[..], [only] if only.contains("outbox[0].each") && only.contains("not a valid value")),
            "{errors:?}"
        );
    }
}

#[test]
fn each_mistake_is_reported_once() {
    for (text, error) in [
        (tables("[]"), "the list is empty"),
        (tables("[\"eu\", \"EU\"]"), "listed twice"),
        (tables("\"5..1\""), "is not a range"),
        (tables("\"eu\""), "is not a range"),
        (tables("\"0..4294967295\""), "at most 1000 outboxes"),
        (with_entry("each = \"1..50\""), "outbox[0].table: is the same for all values"),
        (tables("\"1..50\"") + "name = \"tenant\"", "outbox[0].name: is the same for all values"),
        (tables("\"1..50\"") + "id_prefix = \"t{each}\"", "not a valid id prefix"),
        (tables("\"1..50\"") + "[[outbox]]\non_sent = \"forget\"", "outbox[1].on_sent"),
        (tables("[1]") + "[inbox]\npush_outbox = \"pushes\"", "inbox.push_outbox: unknown name"),
    ] {
        let errors = error_messages(&text);
        assert!(matches!(&errors[..], [only] if only.contains(error)), "{error}: {errors:?}");
    }
}

#[test]
fn a_huge_entry_is_rejected_before_it_is_copied() {
    let errors =
        error_messages(&with_entry(&format!("each = '1..1000'\ntable = '{}{{each}}'", "t".repeat(40_000))));

    assert!(errors.iter().any(|error| error.contains("exceed 32 MiB")));
    assert!(errors.len() <= 2, "{} errors", errors.len());
}

#[test]
fn a_reload_may_add_and_remove_outboxes_but_not_change_one() {
    let difference =
        |after: &str| read(&tables("[1, 2]")).unwrap().written.difference(&read(after).unwrap().written);

    let changes = ["outbox \"3\" added", "outbox \"1\" removed"].map(str::to_owned).into();
    assert_eq!(difference(&tables("\"2..3\"")), Difference::Changeable(changes));
    assert_eq!(difference(&tables("[2, 1]")), Difference::Changeable(Vec::new()));
    assert_eq!(
        difference(&(tables("[1, 2, 3]") + "on_sent = \"delete\"")),
        Difference::NeedsRestart(vec!["outbox[0].on_sent".into()])
    );
}

#[test]
fn outboxes_whose_urls_lead_to_one_table_are_rejected() {
    let read = |outboxes: &str| {
        let text = format!("store.url = 'mysql://app@localhost/shop'\n{outboxes}");
        crate::Config::read("consign.toml", &text, ".".as_ref(), &crate::Environment::default())
    };
    let is_shared = |second: &str| {
        let error = read(&format!("[[outbox]]\n[[outbox]]\nname = 'other'\n{second}")).err();
        error.inspect(|error| assert!(error.to_string().contains("but the same table"), "{error}")).is_some()
    };

    let error = read(
        "[[outbox]]\neach = [1, 2]\nname = 't{each}'\nurl = 'mysql://db/t{each}'\ntable = 'shared.events'",
    );

    assert!(error.unwrap_err().to_string().contains("different URLs, but the same table"));
    assert!(is_shared("url = 'mysql://app@127.0.0.1:3306/shop'"));
    assert!(!is_shared("url = 'mysql://app@127.0.0.1:3306/shop'\ntable = 'other'"));
}
