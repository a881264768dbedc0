package consign

import (
	"context"
	"database/sql"
	"fmt"
	"time"
)

// InboxOption configures an [Inbox]. The functions that return one panic if their argument is invalid.
type InboxOption func(*inboxOptions)

type inboxOptions struct {
	failures    failures
	skipUnknown bool
	txOptions   sql.TxOptions
	around      Hook
}

// Hook surrounds an attempt. It must either call attempt, with ctx or a context derived from it, or return an error.
type Hook func(ctx context.Context, message Metadata, attempt func(context.Context)) error

// WithAround sets the hook around each attempt. It starts before the inbox takes a connection, so it can select a
// tenant's database for a [Driver] that reads the context. [Inbox.Once] and the test helpers do not call it.
func WithAround(hook Hook) InboxOption {
	return func(o *inboxOptions) { o.around = hook }
}

// WithAttemptsMax sets the number of counted failures after which [Inbox.Handle] rejects a message. It must be
// at least 1. The default is 8.
func WithAttemptsMax(attempts int) InboxOption {
	if attempts < 1 {
		panic(fmt.Sprintf("consign: the limit of attempts is %d, but must be at least 1", attempts))
	}
	return func(o *inboxOptions) { o.failures.attemptsMax = attempts }
}

// WithRetryDelay sets the wait after a message's first failure, which doubles with each further failure. The
// default is one second.
func WithRetryDelay(delay time.Duration) InboxOption {
	checkRetryDelay(delay)
	return func(o *inboxOptions) { o.failures.delay = delay }
}

// WithRetryDelayMax sets the longest wait after a failure. The default is 30 seconds.
func WithRetryDelayMax(delay time.Duration) InboxOption {
	checkRetryDelay(delay)
	return func(o *inboxOptions) { o.failures.delayMax = delay }
}

func checkRetryDelay(delay time.Duration) {
	if delay < 0 {
		panic(fmt.Sprintf("consign: the retry delay is %s, but must not be negative", delay))
	}
}

// SkipUnknownTypes acknowledges messages whose type has no handler, without a marker. By default they fail.
func SkipUnknownTypes() InboxOption {
	return func(o *inboxOptions) { o.skipUnknown = true }
}

// WithIsolation sets the isolation level of the inbox's transactions: read committed, repeatable read or
// serializable. The default is the connection's.
func WithIsolation(level sql.IsolationLevel) InboxOption {
	switch level {
	case sql.LevelDefault, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable:
		return func(o *inboxOptions) { o.txOptions.Isolation = level }
	}
	panic(fmt.Sprintf("consign: invalid isolation %q: use read committed, repeatable read or serializable", level))
}

// HandlerOption tells [On] that something unusual is intended, which turns off its warning.
type HandlerOption int

const (
	// SharedKey means that the handler's key template is that of another event type, so that only the first
	// message of either type is applied.
	SharedKey HandlerOption = iota + 1
	// OptionalFingerprint means that a payload may have none of the fingerprint's names.
	OptionalFingerprint
	// OptionalTransaction means that the handler may succeed without using its transaction.
	OptionalTransaction
)
