// The quick start: each sale gets one invoice.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"

	consign "consign-outbox"
)

type Sale struct {
	ID     int `json:"id"`
	Amount int `json:"amount"`
}

// sell is the producer. Both rows are stored, or neither.
func sell(ctx context.Context, store *consign.Store[*sql.Tx], sale Sale) error {
	return store.Transact(ctx, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO sale VALUES ($1, $2)", sale.ID, sale.Amount); err != nil {
			return err
		}
		event := consign.Event{Type: "Sold", Payload: sale, AggregateType: "sale", AggregateID: fmt.Sprint(sale.ID)}
		_, err := store.Emit(ctx, tx, event)
		return err
	})
}

// bill is the consumer's handler. It takes effect once per sale.
func bill(ctx context.Context, tx *sql.Tx, sale Sale) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO invoice VALUES ($1, $2)", sale.ID, sale.Amount)
	return err
}

func serve(store *consign.Store[*sql.Tx]) error {
	inbox := consign.NewInbox("app", store)
	consign.On(inbox, "Sold", consign.Key{Template: "sale:{id}:sold"}, bill)
	secret, err := os.ReadFile("webhook.key")
	if err != nil {
		return err
	}
	endpoint, err := inbox.HTTPHandler(string(secret))
	if err != nil {
		return err
	}
	return http.ListenAndServe("127.0.0.1:8000", endpoint)
}

func run(ctx context.Context, command string) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	store := consign.NewStore(db, consign.Postgres, consign.WithSchema("consign"))
	switch command {
	case "setup":
		_, err := db.Exec("CREATE TABLE sale (id INT PRIMARY KEY, amount INT NOT NULL)")
		if err == nil {
			_, err = db.Exec("CREATE TABLE invoice (sale_id INT NOT NULL, amount INT NOT NULL)")
		}
		return err
	case "serve":
		return serve(store)
	case "billed":
		var total int
		if err := db.QueryRow("SELECT COALESCE(SUM(amount), 0) FROM invoice").Scan(&total); err != nil {
			return err
		}
		fmt.Println(total)
		return nil
	}
	var sale Sale
	if _, err := fmt.Sscanf(command, "sell %d %d", &sale.ID, &sale.Amount); err != nil {
		return errors.New("usage: sales setup | serve | sell ID AMOUNT | billed")
	}
	return sell(ctx, store, sale)
}

func main() {
	if err := run(context.Background(), strings.Join(os.Args[1:], " ")); err != nil {
		log.Fatal(err)
	}
}
