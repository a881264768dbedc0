package consign

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"unicode/utf8"
)

const (
	// consign's own marker for a pushed message has the consumer's name. Under that name, the handler would
	// take every request for a duplicate.
	pushedSuffix      = ":pushed"
	maxNameCharacters = 64 - len(pushedSuffix)
	maxMessageIDBytes = 255
	maxFailures       = 5
	maxFailingKeys    = 1000

	insertMarker = `INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
		VALUES (?, ?, ?, ?)`
	selectMarker = `SELECT COALESCE(fingerprint, '') FROM @consumed_operation
		WHERE consumer_name = ? AND business_key = ?`
)

// Message is a message from a broker. Its body is JSON of up to 1 MiB.
type Message struct {
	ID   string
	Type string
	Body []byte
}

// Inbox is an idempotent consumer. It is safe for concurrent use once its handlers are registered.
type Inbox[Tx any] struct {
	// Logger gets a warning for each message that is not acknowledged. The default is [slog.Default].
	Logger *slog.Logger

	name     string
	store    *Store[Tx]
	handlers map[string]handler[Tx]
	mu       sync.Mutex
	failures map[string]int
}

type handler[Tx any] struct {
	key    Key
	decode func(body []byte) (run func(context.Context, Tx) error, err error)
}

// delivery is a valid message, and how far its transaction has come.
type delivery[Tx any] struct {
	name, key, id, fingerprint string
	run                        func(context.Context, Tx) error
	started, finished          bool // the handler
}

// NewInbox returns the consumer that consign's config calls name. It panics unless the name has 1 to 57
// characters.
func NewInbox[Tx any](name string, store *Store[Tx]) *Inbox[Tx] {
	if name == "" || utf8.RuneCountInString(name) > maxNameCharacters {
		panic(fmt.Sprintf("consign: the consumer's name must have 1 to %d characters", maxNameCharacters))
	}
	return &Inbox[Tx]{name: name, store: store, handlers: map[string]handler[Tx]{}, failures: map[string]int{}}
}

// On registers the handler of one event type. The handler makes its change in the transaction, and must not
// commit or roll back. A message is rejected if [json.Unmarshal] cannot read it into a Payload.
//
// Like [net/http.Handle], On panics if the key is invalid or the type already has a handler.
func On[Tx, Payload any](inbox *Inbox[Tx], eventType string, key Key, fn func(context.Context, Tx, Payload) error) {
	if err := key.validate(); err != nil {
		panic("consign: " + err.Error())
	}
	if _, ok := inbox.handlers[eventType]; ok {
		panic(fmt.Sprintf("consign: consumer %q already has a handler for %q", inbox.name, eventType))
	}
	inbox.handlers[eventType] = handler[Tx]{key, func(body []byte) (func(context.Context, Tx) error, error) {
		var payload Payload
		err := json.Unmarshal(body, &payload)
		return func(ctx context.Context, tx Tx) error { return fn(ctx, tx, payload) }, err
	}}
}

// Handle applies a message from your own broker loop. [Result.Action] says what to do with the message.
func (in *Inbox[Tx]) Handle(ctx context.Context, message Message) Result {
	return in.receive(ctx, message, false)
}

func (in *Inbox[Tx]) receive(ctx context.Context, message Message, pushed bool) Result {
	var result Result
	d, err := in.prepare(message, pushed)
	if err == nil {
		result, err = in.apply(ctx, &d, in.store.Transact)
	}
	if err != nil {
		// consign counts the attempts of a pushed message, and a shutdown is not the message's fault.
		result = in.judge(&d, err, !pushed && !errors.Is(ctx.Err(), context.Canceled))
	}
	if result.Action() != Retry {
		in.mu.Lock()
		delete(in.failures, d.key)
		in.mu.Unlock()
	}
	if result.Action() != Ack {
		cmp.Or(in.Logger, slog.Default()).WarnContext(ctx, "message not applied", "consumer", in.name,
			"id", fmt.Sprintf("%.80s", message.ID), "action", result.Action(), "reason", result.Reason, "err", result.Err)
	}
	return result
}

