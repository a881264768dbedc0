package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	. "conformance/fixture"
	"conformance/program"
	consign "consign-outbox"
)

var errFailed = errors.New("failed on request")

func newSQL(t *testing.T) *Fixture[*sql.Tx] { return New(t, onSQL(Open(t))) }

func TestNestedTransactionRollsBackWithTheHandler(t *testing.T) {
	f := newSQL(t)
	otherStore := f.NewStore(Options()...)

	result := f.Handle(func(ctx context.Context, _ *sql.Tx) error {
		Equal(t, otherStore.Transact(ctx, func(tx *sql.Tx) error { f.Write(ctx, tx, "nested"); return nil }), nil)
		return errFailed
	})

	Equal(t, result.Err, errFailed)
	Equal(t, f.Notes(), "")
}

func TestFailedNestedTransactionUndoesOnlyItsOwnChanges(t *testing.T) {
	f := newSQL(t)

	result := f.Handle(func(ctx context.Context, tx *sql.Tx) error {
		f.Write(ctx, tx, "before")
		Fails(t, f.Store.Transact(ctx, func(tx *sql.Tx) error {
			f.Write(ctx, tx, "nested")
			return f.Exec(ctx, tx, "DELETE FROM not_migrated_yet")
		}), "not_migrated_yet")
		f.Write(ctx, tx, "later")
		return nil
	})

	Equal(t, result.Outcome, consign.Applied)
	Equal(t, f.Notes(), "before later")
}

func TestOverlappingNestedTransactionsAreRefused(t *testing.T) {
	f := newSQL(t)
	nothing := func(*sql.Tx) error { return nil }

	result := f.Handle(func(outer context.Context, _ *sql.Tx) error {
		return f.Store.TransactWith(outer, sql.TxOptions{}, func(inner context.Context, _ *sql.Tx) error {
			Fails(t, f.Store.Transact(outer, nothing), "already has a nested transaction")
			return f.Store.Transact(inner, nothing)
		})
	})

	Equal(t, result.Err, nil)
}

func TestNestedTransactionCannotChangeTheIsolationLevel(t *testing.T) {
	f := newSQL(t)

	result := f.Handle(func(ctx context.Context, _ *sql.Tx) error {
		options := sql.TxOptions{Isolation: sql.LevelSerializable}
		return f.Store.TransactWith(ctx, options, func(context.Context, *sql.Tx) error { return nil })
	})

	Fails(t, result.Err, "WithIsolation")
}

func TestGoroutineCannotWriteAfterItsHandlerFailed(t *testing.T) {
	f := newSQL(t)
	var ctx context.Context
	var tx *sql.Tx
	write := func(tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("late")) }

	f.Handle(func(c context.Context, x *sql.Tx) error { ctx, tx = c, x; return errFailed })

	Equal(t, write(tx), sql.ErrTxDone)
	Fails(t, f.Store.Transact(ctx, write), "ended with a rollback")
	Equal(t, f.Notes(), "")
}

func TestGoroutineGetsItsOwnTransactionAfterItsHandlerSucceeded(t *testing.T) {
	f := newSQL(t)
	var ctx context.Context

	f.Handle(func(c context.Context, _ *sql.Tx) error { ctx = c; return nil })

	Equal(t, f.Store.Transact(ctx, func(tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("late")) }), nil)
	Equal(t, f.Notes(), "late")
}

func TestBatchCannotCommitAfterOneCallEndedItsTransaction(t *testing.T) {
	f := newSQL(t)
	inbox := consign.NewInbox(f.ID, f.Store)

	err := f.Store.Transact(t.Context(), func(tx *sql.Tx) error {
		for _, note := range []string{"first", "deadlocked", "last"} {
			_, _ = inbox.OnceIn(t.Context(), tx, note, func(ctx context.Context, tx *sql.Tx) error {
				if note == "deadlocked" { // MySQL rolls back the transaction of a deadlock's victim
					return errors.Join(f.Exec(ctx, tx, "ROLLBACK"), errFailed)
				}
				return f.Exec(ctx, tx, f.Insert(note))
			})
		}
		return nil
	})

	Equal(t, err, sql.ErrTxDone)
	Equal(t, f.Notes(), "")
}

