package main

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	. "conformance/fixture"
	"conformance/program"
	consign "consign-outbox"
)

func newPgx(t *testing.T) *Fixture[pgx.Tx] {
	pool := program.Must(pgxpool.New(t.Context(), URL))
	t.Cleanup(pool.Close)
	return New(t, onPgx(pool))
}

func TestPgxRefusesToEndTheTransactionEvenIfTheHandlerHidesTheError(t *testing.T) {
	f := newPgx(t)
	attempts := []func(context.Context, pgx.Tx) error{
		func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) },
		func(ctx context.Context, tx pgx.Tx) error { return tx.QueryRow(ctx, "COMMIT").Scan() },
		func(ctx context.Context, tx pgx.Tx) error { rows, _ := tx.Query(ctx, "COMMIT"); return rows.Err() },
		func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Prepare(ctx, "done", "COMMIT"); return err },
		func(ctx context.Context, tx pgx.Tx) error { return f.Exec(ctx, program.Must(tx.Begin(ctx)), "COMMIT") },
		func(ctx context.Context, tx pgx.Tx) error {
			var batch pgx.Batch
			batch.Queue("SELECT 1")
			batch.Queue("COMMIT")
			return tx.SendBatch(ctx, &batch).Close()
		},
	}
	for _, query := range []string{"begin", " -- a\n/* b **/ End;", "START\nTRANSACTION", "ABORT", "ROLLBACK AND CHAIN"} {
		attempts = append(attempts, func(ctx context.Context, tx pgx.Tx) error { return f.Exec(ctx, tx, query) })
	}

	for _, attempt := range attempts {
		result := f.Handle(func(ctx context.Context, tx pgx.Tx) error {
			f.Write(ctx, tx, "first")
			Fails(t, attempt(ctx, tx), "is refused")
			return nil
		})

		Fails(t, result.Err, "is refused")
		Equal(t, result.Outcome, consign.Failed)
	}
	Equal(t, f.Notes(), "")
}

func TestPgxAllowsSavepointsAndKeywordsInsideStatements(t *testing.T) {
	f := newPgx(t)
	queries := []string{
		"SAVEPOINT a", "ROLLBACK TO a", "rollback work to savepoint a", "RELEASE a",
		"DO $$ BEGIN PERFORM 1; END $$", "/* a */ SELECT '*/ COMMIT'",
	}

	result := f.Handle(func(ctx context.Context, tx pgx.Tx) error {
		for _, query := range queries {
			Equal(t, f.Exec(ctx, tx, query), nil)
		}
		Equal(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { f.Write(ctx, tx, "undone"); return errFailed }), errFailed)
		return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return f.Exec(ctx, tx, f.Insert("kept")) })
	})

	Equal(t, result.Err, nil)
	Equal(t, f.Notes(), "kept")
}

func TestPgxTransactionStopsWorkingAfterItsAttempt(t *testing.T) {
	f := newPgx(t)
	var kept pgx.Tx

	f.Handle(func(_ context.Context, tx pgx.Tx) error { kept = tx; return errFailed })

	Equal(t, f.Exec(t.Context(), kept, f.Insert("late")), pgx.ErrTxClosed)
}

func TestPgxHandlerThatIgnoresItsTransactionIsReportedOnce(t *testing.T) {
	f := newPgx(t)
	inbox := f.Inbox(func(ctx context.Context, tx pgx.Tx) error { return f.Exec(ctx, tx, "SELECT 1") })
	idle := func(context.Context, pgx.Tx, any) error { return nil }
	consign.On(inbox, "Idle", consign.Key{}, idle)
	consign.On(inbox, "Declared", consign.Key{}, idle, consign.OptionalTransaction)

	for eventType, warnings := range map[string]int{"Sold": 0, "Idle": 1, "Declared": 0} {
		for _, id := range []string{"1", "2"} {
			message := consign.Message{ID: eventType + id, Type: eventType, Body: []byte("{}")}
			Equal(t, inbox.Handle(t.Context(), message).Outcome, consign.Applied)
		}

		Equal(t, f.Warnings("did not use its transaction"), warnings)
	}
}
