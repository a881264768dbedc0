package consign

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"

	"consign-outbox/internal/guard"
)

var (
	errNoOptions = errors.New("consign: the store's driver takes no transaction options: implement OptionsDriver")
	// errEnded means that a savepoint was lost, as after a deadlock or an implicit commit on MySQL.
	errEnded = errors.New("consign: the enclosing transaction has ended")

	// MySQL replaces an outer savepoint that has the same name.
	savepoints atomic.Uint64
)

// Transact runs work in a transaction, and commits if work returns nil. If ctx comes from a handler, from
// [Inbox.Once] or from [Store.TransactWith], work runs in a savepoint of that transaction instead.
func (s *Store[Tx]) Transact(ctx context.Context, work func(Tx) error) error {
	return s.TransactWith(ctx, sql.TxOptions{}, func(_ context.Context, tx Tx) error { return work(tx) })
}

// TransactWith is [Store.Transact] with options. Calls of Transact and [Inbox.Once] with work's context join
// the transaction. A joining call must have no options, or the same as the transaction.
func (s *Store[Tx]) TransactWith(
	ctx context.Context, options sql.TxOptions, work func(context.Context, Tx) error,
) error {
	return s.joinOrBegin(ctx, options, func(b boundary[Tx]) error {
		return b.run(ctx, func(tx Tx) error {
			_, err := s.lend(ctx, tx, b.options, work)
			return err
		})
	})
}

// boundary makes work atomic, with a transaction of its own or with a savepoint.
type boundary[Tx any] struct {
	run     func(ctx context.Context, work func(Tx) error) error
	options sql.TxOptions
	joined  bool
}

func (s *Store[Tx]) transactions(options sql.TxOptions) boundary[Tx] {
	return boundary[Tx]{options: options, run: func(ctx context.Context, work func(Tx) error) error {
		if options == (sql.TxOptions{}) {
			return s.driver.Transact(ctx, work)
		}
		if driver, ok := s.driver.(OptionsDriver[Tx]); ok {
			return driver.TransactWith(ctx, options, work)
		}
		return errNoOptions
	}}
}

func (s *Store[Tx]) savepointsIn(tx Tx, options sql.TxOptions) boundary[Tx] {
	run := func(ctx context.Context, work func(Tx) error) (err error) {
		savepoint := fmt.Sprint("SAVEPOINT consign_", savepoints.Add(1))
		if err := s.driver.Exec(ctx, tx, savepoint); err != nil {
			return err
		}
		released := false
		defer func() { // also after a panic
			if released {
				return
			}
			ctx := context.WithoutCancel(ctx)
			failure := s.driver.Exec(ctx, tx, "ROLLBACK TO "+savepoint)
			if failure == nil {
				failure = s.driver.Exec(ctx, tx, "RELEASE "+savepoint)
			}
			if failure != nil {
				err = errors.Join(err, fmt.Errorf("%w: %v", errEnded, failure))
			}
		}()
		if err = work(tx); err == nil {
			err = s.driver.Exec(ctx, tx, "RELEASE "+savepoint)
			released = err == nil
		}
		return err
	}
	return boundary[Tx]{run: run, options: options, joined: true}
}

// scope is a transaction while application code has it. The code's context carries the scope.
type scope[Tx any] struct {
	tx      Tx
	options sql.TxOptions
	parent  *scope[Tx]
	guard   guard.Guard
	state   atomic.Int32
}

// The states of a scope.
const (
	scopeOpen    int32 = iota
	scopeNesting       // a savepoint is in progress
	scopeSucceeded
	scopeFailed
)

type scopeKey struct{ owner any }

// guardingDriver can wrap its transactions. A *sql.Tx cannot be wrapped, because it is no interface.
type guardingDriver[Tx any] interface {
	Guard(ctx context.Context, tx Tx, g *guard.Guard) Tx
}

// abortingDriver can close a transaction that the application owns.
type abortingDriver[Tx any] interface {
	Abort(tx Tx)
}

// lend gives the transaction to application code. It reports whether the code is known not to have used it.
func (s *Store[Tx]) lend(
	ctx context.Context, tx Tx, options sql.TxOptions, work func(context.Context, Tx) error,
) (unused bool, err error) {
	current := &scope[Tx]{tx: tx, options: options, parent: s.currentScope(ctx)}
	ctx = context.WithValue(ctx, s.scopeKey, current)
	driver, guarded := s.driver.(guardingDriver[Tx])
	if guarded {
		current.tx = driver.Guard(ctx, tx, &current.guard)
	}
	defer func() {
		if current.state.Load() != scopeSucceeded {
			current.state.Store(scopeFailed)
		}
	}()
	if err := work(ctx, current.tx); err != nil {
		return false, err
	}
	if err := current.guard.Err(); err != nil {
		return false, err
	}
	if !current.state.CompareAndSwap(scopeOpen, scopeSucceeded) {
		return false, errors.New("consign: the function returned while its nested transaction was still running")
	}
	return guarded && !current.guard.Used(), nil
}

// currentScope skips scopes that succeeded, because a goroutine may keep a handler's context for later work.
func (s *Store[Tx]) currentScope(ctx context.Context) *scope[Tx] {
	current, _ := ctx.Value(s.scopeKey).(*scope[Tx])
	for current != nil && current.state.Load() == scopeSucceeded {
		current = current.parent
	}
	return current
}

// joinOrBegin calls use with savepoints in the context's transaction, or with new transactions if it has none.
func (s *Store[Tx]) joinOrBegin(ctx context.Context, options sql.TxOptions, use func(boundary[Tx]) error) error {
	current := s.currentScope(ctx)
	switch {
	case current == nil:
		return use(s.transactions(options))
	case current.state.Load() == scopeFailed:
		return errors.New("consign: the context's transaction has ended with a rollback")
	case current.guard.Err() != nil:
		return current.guard.Err()
	case options != (sql.TxOptions{}) && options != current.options:
		return errors.New("consign: a nested transaction cannot change the isolation level or the access mode: " +
			"set them on the enclosing transaction, for a handler with WithIsolation")
	case !current.state.CompareAndSwap(scopeOpen, scopeNesting):
		// The rollback of one savepoint would undo the statements of the other.
		return errors.New("consign: the context's transaction already has a nested transaction: run them one " +
			"after the other, or pass on the context that TransactWith gives to its function")
	}
	defer current.state.CompareAndSwap(scopeNesting, scopeOpen)
	err := use(s.savepointsIn(current.tx, current.options))
	if errors.Is(err, errEnded) {
		current.guard.Fail(err)
	}
	return err
}
