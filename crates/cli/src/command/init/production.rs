//! Writes the settings that a new outbox needs in production: retention, order and health checks.

use super::Arguments;
use super::draft::Draft;

/// Adds a retention to `[[outbox]]`, which must be the last section, and then writes further sections.
pub fn sections(draft: &mut Draft, arguments: &Arguments) -> anyhow::Result<()> {
    draft.add(
        "retention_days = 7    # the relay deletes sent events after this time, which ends their replay",
    );
    draft.is_ordered = ask_about_order(draft, arguments)?;
    if draft.is_ordered {
        draft.add(
            "\n# Publishes the events of each aggregate_id one at a time. A failed event holds back the later ones.\n\
             [relay]\nmode = \"ordered\"",
        );
    } else {
        draft.add("# Events are published in no order. docs/guides/ordering.md shows how to keep one.");
    }
    draft.add(
        "\n# Consumers keep one deduplication record for each operation, forever. These lines would limit that table's\n\
         # size. The cost: an operation that is written again after 30 days, as in a backfill, is applied again.\n\
         # [inbox]\n# retention_days = 30\n# background_purge = true\n\
         # purge_scope = \"own\"    # keeps the records of other services",
    );
    draft.add(
        "\n# Serves `consign health`, /readyz, /metrics and the web pages. Each process needs its own address.\n\
         [dashboard]\nlisten = \"127.0.0.1:9185\"",
    );
    Ok(())
}

fn ask_about_order(draft: &Draft, arguments: &Arguments) -> anyhow::Result<bool> {
    const QUESTION: &str = "Must the events of one aggregate, such as an order, arrive in the order of their INSERTs? \
         A failed or delayed event then holds back the later ones (yes or no)";
    // A script does not get a mode that it has not asked for.
    let given = arguments.ordered.as_deref().or_else(|| (!draft.can_ask()).then_some("no"));
    loop {
        match draft.ask(given, QUESTION, "--ordered yes", Some("yes"))?.to_ascii_lowercase().as_str() {
            "yes" | "y" => return Ok(true),
            "no" | "n" => return Ok(false),
            _ => eprintln!("Answer yes or no."),
        }
    }
}