func (in *Inbox[Tx]) prepare(message Message, pushed bool) (d delivery[Tx], err error) {
	handler, ok := in.handlers[message.Type]
	switch id := message.ID; {
	case !ok:
		return d, Rejectf("there is no handler for the event type %.80q", message.Type)
	case len(message.Body) > maxPayloadBytes:
		return d, Rejectf("the payload has %d bytes, but the limit is %d", len(message.Body), maxPayloadBytes)
	case len(id) > maxMessageIDBytes || !utf8.ValidString(id) || strings.Contains(id, "\x00"):
		return d, Rejectf("the message id is not text of up to %d bytes without NUL", maxMessageIDBytes)
	}
	d.name, d.id = in.name, message.ID
	if pushed {
		d.name += pushedSuffix
	}
	message.Body = bytes.TrimPrefix(message.Body, []byte("\ufeff"))
	if d.key, d.fingerprint, err = handler.key.identify(message); err != nil {
		return d, err
	}
	if d.run, err = handler.decode(message.Body); err != nil {
		return d, &RejectError{"the payload is invalid for the handler", err}
	}
	return d, nil
}

// apply follows the marker protocol. transact opens a transaction, or a savepoint in a test.
func (in *Inbox[Tx]) apply(
	ctx context.Context, d *delivery[Tx], transact func(context.Context, func(Tx) error) error,
) (Result, error) {
	var markers []string
	readMarker := func(tx Tx) (err error) {
		markers, err = in.store.driver.Strings(ctx, tx, in.store.render(selectMarker), d.name, d.key)
		return err
	}
	err := transact(ctx, func(tx Tx) (err error) {
		defer func() {
			if cause := recover(); cause != nil { // a poison message must not stop the process
				err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
			}
		}()
		args := []any{d.name, d.key, nullIfEmpty(d.id), nullIfEmpty(d.fingerprint)}
		if err := in.store.driver.Exec(ctx, tx, in.store.render(insertMarker), args...); err != nil {
			return err
		}
		d.started = true
		if err := d.run(ctx, tx); err != nil {
			return err
		}
		// After an error that the handler ignored, COMMIT can report success for a rolled-back transaction.
		if readMarker(tx) != nil || len(markers) == 0 {
			return errors.New("the transaction ended inside the handler: do not roll back or hide a database error")
		}
		d.finished = true
		return nil
	})
	if err == nil {
		return Result{Outcome: Applied}, nil
	}
	if code := databaseCode(err); d.started || (code != "23505" && code != "1062") {
		return Result{}, err
	}
	switch err := transact(ctx, readMarker); {
	case err != nil:
		return Result{}, err
	case len(markers) == 0:
		return Result{}, errors.New("the marker was deleted while it was being read")
	case d.fingerprint == "" || d.fingerprint == markers[0]:
		return Result{Outcome: Duplicate}, nil
	}
	const reason = "the business key was already applied with other content"
	return Result{Conflict, reason, &RejectError{Reason: reason}}, nil
}

func (in *Inbox[Tx]) judge(d *delivery[Tx], err error, counts bool) Result {
	var reject *RejectError
	switch code := databaseCode(err); {
	case errors.As(err, &reject):
		return Result{Rejected, reject.Reason, err}
	case d.started && refusal.MatchString(code):
		return Result{Rejected, "the database refused the change (error " + code + ")", err}
	case code != "" || !d.started || d.finished:
		return Result{Failed, "the transaction failed (" + cmp.Or(code, "no error code") + ")", err}
	case counts && in.countFailure(d.key) >= maxFailures:
		return Result{Rejected, fmt.Sprintf("the handler failed %d times", maxFailures), err}
	}
	return Result{Failed, "the handler failed", err}
}

func (in *Inbox[Tx]) countFailure(key string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.failures[key] == 0 && len(in.failures) >= maxFailingKeys {
		for other := range in.failures {
			delete(in.failures, other)
			break
		}
	}
	in.failures[key]++
	return in.failures[key]
}
