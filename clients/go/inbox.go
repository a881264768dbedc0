package consign

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	maxNameCharacters = 64 - len(pushedSuffix)
	maxMessageIDBytes = 255
)

// Message is a message from a broker. Its body is JSON of up to 1 MiB.
type Message struct {
	ID   string
	Type string
	Body []byte
}

// Metadata describes the message that a handler is applying.
type Metadata struct {
	ID   string
	Type string
	// Headers have lower-case names. A pushed message has those of its event, and none of its HTTP request.
	Headers map[string]string
}

func newMetadata(message Message, headers map[string]string) Metadata {
	metadata := Metadata{ID: message.ID, Type: message.Type, Headers: make(map[string]string, len(headers))}
	for name, value := range headers {
		metadata.Headers[strings.ToLower(name)] = value
	}
	return metadata
}

type metadataKey struct{}

// MetadataFrom returns the message's metadata from a handler's context. It is empty for any other context.
func MetadataFrom(ctx context.Context) Metadata {
	metadata, _ := ctx.Value(metadataKey{}).(Metadata)
	return metadata
}

// Inbox is an idempotent consumer. It is safe for concurrent use once its handlers are registered.
type Inbox[Tx any] struct {
	// Logger gets a warning for each message that is not acknowledged, and for likely mistakes in handlers.
	// The default is [slog.Default].
	Logger *slog.Logger

	name     string
	store    *Store[Tx]
	handlers map[string]handler[Tx]
	updates  atomic.Pointer[bool] // whether the account may update markers, once that is known
	warnings warnings
	callers  callers
	inboxOptions
}

type handler[Tx any] struct {
	key     Key
	options []HandlerOption
	decode  func(body []byte) (run func(context.Context, Tx) error, err error)
}

func (h handler[Tx]) has(option HandlerOption) bool { return slices.Contains(h.options, option) }

// NewInbox returns the consumer that consign's config calls name. It panics unless the name has 1 to 57
// characters.
func NewInbox[Tx any](name string, store *Store[Tx], opts ...InboxOption) *Inbox[Tx] {
	if name == "" || utf8.RuneCountInString(name) > maxNameCharacters {
		panic(fmt.Sprintf("consign: the consumer's name must have 1 to %d characters", maxNameCharacters))
	}
	in := &Inbox[Tx]{name: name, store: store, handlers: map[string]handler[Tx]{}}
	in.failures = failures{attemptsMax: 8, delay: time.Second, delayMax: 30 * time.Second}
	for _, opt := range opts {
		opt(&in.inboxOptions)
	}
	if in.txOptions != (sql.TxOptions{}) {
		if _, ok := store.driver.(OptionsDriver[Tx]); !ok {
			panic(errNoOptions.Error())
		}
	}
	return in
}

// On registers the handler of one event type. The handler makes its change in the transaction, and must not
// commit or roll back. A message is rejected if [json.Unmarshal] cannot read it into a Payload.
//
// Like [net/http.Handle], On panics if the key is invalid, if the type already has a handler, or if another type
// has the same key without [SharedKey].
func On[Tx, Payload any](
	inbox *Inbox[Tx], eventType string, key Key, fn func(context.Context, Tx, Payload) error, opts ...HandlerOption,
) {
	if err := key.validate(); err != nil {
		panic("consign: " + err.Error())
	}
	if _, ok := inbox.handlers[eventType]; ok {
		panic(fmt.Sprintf("consign: consumer %q already has a handler for %q", inbox.name, eventType))
	}
	added := handler[Tx]{key, opts, func(body []byte) (func(context.Context, Tx) error, error) {
		var payload Payload
		if err := json.Unmarshal(body, &payload); err != nil {
			return nil, &RejectError{"the payload is invalid for the handler", err}
		}
		return func(ctx context.Context, tx Tx) error { return fn(ctx, tx, payload) }, nil
	}}
	for _, otherType := range slices.Sorted(maps.Keys(inbox.handlers)) {
		other := inbox.handlers[otherType]
		if key.collidesWith(other.key) && !added.has(SharedKey) && !other.has(SharedKey) {
			panic(fmt.Sprintf("consign: consumer %q: %q and %q can have the same key %q, so a message of one type "+
				"would hide that of the other: name the operation in each key, or pass consign.SharedKey",
				inbox.name, otherType, eventType, key.Template))
		}
	}
	inbox.handlers[eventType] = added
}

