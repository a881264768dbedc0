package gormstore

import (
	"context"
	"database/sql"

	"gorm.io/gorm"

	"consign-outbox/internal/guard"
	"consign-outbox/internal/pgpool"
)

// guardedTx refuses to end the transaction. database/sql itself refuses statements once it has ended.
type guardedTx struct {
	inner gorm.Tx
	guard *guard.Guard
	root  *gorm.DB
}

// Without all methods of gorm.Tx, a session with PrepareStmt would leave the transaction.
var _ gorm.Tx = (*guardedTx)(nil)

func (t *guardedTx) Commit() error               { return t.guard.Refuse("COMMIT") }
func (t *guardedTx) Rollback() error             { return t.guard.Refuse("ROLLBACK") }
func (t *guardedTx) GetDBConn() (*sql.DB, error) { return t.root.DB() }

func (t *guardedTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if err := t.guard.Check(query); err != nil {
		return nil, err
	}
	if !guard.IsSavepoint(query) {
		return t.inner.ExecContext(ctx, query, args...)
	}

	result, err := unprepared(t.inner).ExecContext(ctx, query, args...)
	if err == nil && t.root.Name() == "postgres" && pgpool.LeavesPrimary(query) {
		_, err = unprepared(t.inner).ExecContext(ctx, pgpool.StayOnPrimary)
	}
	return result, err
}

func (t *guardedTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := t.guard.Check(query); err != nil {
		return nil, err
	}
	return t.inner.QueryContext(ctx, query, args...)
}

func (t *guardedTx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	if t.guard.Check(query) != nil { // only database/sql can create a Row that has an error
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		return unprepared(t.inner).QueryRowContext(canceled, query, args...)
	}
	return t.inner.QueryRowContext(ctx, query, args...)
}

func (t *guardedTx) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	if err := t.guard.Check(query); err != nil {
		return nil, err
	}
	return t.inner.PrepareContext(ctx, query)
}

func (t *guardedTx) StmtContext(ctx context.Context, statement *sql.Stmt) *sql.Stmt {
	_ = t.guard.Use() // the store reports the error when the application's function returns
	return t.inner.StmtContext(ctx, statement)
}
