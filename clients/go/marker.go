package consign

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"consign-outbox/internal/pgpool"
)

const (
	// A marker has a provisional fingerprint until its handler has returned. If the handler commits early and
	// then fails, the stored marker therefore shows that the operation did not finish.
	provisionalPrefix = "partial:"
	probeTimeout      = 30 * time.Second

	insertMarker = `INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
		VALUES (?, ?, ?, ?)`
	selectMarker = `SELECT COALESCE(fingerprint, '') FROM @consumed_operation
		WHERE consumer_name = ? AND business_key = ?`
	updateMarker = `UPDATE @consumed_operation SET fingerprint = ?
		WHERE consumer_name = ? AND business_key = ? AND fingerprint = ?`

	postgresInsert = insertMarker + " ON CONFLICT (consumer_name, business_key) DO NOTHING RETURNING business_key"
)

var (
	errMarkerExists = errors.New("the business key has a marker, but the marker could not be read")
	errMarkerGone   = errors.New("the transaction ended inside the handler: do not roll back or hide a database error. " +
		"If consumed_operation has row security, it needs a policy for UPDATE")
	errRollBack = errors.New("rolled back on purpose")

	// The codes of a missing privilege on PostgreSQL, and of one on a table or on a column on MySQL. A driver
	// may also hide the code.
	deniedCodes = []string{"42501", "1142", "1143", ""}
)

// operation is one attempt to apply a business key.
type operation[Tx any] struct {
	identity
	consumer, messageID string
	run                 func(context.Context, Tx) error

	pushed         bool
	sessionChanged sync.Mutex // locked while MySQL's session has the lock timeout of a push

	fromQueue bool     // the other name belongs to consign's consumer, which would take a copy for its own marker
	ownID     string   // the event's own id, from which the id of a direct push can differ
	outbox    string   // the name in the header consign-outbox
	other     []string // the fingerprint of the marker under the other name, if there is one
	copied    bool     // the attempt has inserted a copy, or may have, if the driver counts no rows

	started  bool // run was called
	returned bool // run returned nil
	unused   bool // run did not use its transaction
	inDoubt  bool // the key may be applied although the attempt failed, as after a lost reply to COMMIT
}

func (op *operation[Tx]) markerValues(fingerprint string) []any {
	return []any{op.consumer, op.key, nullIfEmpty(op.messageID), nullIfEmpty(fingerprint)}
}

// apply follows the marker protocol. The outcome is Failed for every error of the handler or the database,
// unless the marker shows something else.
func (in *Inbox[Tx]) apply(ctx context.Context, op *operation[Tx], b boundary[Tx]) (Outcome, error) {
	canUpdate, err := in.canUpdate(ctx, b)
	if err != nil {
		return Failed, err
	}
	if op.fromQueue {
		// On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
		if err := rollBack(ctx, b, func(tx Tx) error { return in.readOther(ctx, op, tx, false) }); err != nil {
			return Failed, err
		}
	}
	err = b.run(ctx, func(tx Tx) error { return in.attempt(ctx, op, tx, b, canUpdate) })
	if len(op.other) > 0 && !errors.Is(err, errEnded) {
		if outcome, refusal := op.compare(op.other[0]); err == nil || refusal != nil {
			return outcome, refusal
		}
	}
	if err == nil {
		return Applied, nil
	}
	if errors.Is(ctx.Err(), context.Canceled) { // a shutdown must not wait; the next delivery reads the marker
		return Failed, err
	}
	if errors.Is(err, errMarkerLocked) {
		return Failed, err
	}
	// The marker decides, and not the error's code, which a library may hide.
	var fingerprints []string
	readErr := probe(ctx, b, func(ctx context.Context, tx Tx) (err error) {
		// A joined transaction's snapshot may be older than the marker.
		fingerprints, err = in.readMarker(ctx, op, tx, b.joined && !op.started)
		return err
	})
	switch {
	case len(fingerprints) == 0:
		op.inDoubt = op.returned && readErr != nil
		if errors.Is(err, errMarkerExists) {
			err = errors.Join(readErr, err)
		}
		return Failed, err
	case strings.HasPrefix(fingerprints[0], provisionalPrefix):
		outcome, partly := op.compare(fingerprints[0])
		if !op.started {
			return outcome, partly
		}
		return outcome, errors.Join(partly, err)
	case op.started || readErr != nil || errors.Is(err, errEnded):
		op.inDoubt = true
		return Failed, errors.Join(err, readErr)
	}
	return op.compare(fingerprints[0])
}

