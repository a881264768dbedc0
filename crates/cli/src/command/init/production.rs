//! Writes the settings that a new outbox needs in production: retention and health checks.

use super::draft::Draft;

/// Adds a retention to `[[outbox]]`, which must be the last section, and then writes further sections.
pub fn sections(draft: &mut Draft) {
    draft.add(
        "retention_days = 7    # the relay deletes sent events after this time, which ends their replay",
    );
    draft.add(
        "\n# Consumers keep one deduplication record for each operation, forever. These lines would limit that table's\n\
         # size. The cost: an operation that is written again after 30 days, as in a backfill, is applied again.\n\
         # [inbox]\n# retention_days = 30\n# background_purge = true",
    );
    draft.add(
        "\n# Serves `consign health`, /readyz, /metrics and the web pages. Each process needs its own address.\n\
         # `consign dashboard` prints a link that signs in, with the token in .consign/. Without it, the pages are closed.\n\
         [dashboard]\nlisten = \"127.0.0.1:9185\"",
    );
}
