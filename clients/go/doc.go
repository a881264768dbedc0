// Package consign writes events to consign's transactional outbox, and consumes them idempotently.
//
// A [Store] gives access to consign's tables through database/sql. The package pgxstore has one for pgx, and
// the module consign-outbox/gormstore has one for GORM. [Store.Emit] writes an event in your transaction.
//
// An [Inbox] runs each handler once per business key, for messages that consign pushes ([Inbox.HTTPHandler]) or
// that you read from a broker ([Inbox.Handle]). [Inbox.Once] does the same for code in an existing consumer.
// The package consigntest has the test helpers.
package consign
