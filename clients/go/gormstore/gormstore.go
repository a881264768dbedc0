// Package gormstore gives access to consign's tables through GORM. It is a module of its own, so that other
// users of consign-outbox do not depend on GORM.
package gormstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"gorm.io/gorm"

	consign "consign-outbox"
	"consign-outbox/internal/guard"
)

var dialects = map[string]consign.Dialect{"postgres": consign.Postgres, "mysql": consign.MySQL}

// New returns a store whose transactions are those of GORM. It fails unless db is on PostgreSQL or MySQL, and is
// not a transaction.
func New(db *gorm.DB, opts ...consign.Option) (*consign.Store[*gorm.DB], error) {
	dialect, ok := dialects[db.Name()]
	if !ok {
		return nil, fmt.Errorf("consign: GORM's dialect %q is not supported: use postgres or mysql", db.Name())
	}
	if isTransaction(db) { // the inbox would acknowledge a message after releasing a mere savepoint
		return nil, errors.New("consign: the store needs the result of gorm.Open, and not a transaction")
	}
	return consign.NewDriverStore(driver{db}, dialect, opts...), nil
}

// driver sends its statements to the transaction's connection. GORM's own methods would log each duplicate as
// an error, and with TranslateError they would drop the database's error.
type driver struct{ db *gorm.DB }

func (d driver) Transact(ctx context.Context, work func(*gorm.DB) error) error {
	return d.TransactWith(ctx, sql.TxOptions{}, work)
}

func (d driver) TransactWith(ctx context.Context, options sql.TxOptions, work func(*gorm.DB) error) error {
	return d.db.WithContext(ctx).Transaction(work, &options)
}

func (d driver) Guard(ctx context.Context, tx *gorm.DB, g *guard.Guard) *gorm.DB {
	guarded := tx.WithContext(ctx) // has its own copy of Statement
	if inner, ok := tx.Statement.ConnPool.(gorm.Tx); ok {
		guarded.Statement.ConnPool = &guardedTx{inner: inner, guard: g, root: d.db}
	} else {
		_ = g.Use() // a plugin's transaction cannot be watched, so it must not be reported as unused
	}
	return guarded
}

func (driver) Abort(tx *gorm.DB) {
	if committer, ok := tx.Statement.ConnPool.(gorm.TxCommitter); ok {
		_ = committer.Rollback()
	}
}

func (d driver) Exec(ctx context.Context, tx *gorm.DB, query string, args ...any) error {
	_, err := d.ExecCount(ctx, tx, query, args...)
	return err
}

func (driver) ExecCount(ctx context.Context, tx *gorm.DB, query string, args ...any) (int64, error) {
	if err := checkTransaction(tx); err != nil {
		return 0, err
	}
	result, err := unprepared(tx.Statement.ConnPool).ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (driver) Strings(ctx context.Context, tx *gorm.DB, query string, args ...any) ([]string, error) {
	if err := checkTransaction(tx); err != nil {
		return nil, err
	}
	rows, err := unprepared(tx.Statement.ConnPool).QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	var texts []string
	for err == nil && rows.Next() {
		texts = append(texts, "")
		err = rows.Scan(&texts[len(texts)-1])
	}
	return texts, errors.Join(err, rows.Err(), rows.Close())
}

func checkTransaction(tx *gorm.DB) error {
	switch {
	case tx.Error != nil: // as after a failed Begin
		return tx.Error
	case !isTransaction(tx):
		return errors.New("this *gorm.DB is not a transaction: pass the one from db.Transaction or db.Begin")
	case tx.DryRun:
		return errors.New("this *gorm.DB is in DryRun mode, so its transaction stores nothing")
	}
	return nil
}

// isTransaction is the test that GORM's Transaction uses.
func isTransaction(db *gorm.DB) bool {
	_, ok := db.Statement.ConnPool.(gorm.TxCommitter)
	return ok
}

// unprepared bypasses the cache of PrepareStmt, as GORM does for savepoints.
func unprepared(pool gorm.ConnPool) gorm.ConnPool {
	if prepared, ok := pool.(*gorm.PreparedStmtTX); ok {
		return unprepared(prepared.Tx)
	}
	return pool
}
