package consign

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// OnceOption configures a call of [Inbox.Once] or [Inbox.OnceIn].
type OnceOption func(*onceOptions)

type onceOptions struct {
	values    any
	messageID string
}

// WithValues gives the values that a duplicate must share, as a map or a struct for [json.Marshal]. By default
// nothing is compared.
func WithValues(values any) OnceOption {
	return func(o *onceOptions) { o.values = values }
}

// WithMessageID stores the message's id in the marker, where consign trace finds it.
func WithMessageID(id string) OnceOption {
	return func(o *onceOptions) { o.messageID = id }
}

// Once runs work in a transaction with the marker of the business key, unless the key was applied before. It
// returns true if work ran, and false for a duplicate. It joins a transaction as [Store.Transact] does.
//
// Do not acknowledge the message after an error. The error is that of work or of the database, or else a
// [RejectError]: for an invalid key, [ErrConflict] or [ErrPartlyApplied]. A panic in work becomes an error.
// Once counts no attempts.
func (in *Inbox[Tx]) Once(
	ctx context.Context, key string, work func(context.Context, Tx) error, opts ...OnceOption,
) (ran bool, err error) {
	err = in.store.joinOrBegin(ctx, in.txOptions, func(b boundary[Tx]) (err error) {
		ran, err = in.once(ctx, b, key, work, opts)
		return err
	})
	return ran, err
}

// OnceIn is [Inbox.Once] in a savepoint of your transaction, whose isolation level applies. The marker commits
// with tx. A duplicate leaves tx usable. An error undoes the marker and the changes of work. If the database has
// ended the transaction, as MySQL does at a deadlock, OnceIn closes tx, so that its Commit fails.
func (in *Inbox[Tx]) OnceIn(
	ctx context.Context, tx Tx, key string, work func(context.Context, Tx) error, opts ...OnceOption,
) (ran bool, err error) {
	ran, err = in.once(ctx, in.store.savepointsIn(tx, sql.TxOptions{}), key, work, opts)
	// The earlier changes of tx are gone, and each later statement would commit by itself.
	if driver, ok := in.store.driver.(abortingDriver[Tx]); ok && errors.Is(err, errEnded) {
		driver.Abort(tx)
	}
	return ran, err
}

func (in *Inbox[Tx]) once(
	ctx context.Context, b boundary[Tx], key string, work func(context.Context, Tx) error, opts []OnceOption,
) (bool, error) {
	var options onceOptions
	for _, opt := range opts {
		opt(&options)
	}
	op := operation[Tx]{consumer: in.name, messageID: options.messageID, run: work}
	var err error
	if op.identity, err = options.identify(key); err != nil {
		return false, fmt.Errorf("consign: %w", err)
	}
	if places := in.callers.collision(key, work); places != "" && in.warnings.isFirst("callers", places) {
		in.warn(ctx, "Once got the same key with two functions, so only one of them runs: name the operation in "+
			"each key, or pass the same function", "functions", places)
	}
	outcome, err := in.apply(ctx, &op, b)
	switch outcome {
	case Conflict:
		err = fmt.Errorf("consign: conflict for the key %q of consumer %q: %w", key, in.name, err)
	case Rejected:
		err = fmt.Errorf("consign: cannot apply the key %q of consumer %q: %w", key, in.name, err)
	case Applied:
		// In a joined transaction, work may rightly use the caller's variable instead of its argument.
		if op.unused && !b.joined && in.warnings.isFirst("once", "") {
			in.warn(ctx, "the function of Once did not use its transaction, so a retry can repeat its changes")
		}
	}
	return outcome == Applied, err
}

func (o onceOptions) identify(key string) (identity, error) {
	id := identity{key: key}
	if n := utf8.RuneCountInString(key); n > maxKeyCharacters {
		return id, Rejectf("the key has %d characters, but the limit is %d", n, maxKeyCharacters)
	}
	if key == "" || !utf8.ValidString(key) || strings.Contains(key, "\x00") {
		return id, Rejectf("the key must be non-empty text in UTF-8 without NUL")
	}
	if err := checkMessageID(o.messageID); err != nil || o.values == nil {
		return id, err
	}
	text, err := json.Marshal(o.values)
	if err != nil {
		return id, fmt.Errorf("cannot write the values as JSON: %w", err)
	}
	if hidesAllFields(o.values) {
		return id, fmt.Errorf("%T has no exported field, so its values cannot be compared", o.values)
	}
	_, canonical, err := parse(text)
	id.fingerprint = digest(canonical)
	return id, err
}
