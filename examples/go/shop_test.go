package main

import (
	"context"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	consign "consign-outbox"
	"consign-outbox/consigntest"
	"consign-outbox/pgxstore"
)

var paid = OrderPaid{OrderID: 900, UserID: 900, Amount: 100}

func TestPayingEmitsAnEvent(t *testing.T) {
	store, tx := begin(t)

	check(t, pay(t.Context(), store, tx, paid))

	consigntest.AssertEmitted(t, store, tx, "OrderPaid", paid)
}

func TestOrderEarnsPointsOnce(t *testing.T) {
	store, tx := begin(t)
	_, err := tx.Exec(t.Context(), "INSERT INTO account (user_id) VALUES (900)")
	check(t, err)

	_, err = consigntest.Deliver(t, newInbox(store), tx, "OrderPaid", paid)
	check(t, err)

	var points int64
	check(t, tx.QueryRow(t.Context(), "SELECT points FROM account WHERE user_id = 900").Scan(&points))
	if points != 100 {
		t.Errorf("points = %d, want 100", points)
	}
}

// begin opens a transaction that is rolled back after the test.
func begin(t *testing.T) (*consign.Store[pgx.Tx], pgx.Tx) {
	pool, err := pgxpool.New(t.Context(), os.Getenv("DATABASE_URL"))
	check(t, err)
	t.Cleanup(pool.Close)
	tx, err := pool.Begin(t.Context())
	check(t, err)
	t.Cleanup(func() { check(t, tx.Rollback(context.Background())) })
	return pgxstore.New(pool), tx
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
