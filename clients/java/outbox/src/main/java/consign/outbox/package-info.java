/**
 * Writes events to consign's transactional outbox, and consumes them idempotently. Start with a
 * {@link consign.outbox.Store} or a {@link consign.outbox.SpringStore}, and an {@link consign.outbox.Inbox}.
 */
package consign.outbox;