// compare returns the outcome for a key whose marker has the stored fingerprint.
func (op *operation[Tx]) compare(stored string) (Outcome, error) {
	switch {
	case strings.HasPrefix(stored, provisionalPrefix):
		return Rejected, &RejectError{ErrPartlyApplied.Error(), ErrPartlyApplied}
	case op.isSameOperation(stored):
		return Duplicate, nil
	}
	return Conflict, &RejectError{ErrConflict.Error(), ErrConflict}
}

func (in *Inbox[Tx]) attempt(ctx context.Context, op *operation[Tx], tx Tx, b boundary[Tx], canUpdate bool) error {
	provisional := provisionalPrefix + randomHex(28)
	initial := provisional
	if !canUpdate {
		initial = op.fingerprint
	}
	var err error
	if op.fromQueue {
		err = in.insertMarker(ctx, op, tx, initial)
	} else {
		err = in.insertMarkerAndCopy(ctx, op, tx, initial, canUpdate || b.joined)
	}
	if err != nil {
		return err
	}

	if len(op.other) > 0 {
		if _, err := op.compare(op.other[0]); err != nil {
			return err
		}
		// A duplicate keeps this marker too, because consign's verification looks for it.
		return in.finishMarker(ctx, op, tx, initial, canUpdate)
	}

	op.started = true
	err = catch(func() (err error) {
		op.unused, err = in.store.lend(ctx, tx, b.options, func(ctx context.Context, tx Tx) error {
			err := op.run(ctx, tx)
			op.returned = err == nil
			return err
		})
		return err
	})
	if err == nil {
		err = in.finishMarker(ctx, op, tx, initial, canUpdate)
	}
	// After a rollback inside the handler, the connection commits each statement by itself. This INSERT then
	// has the same fate as the handler's later statements, and in any other case it fails or is rolled back.
	// On MySQL, it must not follow a handler's error, because an ordinary deadlock also ends the transaction.
	if err != nil && (in.store.dialect == Postgres || errors.Is(err, errMarkerGone) ||
		op.returned && errors.Is(err, errEnded)) {
		_ = in.insertMarker(ctx, op, tx, provisional)
	}
	return err
}

func (in *Inbox[Tx]) insertMarker(ctx context.Context, op *operation[Tx], tx Tx, fingerprint string) error {
	args := op.markerValues(fingerprint)
	if in.store.dialect == Postgres {
		_, err := in.insertReturning(ctx, op, tx, op.postgresInsert(), args)
		return err
	}

	insert := func() error { return in.store.driver.Exec(ctx, tx, in.store.render(insertMarker), args...) }
	if !op.pushed {
		return insert()
	}
	op.sessionChanged.Lock()
	defer op.sessionChanged.Unlock()
	return op.explainLockTimeout(in.store.limitMySQLWait(ctx, tx, insert))
}

// postgresInsert returns the INSERT of the marker, which returns a row unless the marker exists.
func (op *operation[Tx]) postgresInsert() string {
	if op.pushed {
		return limitedPostgresInsert
	}
	return postgresInsert
}

// insertReturning runs a statement that returns one value unless the marker exists.
func (in *Inbox[Tx]) insertReturning(
	ctx context.Context, op *operation[Tx], tx Tx, insert string, args []any,
) (string, error) {
	rows, err := in.store.driver.Strings(ctx, tx, in.store.render(insert), args...)
	if err != nil {
		return "", op.explainLockTimeout(err)
	}
	if len(rows) == 0 {
		return "", errMarkerExists
	}
	return rows[0], nil
}

func (in *Inbox[Tx]) readMarker(ctx context.Context, op *operation[Tx], tx Tx, latest bool) ([]string, error) {
	return in.store.driver.Strings(ctx, tx, in.renderSelect(selectMarker, latest), op.consumer, op.key)
}

// renderSelect completes a SELECT of markers. Only MySQL takes the lock.
func (in *Inbox[Tx]) renderSelect(query string, lock bool) string {
	if in.store.dialect == Postgres {
		query += pgpool.OnPrimary
	} else if lock {
		query += " LOCK IN SHARE MODE"
	}
	return in.store.render(query)
}

// finishMarker checks that the transaction still has the attempt's marker, and writes the final fingerprint.
// COMMIT alone proves nothing: after an error that the handler hid, it can succeed and store nothing.
func (in *Inbox[Tx]) finishMarker(ctx context.Context, op *operation[Tx], tx Tx, initial string, canUpdate bool) error {
	var found bool
	var err error
	switch {
	case !canUpdate:
		found, err = in.hasMarker(ctx, op, tx, initial)
	case in.store.dialect == Postgres:
		found, err = in.finishOnPostgres(ctx, op, tx, initial)
	default:
		found, err = in.finishOnMySQL(ctx, op, tx, initial)
	}

	switch {
	case err != nil:
		return fmt.Errorf("cannot finish the marker; check that the handler does not commit, roll back or hide "+
			"a database error: %w", err)
	case !found:
		return errMarkerGone
	}
	return nil
}

