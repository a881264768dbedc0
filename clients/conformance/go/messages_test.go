package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"testing"
	"time"

	. "conformance/fixture"
	consign "consign-outbox"
)

type panickingPayload struct{}

func (*panickingPayload) UnmarshalJSON([]byte) error { panic("cannot decode") }

func TestPanicInDecodingIsACountedFailure(t *testing.T) {
	f := newSQL(t)
	inbox := consign.NewInbox(f.ID, f.Store, consign.WithAttemptsMax(2), consign.WithRetryDelay(0))
	consign.On(inbox, "Sold", consign.Key{}, func(context.Context, *sql.Tx, panickingPayload) error { return nil })

	first, second := inbox.Handle(t.Context(), f.Message()), inbox.Handle(t.Context(), f.Message())

	Fails(t, first.Err, "cannot decode")
	Equal(t, [2]consign.Outcome{first.Outcome, second.Outcome}, [2]consign.Outcome{consign.Failed, consign.Rejected})
}

// expiring is a context whose deadline passes when the test says so.
type expiring struct{ context.Context }

func (c expiring) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestDeadlineThatPassesInTheHandlerCounts(t *testing.T) {
	f := newSQL(t)
	ctx, expire := context.WithCancel(t.Context())
	inbox := f.Inbox(func(context.Context, *sql.Tx) error { expire(); return context.DeadlineExceeded },
		consign.WithAttemptsMax(1))

	Equal(t, inbox.Handle(expiring{ctx}, f.Message()).Outcome, consign.Rejected)
}

func TestShutdownAndADeadlineThatHasAlreadyPassedDoNotCount(t *testing.T) {
	f := newSQL(t)
	ctx, shutDown := context.WithCancel(t.Context())
	inbox := f.Inbox(func(context.Context, *sql.Tx) error { shutDown(); return ctx.Err() }, consign.WithAttemptsMax(1))
	expired, cancel := context.WithDeadline(t.Context(), time.Time{}.Add(1))
	defer cancel()

	Equal(t, inbox.Handle(ctx, f.Message()).Outcome, consign.Failed)
	Equal(t, inbox.Handle(expired, f.Message()).Outcome, consign.Failed)
}

func TestStructWithoutExportedFieldsIsReported(t *testing.T) {
	f := newSQL(t)
	hidden := struct{ amount int }{100}

	for _, payload := range []any{struct{}{}, struct{ Amount int }{100}, &hidden} {
		Equal(t, f.Warnings("no exported field"), 0)
		Equal(t, f.Store.Transact(t.Context(), func(tx *sql.Tx) error {
			_, err := f.Store.Emit(t.Context(), tx, consign.Event{Type: f.ID, Payload: payload})
			return err
		}), nil)
	}
	_, err := consign.NewInbox(f.ID, f.Store).Once(t.Context(), f.ID,
		func(context.Context, *sql.Tx) error { return nil }, consign.WithValues(hidden))

	Equal(t, f.Warnings("no exported field"), 1)
	Fails(t, err, "no exported field")
}

func TestPayloadThatIsEncodedTwiceIsReportedOnce(t *testing.T) {
	cases := []struct {
		payload  any
		stored   string
		warnings int
	}{
		{[]byte("[1]"), `"WzFd"`, 1},
		{"[1]", `"[1]"`, 1},
		{json.RawMessage("[1]"), `[1]`, 0},
		{json.RawMessage(nil), `null`, 0},
		{[]byte{0xff}, `"/w=="`, 0},
		{"[text", `"[text"`, 0},
	}
	for _, c := range cases {
		f := newSQL(t)

		for range 2 {
			Equal(t, f.Store.Transact(t.Context(), func(tx *sql.Tx) error {
				_, err := f.Store.Emit(t.Context(), tx, consign.Event{Type: f.ID, Payload: c.payload})
				return err
			}), nil)
		}

		Equal(t, f.Payloads(), c.stored+" "+c.stored)
		Equal(t, f.Warnings("json.RawMessage"), c.warnings)
	}
}
