package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// DB is a MySQL or PostgreSQL database. A service with one kind of database can use *sql.DB directly.
type DB struct {
	*sql.DB
	postgres bool
}

// openDB accepts postgres://app:secret@localhost:5432/shop or app:secret@tcp(localhost:3306)/shop.
func openDB(url string) (DB, error) {
	if url == "" {
		return DB{}, errors.New("set DATABASE_URL")
	}
	driver := "mysql"
	if strings.HasPrefix(url, "postgres://") || strings.HasPrefix(url, "postgresql://") {
		driver = "pgx"
	}
	pool, err := sql.Open(driver, url)
	if err != nil {
		return DB{}, err
	}
	pool.SetMaxOpenConns(8)
	return DB{DB: pool, postgres: driver == "pgx"}, nil
}

// rebind turns each ? into $1, $2 and so on for PostgreSQL.
func (db DB) rebind(query string) string {
	for n := 1; db.postgres && strings.Contains(query, "?"); n++ {
		query = strings.Replace(query, "?", fmt.Sprintf("$%d", n), 1)
	}
	return query
}

// transact commits if work succeeds, and rolls back otherwise.
func (db DB) transact(ctx context.Context, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after Commit
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// requireAccount checks the result of an UPDATE of one account.
func requireAccount(result sql.Result, err error) error {
	if err != nil {
		return err
	}
	rows, err := result.RowsAffected()
	if err == nil && rows != 1 {
		return fmt.Errorf("%w: the user has no account", errBadMessage)
	}
	return err
}

func isDuplicateKey(err error) bool {
	var my *mysql.MySQLError
	var pg *pgconn.PgError
	return errors.As(err, &my) && my.Number == 1062 || errors.As(err, &pg) && pg.Code == "23505"
}

// isBadMessage reports whether a retry would fail too. SQLSTATE class 22 is a value that the database refuses.
func isBadMessage(err error) bool {
	var my *mysql.MySQLError
	var pg *pgconn.PgError
	return errors.Is(err, errBadMessage) ||
		errors.As(err, &my) && string(my.SQLState[:2]) == "22" ||
		errors.As(err, &pg) && strings.HasPrefix(pg.Code, "22")
}
