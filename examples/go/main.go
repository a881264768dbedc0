// The shop in Go. See docs/guides/go.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	consign "consign-outbox"
	"consign-outbox/pgxstore"
)

func main() {
	if err := run(context.Background(), strings.Join(os.Args[1:], " ")); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, command string) error {
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()
	store := pgxstore.New(pool)

	switch command {
	case "serve":
		return serve(newInbox(store), "127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "8080"))
	case "consume":
		return consume(ctx, newInbox(store), cmp.Or(os.Getenv("QUEUE"), "shop-points"))
	}
	var order OrderPaid
	if _, err := fmt.Sscanf(command, "pay %d %d %d", &order.OrderID, &order.UserID, &order.Amount); err != nil {
		return errors.New("usage: shop pay ORDER USER AMOUNT | shop serve | shop consume")
	}
	return store.Transact(ctx, func(tx pgx.Tx) error { return pay(ctx, store, tx, order) })
}

func serve(inbox *consign.Inbox[pgx.Tx], address string) error {
	events, err := inbox.HTTPHandler(os.Getenv("WEBHOOK_SECRET"))
	if err != nil {
		return err
	}
	http.Handle("POST /events", events)
	server := http.Server{Addr: address, ReadTimeout: time.Minute}
	return server.ListenAndServe()
}
