package consign

// This file limits how long a push waits for a marker that another transaction has locked.
//
// consign repeats a push whose handler does not answer. Without a limit, each repetition would wait for that
// handler's marker with a connection of its own, until the application's pool is empty.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	lockedRetryDelay = 15 * time.Second

	// WHERE sets the limit before the row is inserted, and RETURNING restores the application's value afterwards.
	// If no row is inserted, the handler does not run, and the limit ends with the transaction.
	limitedPostgresInsert = `WITH usual AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)
		INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
		SELECT ?, ?, ?, ? FROM usual WHERE set_config('lock_timeout', '1s', true) IS NOT NULL
		ON CONFLICT (consumer_name, business_key) DO NOTHING
		RETURNING set_config('lock_timeout', (SELECT timeout FROM usual), true)`
	setMySQLTimeout = "SET SESSION innodb_lock_wait_timeout = "
)

var (
	// consign status recognizes the text before the colon.
	errMarkerLocked = errors.New("the marker is locked: an earlier attempt may still be running")

	// PostgreSQL's lock_not_available, and MySQL's ER_LOCK_WAIT_TIMEOUT.
	lockTimeoutCodes = []string{"55P03", "1205"}
)

// explainLockTimeout recognizes the error of a push's INSERT that has reached the limit.
func (op *operation[Tx]) explainLockTimeout(err error) error {
	if op.pushed && slices.Contains(lockTimeoutCodes, databaseCode(err)) {
		return fmt.Errorf("%w: %w", errMarkerLocked, err)
	}
	return err
}

// limitMySQLWait runs work with the limit. The timeout belongs to the session, so a rollback does not restore it.
func (s *Store[Tx]) limitMySQLWait(ctx context.Context, tx Tx, work func() error) (err error) {
	rows, err := s.driver.Strings(ctx, tx, "SELECT CONCAT(@@innodb_lock_wait_timeout)")
	if err != nil {
		return err
	}
	usual, err := strconv.Atoi(strings.Join(rows, " "))
	if err != nil {
		return fmt.Errorf("cannot read innodb_lock_wait_timeout: %w", err)
	}

	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
		defer cancel()
		err = errors.Join(err, s.driver.Exec(ctx, tx, setMySQLTimeout+strconv.Itoa(usual)))
	}()
	if err := s.driver.Exec(ctx, tx, setMySQLTimeout+"1"); err != nil {
		return err
	}
	return work()
}

// postponingCancel returns a boundary whose transaction is not canceled while sessionChanged is locked. Otherwise
// database/sql would roll back at once, and return the connection to the pool with the short timeout.
func (b boundary[Tx]) postponingCancel(sessionChanged *sync.Mutex) boundary[Tx] {
	run := b.run
	b.run = func(ctx context.Context, work func(Tx) error) error {
		postponed, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()

		stop := context.AfterFunc(ctx, func() {
			sessionChanged.Lock()
			defer sessionChanged.Unlock()
			cancel()
		})
		defer stop()

		return run(postponed, work)
	}
	return b
}
