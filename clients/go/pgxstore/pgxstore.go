// Package pgxstore gives access to consign's tables through pgx.
package pgxstore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	consign "consign-outbox"
	"consign-outbox/internal/guard"
)

var isolationLevels = map[sql.IsolationLevel]pgx.TxIsoLevel{
	sql.LevelDefault:         "",
	sql.LevelReadUncommitted: pgx.ReadUncommitted,
	sql.LevelReadCommitted:   pgx.ReadCommitted,
	sql.LevelRepeatableRead:  pgx.RepeatableRead,
	sql.LevelSerializable:    pgx.Serializable,
}

// New returns a store whose transactions are those of pgx.
func New(pool *pgxpool.Pool, opts ...consign.Option) *consign.Store[pgx.Tx] {
	return consign.NewDriverStore(driver{pool}, consign.Postgres, opts...)
}

type driver struct{ pool *pgxpool.Pool }

func (d driver) Transact(ctx context.Context, work func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, d.pool, work)
}

func (d driver) TransactWith(ctx context.Context, options sql.TxOptions, work func(pgx.Tx) error) error {
	level, ok := isolationLevels[options.Isolation]
	if !ok {
		return fmt.Errorf("consign: PostgreSQL does not have the isolation level %q", options.Isolation)
	}
	converted := pgx.TxOptions{IsoLevel: level}
	if options.ReadOnly {
		converted.AccessMode = pgx.ReadOnly
	}
	return pgx.BeginTxFunc(ctx, d.pool, converted, work)
}

func (driver) Guard(_ context.Context, tx pgx.Tx, g *guard.Guard) pgx.Tx {
	return guardedTx{Tx: tx, guard: g}
}

func (driver) ExecCount(ctx context.Context, tx pgx.Tx, query string, args ...any) (int64, error) {
	tag, err := tx.Exec(ctx, query, args...)
	return tag.RowsAffected(), err
}

func (driver) Exec(ctx context.Context, tx pgx.Tx, query string, args ...any) error {
	_, err := tx.Exec(ctx, query, args...)
	return err
}

func (driver) Strings(ctx context.Context, tx pgx.Tx, query string, args ...any) ([]string, error) {
	rows, err := tx.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
