package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	. "conformance/fixture"
	"conformance/program"
	consign "consign-outbox"
)

// ownDriver has only the required methods, and hides the database's errors as GORM's TranslateError does.
type ownDriver struct {
	db *sql.DB
	// deadlocks makes each INSERT of a marker end its transaction, as a deadlock does on MySQL.
	deadlocks     bool
	deniesUpdates bool
}

func (d *ownDriver) Transact(ctx context.Context, work func(*sql.Tx) error) error {
	return consign.NewStore(d.db, consign.MySQL).Transact(ctx, work)
}

func (d *ownDriver) Exec(ctx context.Context, tx *sql.Tx, query string, args ...any) error {
	_, err := d.Strings(ctx, tx, query, args...)
	return err
}

func (d *ownDriver) Strings(ctx context.Context, tx *sql.Tx, query string, args ...any) ([]string, error) {
	if d.deniesUpdates && strings.HasPrefix(query, "UPDATE") {
		return nil, errors.New("denied")
	}
	if d.deadlocks && strings.Contains(query, "INSERT") {
		program.Must(tx.ExecContext(ctx, "ROLLBACK"))
		return nil, errors.New("deadlock")
	}
	var text string
	switch err := tx.QueryRowContext(ctx, query, args...).Scan(&text); {
	case errors.Is(err, sql.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, errors.New("translated error")
	}
	return []string{text}, nil
}

func newOwn(t *testing.T) (*Fixture[*sql.Tx], *ownDriver) {
	db, dialect := Open(t)
	library, driver := onSQL(db, dialect), &ownDriver{db: db}
	library.NewStore = func(opts ...consign.Option) *consign.Store[*sql.Tx] {
		return consign.NewDriverStore(driver, dialect, opts...)
	}
	return New(t, library), driver
}

func TestDriverThatHidesErrorCodesFindsDuplicatesAndConflicts(t *testing.T) {
	f, _ := newOwn(t)
	inbox := f.Inbox(func(ctx context.Context, tx *sql.Tx) error { return f.Exec(ctx, tx, f.Insert("applied")) })
	other := f.Message()
	other.Body = []byte("[]")

	Equal(t, inbox.Handle(t.Context(), f.Message()).Outcome, consign.Applied)
	Equal(t, inbox.Handle(t.Context(), f.Message()).Outcome, consign.Duplicate)
	Equal(t, inbox.Handle(t.Context(), other).Outcome, consign.Conflict)
	Equal(t, f.Notes(), "applied")
}

func TestDriverThatHidesErrorCodesWorksWithoutTheUpdatePrivilege(t *testing.T) {
	f, driver := newOwn(t)
	driver.deniesUpdates = true
	inbox := f.Inbox(func(context.Context, *sql.Tx) error { return nil })

	Equal(t, inbox.Handle(t.Context(), f.Message()).Outcome, consign.Applied)
	Equal(t, inbox.Handle(t.Context(), f.Message()).Outcome, consign.Duplicate)
	Equal(t, f.Warnings("GRANT UPDATE"), 1)
}

func TestDriverWithoutOptionsRefusesAnIsolationLevel(t *testing.T) {
	f, _ := newOwn(t)

	options := sql.TxOptions{Isolation: sql.LevelSerializable}
	err := f.Store.TransactWith(t.Context(), options, func(context.Context, *sql.Tx) error { return nil })

	Fails(t, err, "OptionsDriver")
}

func TestDuplicateIsNotReportedIfTheJoinedTransactionHasEnded(t *testing.T) {
	f, driver := newOwn(t)
	inbox, nothing := consign.NewInbox(f.ID, f.Store), func(context.Context, *sql.Tx) error { return nil }
	Equal(t, program.Must(inbox.Once(t.Context(), "key", nothing)), true)
	driver.deadlocks = true

	err := f.Store.Transact(t.Context(), func(tx *sql.Tx) error {
		_, err := inbox.OnceIn(t.Context(), tx, "key", nothing)
		return err
	})

	Fails(t, err, "the enclosing transaction has ended")
}