func (in *Inbox[Tx]) hasMarker(ctx context.Context, op *operation[Tx], tx Tx, fingerprint string) (bool, error) {
	fingerprints, err := in.readMarker(ctx, op, tx, false)
	return slices.Contains(fingerprints, fingerprint), err
}

func (in *Inbox[Tx]) finishOnPostgres(ctx context.Context, op *operation[Tx], tx Tx, initial string) (bool, error) {
	final := nullIfEmpty(op.fingerprint)
	update, args := updateMarker+" RETURNING business_key", []any{final, op.consumer, op.key, initial}
	if op.copied {
		// For one UPDATE with OR, the planner would scan a young table, and a prepared statement would keep that plan.
		update = "WITH copied AS (" + updateMarker + ") " + update
		args = append([]any{final, op.otherName(), op.otherKey(), initial}, args...)
	}

	rows, err := in.store.driver.Strings(ctx, tx, in.store.render(update), args...)
	return len(rows) == 1, err
}

func (in *Inbox[Tx]) finishOnMySQL(ctx context.Context, op *operation[Tx], tx Tx, initial string) (bool, error) {
	update, expected := updateMarker, int64(1)
	args := []any{nullIfEmpty(op.fingerprint), op.consumer, op.key, initial}
	if op.copied {
		update, expected = updateMarker+orCopy, 2
		args = append(args, op.otherName(), op.otherKey(), initial)
	}
	update = in.store.render(update)

	if driver, counts := in.store.driver.(CountingDriver[Tx]); counts {
		rows, err := driver.ExecCount(ctx, tx, update, args...)
		return rows == expected, err
	}
	if found, err := in.hasMarker(ctx, op, tx, initial); !found || err != nil {
		return false, err
	}
	return true, in.store.driver.Exec(ctx, tx, update, args...)
}

// canUpdate reports whether the account may update markers. It asks the database until it has an answer.
func (in *Inbox[Tx]) canUpdate(ctx context.Context, b boundary[Tx]) (bool, error) {
	if known := in.updates.Load(); known != nil {
		return *known, nil
	}
	var allowed bool
	err := rollBack(ctx, b, func(tx Tx) error {
		err := rollBack(ctx, in.store.savepointsIn(tx, b.options), func(tx Tx) error {
			return in.store.driver.Exec(ctx, tx, in.store.render(updateMarker+" AND 1 = 0"), "", in.name, "", "")
		})
		if allowed = err == nil; allowed || !slices.Contains(deniedCodes, databaseCode(err)) {
			return err
		}
		// If this fails too, the connection is broken, or the account is still waiting for all its privileges.
		return in.insertThrowaway(ctx, tx)
	})
	if err != nil {
		return false, err
	}
	if in.updates.CompareAndSwap(nil, &allowed) && !allowed {
		in.warn(ctx, "the account cannot update markers, so a handler that commits early and then fails is taken "+
			"for applied: run "+in.store.render("GRANT UPDATE ON @consumed_operation")+" TO the account, and restart")
	}
	return allowed, nil
}

// insertThrowaway inserts a marker that has nothing to do with any message, to see whether the database works.
func (in *Inbox[Tx]) insertThrowaway(ctx context.Context, tx Tx) error {
	throwaway := operation[Tx]{consumer: in.name, identity: identity{key: "probe:" + randomHex(16)}}
	return in.insertMarker(ctx, &throwaway, tx, "")
}

// probe is rollBack with a deadline of its own, because the message's deadline may be what failed the attempt.
func probe[Tx any](ctx context.Context, b boundary[Tx], work func(context.Context, Tx) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	return rollBack(ctx, b, func(tx Tx) error { return work(ctx, tx) })
}

// rollBack runs work, and undoes it.
func rollBack[Tx any](ctx context.Context, b boundary[Tx], work func(Tx) error) error {
	succeeded := false
	err := b.run(ctx, func(tx Tx) error {
		if err := work(tx); err != nil {
			return err
		}
		succeeded = true
		return errRollBack
	})
	if succeeded && !errors.Is(err, errEnded) {
		return nil
	}
	return err
}

// panicError is a recovered panic.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v\n%s", e.value, e.stack) }

// catch turns a panic into an error, because a poison message must not stop the process.
func catch(work func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value, debug.Stack()}
		}
	}()
	return work()
}

func randomHex(bytes int) string {
	random := make([]byte, bytes)
	_, _ = rand.Read(random) // never fails
	return fmt.Sprintf("%x", random)
}
