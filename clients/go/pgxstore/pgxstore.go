// Package pgxstore gives access to consign's tables through pgx.
package pgxstore

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	consign "consign-outbox"
)

// New returns a store whose transactions are those of pgx.
func New(pool *pgxpool.Pool, opts ...consign.Option) *consign.Store[pgx.Tx] {
	return consign.NewDriverStore(driver{pool}, consign.Postgres, opts...)
}

type driver struct{ pool *pgxpool.Pool }

func (d driver) Transact(ctx context.Context, work func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, d.pool, work)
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