func TestWriteAfterARollbackIsNotRepeated(t *testing.T) {
	endings := []error{nil}
	if IsPostgres { // on MySQL, an error after a rollback looks like a deadlock
		endings = append(endings, errFailed)
	}
	for _, ending := range endings {
		f := newSQL(t)
		handler := func(ctx context.Context, tx *sql.Tx) error {
			Equal(t, f.Exec(ctx, tx, "ROLLBACK"), nil)
			f.Write(ctx, tx, "escaped")
			return ending
		}

		for range 2 {
			Equal(t, errors.Is(f.Handle(handler).Err, consign.ErrPartlyApplied), true)
		}
		Equal(t, f.Notes(), "escaped")
	}
}

func TestHiddenEndOfANestedTransactionIsPartlyApplied(t *testing.T) {
	f := newSQL(t)

	result := f.Handle(func(ctx context.Context, tx *sql.Tx) error {
		deadlock := func(tx *sql.Tx) error { return errors.Join(f.Exec(ctx, tx, "ROLLBACK"), errFailed) }
		retry := func(tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("retried")) }
		Fails(t, f.Store.Transact(ctx, deadlock), "has ended")
		Fails(t, f.Store.Transact(ctx, retry), "has ended")
		return f.Exec(ctx, tx, f.Insert("escaped"))
	})

	Equal(t, errors.Is(result.Err, consign.ErrPartlyApplied), true)
	Equal(t, f.Notes(), "escaped")
}

func TestSerializableHandlersLoseNoUpdate(t *testing.T) {
	f := newSQL(t)
	Equal(t, f.Store.Transact(t.Context(), func(tx *sql.Tx) error { f.Write(t.Context(), tx, "0"); return nil }), nil)
	// Both first attempts read before either writes.
	var haveRead, finished sync.WaitGroup
	haveRead.Add(2)
	results := make([][]consign.Outcome, 2)

	for n := range results {
		meet := sync.OnceFunc(func() { haveRead.Done(); haveRead.Wait() })
		inbox := f.Inbox(func(ctx context.Context, tx *sql.Tx) error {
			var count int
			err := tx.QueryRowContext(ctx, "SELECT content FROM note WHERE order_id = '"+f.ID+"'").Scan(&count)
			if meet(); err != nil {
				return err
			}
			return f.Exec(ctx, tx, fmt.Sprintf("UPDATE note SET content = '%d' WHERE order_id = '%s'", count+1, f.ID))
		}, consign.WithIsolation(sql.LevelSerializable))
		finished.Go(func() {
			message := f.Message()
			message.ID += fmt.Sprint(n)
			for result := (consign.Result{}); result.Action() == consign.Retry; {
				result = inbox.Handle(t.Context(), message)
				results[n] = append(results[n], result.Outcome)
			}
		})
	}
	finished.Wait()

	Equal(t, f.Notes(), "2")
	Equal(t, results[0][0] == consign.Failed || results[1][0] == consign.Failed, true)
}

func TestOnceJoinsTheTransactionOfItsContext(t *testing.T) {
	f := newSQL(t)
	inbox := consign.NewInbox(f.ID, f.Store)
	work := func(ctx context.Context, tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("once")) }

	err := f.Store.TransactWith(t.Context(), sql.TxOptions{}, func(ctx context.Context, _ *sql.Tx) error {
		Equal(t, program.Must(inbox.Once(ctx, "key", work)), true)
		Equal(t, program.Must(inbox.Once(ctx, "key", work)), false)
		return errFailed
	})

	Equal(t, err, errFailed)
	Equal(t, f.Notes(), "")
	Equal(t, program.Must(inbox.Once(t.Context(), "key", work)), true)
}

func TestOnceInFindsAMarkerThatIsNewerThanItsSnapshot(t *testing.T) {
	f, ctx := newSQL(t), t.Context()
	inbox := consign.NewInbox(f.ID, f.Store)
	work := func(ctx context.Context, tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("once")) }

	err := f.Store.Transact(ctx, func(tx *sql.Tx) error {
		Equal(t, f.Exec(ctx, tx, "SELECT COUNT(*) FROM note"), nil)
		Equal(t, program.Must(inbox.Once(ctx, "key", work, consign.WithValues(1))), true)

		Equal(t, program.Must(inbox.OnceIn(ctx, tx, "key", work)), false)
		_, err := inbox.OnceIn(ctx, tx, "key", work, consign.WithValues(2))
		Equal(t, errors.Is(err, consign.ErrConflict), true)
		return f.Exec(ctx, tx, f.Insert("usable"))
	})

	Equal(t, err, nil)
	Equal(t, f.Notes(), "once usable")
}