// Handle applies a message from your own broker loop. [Result.Action] says what to do with the message. Handle
// does not sleep: wait for [Result.RetryAfter] before a retry.
func (in *Inbox[Tx]) Handle(ctx context.Context, message Message) Result {
	return in.receive(ctx, message, nil, false)
}

// HandleWithHeaders is [Inbox.Handle] with the message's headers, which the handler gets from [MetadataFrom].
func (in *Inbox[Tx]) HandleWithHeaders(ctx context.Context, message Message, headers map[string]string) Result {
	return in.receive(ctx, message, headers, false)
}

func (in *Inbox[Tx]) receive(ctx context.Context, message Message, headers map[string]string, pushed bool) Result {
	if _, known := in.handlers[message.Type]; !known && in.skipUnknown {
		return Result{Outcome: Applied, Reason: "skipped: " + unknownTypeError(message.Type).Error()}
	}
	attempt := func(ctx context.Context) Result { return in.deliverAndCount(ctx, message, headers, pushed) }
	var result Result
	if in.around == nil {
		result = attempt(ctx)
	} else {
		result = in.runHook(ctx, newMetadata(message, headers), attempt)
	}
	if result.Action() != Ack {
		in.warn(ctx, "message not applied", "id", fmt.Sprintf("%.80s", message.ID), "action", result.Action(),
			"reason", result.Reason, "err", result.Err)
	}
	return result
}

func (in *Inbox[Tx]) runHook(ctx context.Context, message Metadata, attempt func(context.Context) Result) Result {
	var result Result
	err := catch(func() error {
		return in.around(ctx, message, func(ctx context.Context) { result = attempt(ctx) })
	})
	delay := min(in.failures.delay, in.failures.delayMax)
	var reject *RejectError
	var later *RetryLaterError
	switch {
	case err == nil && result.Outcome != "":
		return result
	case err == nil:
		err = errors.New("the around hook returned without calling attempt")
	case errors.As(err, &reject):
		return Result{Outcome: Rejected, Reason: reject.Reason, Err: err}
	case errors.As(err, &later):
		delay = max(later.Delay, 0)
	}
	return Result{Outcome: Failed, Reason: "the around hook failed", Err: err, RetryAfter: delay}
}

func (in *Inbox[Tx]) deliverAndCount(
	ctx context.Context, message Message, headers map[string]string, pushed bool,
) Result {
	op := operation[Tx]{consumer: in.name, pushed: pushed, outbox: headers["consign-outbox"]}
	if pushed {
		op.consumer += pushedSuffix
		op.fromQueue = headers["consign-source"] == "queue"
		op.ownID = headers["consign-event-id"]
	}
	expired := ctx.Err() != nil
	b := in.store.transactions(in.txOptions)
	if pushed && in.store.dialect == MySQL {
		b = b.postponingCancel(&op.sessionChanged)
	}
	result := in.deliver(ctx, &op, b, message, headers)
	result.key = op.key

	ref := messageRef{fmt.Sprintf("%.255s", message.Type), op.key}
	if ref.key == "" {
		ref.key = digest([]byte(cmp.Or(message.ID, string(message.Body))))
	}
	if later := (*RetryLaterError)(nil); result.Outcome == Failed && errors.As(result.Err, &later) {
		result.Reason, result.RetryAfter = later.Error(), max(later.Delay, 0)
	} else if errors.Is(result.Err, errMarkerLocked) {
		result.Reason, result.RetryAfter = errMarkerLocked.Error(), lockedRetryDelay
	} else if result.Outcome == Failed {
		result.RetryAfter = min(in.failures.delay, in.failures.delayMax)
		// consign counts the attempts of a pushed message, and a shutdown is not the message's fault.
		counts := !pushed && !op.inDoubt && !expired && !errors.Is(ctx.Err(), context.Canceled)
		if counts && probe(ctx, b, in.insertThrowaway) == nil {
			result = in.countFailure(ref, result)
		} else if pushed && op.run != nil && !op.started && !expired && probe(ctx, b, in.insertThrowaway) != nil {
			result.Reason += ", and the database is failing"
			result.databaseFailing = true
		}
	}
	if result.Action() != Retry {
		in.failures.settle(ref, result.Outcome == Applied)
	}
	return result
}

