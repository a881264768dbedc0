package pgxstore

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"consign-outbox/internal/guard"
	"consign-outbox/internal/pgpool"
)

// guardedTx refuses to end the transaction. pgx itself refuses statements once the transaction has ended.
type guardedTx struct {
	pgx.Tx
	guard *guard.Guard
	// parent is set if the application began this transaction as a savepoint, and may end it.
	parent pgx.Tx
}

func (t guardedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	if err := t.guard.Use(); err != nil {
		return nil, err
	}
	nested, err := t.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return guardedTx{Tx: nested, guard: t.guard, parent: t.Tx}, nil
}

func (t guardedTx) Commit(ctx context.Context) error {
	if t.parent != nil {
		return t.Tx.Commit(ctx)
	}
	return t.guard.Refuse("COMMIT")
}

func (t guardedTx) Rollback(ctx context.Context) error {
	if t.parent == nil {
		return t.guard.Refuse("ROLLBACK")
	}
	if err := t.Tx.Rollback(ctx); err != nil {
		return err
	}
	_, err := t.parent.Exec(ctx, pgpool.StayOnPrimary)
	return err
}

func (t guardedTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if err := t.guard.Check(sql); err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := t.Tx.Exec(ctx, sql, args...)
	if err == nil && pgpool.LeavesPrimary(sql) {
		_, err = t.Tx.Exec(ctx, pgpool.StayOnPrimary)
	}
	return tag, err
}

func (t guardedTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := t.guard.Check(sql); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).Query() // callers may read the error from the rows
	}
	return t.Tx.Query(ctx, sql, args...)
}

func (t guardedTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if err := t.guard.Check(sql); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).QueryRow()
	}
	return t.Tx.QueryRow(ctx, sql, args...)
}

func (t guardedTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	if err := t.guard.Check(sql); err != nil {
		return nil, err
	}
	return t.Tx.Prepare(ctx, name, sql)
}

func (t guardedTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, query := range batch.QueuedQueries {
		if err := t.guard.Check(query.SQL); err != nil {
			return pgx.FailedBatchResults(batch, err)
		}
	}
	return t.Tx.SendBatch(ctx, batch)
}

func (t guardedTx) CopyFrom(
	ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource,
) (int64, error) {
	if err := t.guard.Use(); err != nil {
		return 0, err
	}
	return t.Tx.CopyFrom(ctx, table, columns, rows)
}

func (t guardedTx) LargeObjects() pgx.LargeObjects {
	_ = t.guard.Use() // the store reports the error when the application's function returns
	return t.Tx.LargeObjects()
}

func (t guardedTx) Conn() *pgx.Conn {
	_ = t.guard.Use()
	return t.Tx.Conn()
}
