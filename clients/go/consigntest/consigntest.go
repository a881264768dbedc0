// Package consigntest has test helpers. They need consign's tables in a test database, but no broker and no
// consign process. They work inside the test's transaction and commit nothing, so that the test can roll back.
package consigntest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	consign "consign-outbox"
	"consign-outbox/internal/testhook"
)

// T is the part of [testing.T] that the helpers use.
type T interface {
	Context() context.Context
	Helper()
	Fatalf(format string, args ...any)
}

// Deliver delivers a new message twice, as a broker may, and returns the first outcome. The error is the
// handler's, that of a deferred constraint, or a [consign.RejectError] for an invalid message or a conflict. A
// type without a handler is an error, even if the inbox skips such types.
func Deliver[Tx any](t T, inbox *consign.Inbox[Tx], tx Tx, eventType string, payload any) (consign.Outcome, error) {
	t.Helper()
	return DeliverWithHeaders(t, inbox, tx, eventType, payload, nil)
}

// DeliverWithHeaders is [Deliver] for a message with headers.
func DeliverWithHeaders[Tx any](
	t T, inbox *consign.Inbox[Tx], tx Tx, eventType string, payload any, headers map[string]string,
) (consign.Outcome, error) {
	t.Helper()
	message := consign.Message{ID: rand.Text(), Type: eventType, Body: encode(t, payload)}
	first, err := inbox.DeliverIn(t.Context(), testhook.Token{}, tx, message, headers)
	if err != nil {
		return first, err
	}
	second, err := inbox.DeliverIn(t.Context(), testhook.Token{}, tx, message, headers)
	if second != consign.Duplicate {
		return second, fmt.Errorf("the second delivery was not a duplicate, but %s: %v", second, err)
	}
	return first, nil
}

// AssertEmitted fails the test unless the outbox has exactly one event with this type and payload. A nil
// payload matches every event of the type.
func AssertEmitted[Tx any](t T, store *consign.Store[Tx], tx Tx, eventType string, payload any) {
	t.Helper()
	texts, err := store.Payloads(t.Context(), testhook.Token{}, tx, eventType)
	if err != nil {
		t.Fatalf("cannot read the outbox: %v", err)
	}
	expected, matching := decode(string(encode(t, payload))), 0
	for _, text := range texts {
		if payload == nil || reflect.DeepEqual(decode(text), expected) {
			matching++
		}
	}
	if matching != 1 {
		t.Fatalf("expected one matching %s event, found %d among %v", eventType, matching, texts)
	}
}

func encode(t T, payload any) []byte {
	t.Helper()
	body, err := json.Marshal(payload)
	if err != nil {
		t.Fatalf("cannot write the payload as JSON: %v", err)
	}
	return body
}

// decode returns nil for text that is not JSON.
func decode(text string) (value any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&value)
	return value
}
