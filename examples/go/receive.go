package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

var errRepeated = errors.New("the request was already applied")

func receive(db DB, address, secret string) error {
	webhook, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return fmt.Errorf("set WEBHOOK_SECRET to the content of webhook.key: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("POST /events", eventsHandler(db, webhook))
	server := &http.Server{Addr: address, Handler: mux, ReadTimeout: 30 * time.Second}
	return server.ListenAndServe()
}

func eventsHandler(db DB, webhook *standardwebhooks.Webhook) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		// The signature covers webhook-id, but not Idempotency-Key.
		key := r.Header.Get("Idempotency-Key")
		if webhook.Verify(body, r.Header) != nil || key != r.Header.Get("webhook-id") {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		switch err := addSpending(r.Context(), db, key, body); {
		case err == nil, errors.Is(err, errRepeated):
			w.WriteHeader(http.StatusNoContent)
		case isBadMessage(err):
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		default:
			log.Printf("request %q failed, and consign will retry it: %v", key, err)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
}

// addSpending applies each idempotency key once.
func addSpending(ctx context.Context, db DB, key string, body []byte) error {
	event, err := parseOrderPaid(body)
	if err != nil {
		return err
	}
	return db.transact(ctx, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, db.rebind(`INSERT INTO received_request (idempotency_key) VALUES (?)`), key)
		if isDuplicateKey(err) {
			return errRepeated
		} else if err != nil {
			return err
		}
		return requireAccount(tx.ExecContext(ctx,
			db.rebind(`UPDATE account SET spent = spent + ? WHERE user_id = ?`), event.Amount, event.UserID))
	})
}
