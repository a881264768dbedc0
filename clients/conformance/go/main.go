// The conformance program for Go. Its argument is the library: sql or pgx.
package main

import (
	"context"
	"database/sql"
	"os"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"conformance/program"
	consign "consign-outbox"
	"consign-outbox/pgxstore"
)

func main() {
	url := os.Getenv("DATABASE_URL")
	if os.Args[1] == "pgx" {
		program.Serve(onPgx(program.Must(pgxpool.New(context.Background(), url))))
	} else {
		program.Serve(onSQL(openSQL(url)))
	}
}

func onPgx(pool *pgxpool.Pool) program.Library[pgx.Tx] {
	return program.Library[pgx.Tx]{
		NewStore: func(opts ...consign.Option) *consign.Store[pgx.Tx] { return pgxstore.New(pool, opts...) },
		Exec: func(ctx context.Context, tx pgx.Tx, query string) error {
			_, err := tx.Exec(ctx, query)
			return err
		},
		Commit: func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) },
		Nest: func(ctx context.Context, tx pgx.Tx, work func(pgx.Tx) error) error {
			return pgx.BeginFunc(ctx, tx, work)
		},
	}
}

func openSQL(url string) (*sql.DB, consign.Dialect) {
	if strings.HasPrefix(url, "postgres:") {
		return program.Must(sql.Open("pgx", url)), consign.Postgres
	}
	return program.Must(sql.Open("mysql", url)), consign.MySQL
}

func onSQL(db *sql.DB, dialect consign.Dialect) program.Library[*sql.Tx] {
	return program.Library[*sql.Tx]{
		NewStore: func(opts ...consign.Option) *consign.Store[*sql.Tx] { return consign.NewStore(db, dialect, opts...) },
		Exec: func(ctx context.Context, tx *sql.Tx, query string) error {
			_, err := tx.ExecContext(ctx, query)
			return err
		},
		Commit: func(_ context.Context, tx *sql.Tx) error { return tx.Commit() },
	}
}