// deliver makes one attempt, and counts no failure.
func (in *Inbox[Tx]) deliver(
	ctx context.Context, op *operation[Tx], b boundary[Tx], message Message, headers map[string]string,
) Result {
	outcome := Failed
	err := catch(func() error { return in.prepare(ctx, op, message) }) // UnmarshalJSON is application code
	if err == nil {
		outcome, err = in.apply(context.WithValue(ctx, metadataKey{}, newMetadata(message, headers)), op, b)
	}
	if outcome == Applied && op.unused && !in.handlers[message.Type].has(OptionalTransaction) &&
		in.warnings.isFirst("unused", message.Type) {
		in.warn(ctx, "the handler did not use its transaction, so a retry can repeat its changes: write through "+
			"the transaction, or pass consign.OptionalTransaction", "type", message.Type)
	}
	result := Result{Outcome: outcome, Err: err}
	var reject *RejectError
	var unknown unknownTypeError
	switch {
	case err == nil:
	case errors.As(err, &reject):
		result.Reason = reject.Reason
		if outcome == Failed {
			result.Outcome = Rejected
		}
	case errors.As(err, &unknown):
		result.Reason = unknown.Error()
	case op.run == nil:
		result.Reason = "decoding the payload caused a panic"
	case op.started && !op.returned:
		result.Reason = "the handler failed"
		if code := databaseCode(err); code != "" {
			result.Reason += " (" + code + ")"
		}
	default:
		result.Reason = "the transaction failed (" + cmp.Or(databaseCode(err), "no error code") + ")"
	}
	return result
}

func (in *Inbox[Tx]) prepare(ctx context.Context, op *operation[Tx], message Message) (err error) {
	if len(message.Body) > maxPayloadBytes {
		return Rejectf("the payload has %d bytes, but the limit is %d", len(message.Body), maxPayloadBytes)
	}
	if err := checkMessageID(message.ID); err != nil {
		return err
	}
	handler, ok := in.handlers[message.Type]
	if !ok {
		return unknownTypeError(message.Type)
	}
	op.messageID = message.ID
	message.Body = bytes.TrimPrefix(message.Body, []byte("\ufeff"))
	if op.identity, err = handler.key.identify(message); err != nil {
		return err
	}
	op.fingerprint = op.toStore(op.outbox)
	if op.lacksNames && !handler.has(OptionalFingerprint) && in.warnings.isFirst("fingerprint", message.Type) {
		in.warn(ctx, "the payload has none of the fingerprint's names, so a conflict is taken for a duplicate: "+
			"correct the names, or pass consign.OptionalFingerprint",
			"type", message.Type, "fingerprint", handler.key.Fingerprint)
	}
	op.run, err = handler.decode(message.Body)
	return err
}

func (in *Inbox[Tx]) countFailure(ref messageRef, result Result) Result {
	verdict := in.failures.count(ref, result.Err, time.Now())
	result.RetryAfter = verdict.retryAfter
	switch {
	case verdict.exhausted && verdict.shared:
		result.Reason += "; the failure is shared with another message of this type, so this message keeps waiting"
	case verdict.exhausted:
		result.Reason += fmt.Sprintf("; all %d attempts are used", in.failures.attemptsMax)
		result.Outcome, result.RetryAfter = Rejected, 0
	}
	return result
}

func (in *Inbox[Tx]) warn(ctx context.Context, text string, args ...any) {
	cmp.Or(in.Logger, slog.Default()).With("consumer", in.name).WarnContext(ctx, text, args...)
}

func checkMessageID(id string) error {
	if len(id) > maxMessageIDBytes || !utf8.ValidString(id) || strings.Contains(id, "\x00") {
		return Rejectf("the message id is not text of up to %d bytes without NUL", maxMessageIDBytes)
	}
	return nil
}

// unknownTypeError is an event type without a handler. It is no rejection, because the handler may be deployed
// a moment after the producer.
type unknownTypeError string

func (e unknownTypeError) Error() string {
	return fmt.Sprintf("there is no handler for the event type %.80q", string(e))
}
