package main

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"

	consign "consign-outbox"
)

// OrderPaid is the payload of the shop's event.
type OrderPaid struct {
	OrderID int64 `json:"orderId"`
	UserID  int64 `json:"userId"`
	Amount  int64 `json:"amount"`
}

func pay(ctx context.Context, store *consign.Store[pgx.Tx], tx pgx.Tx, order OrderPaid) error {
	const insert = "INSERT INTO purchase_order VALUES ($1, $2, $3)"
	if _, err := tx.Exec(ctx, insert, order.OrderID, order.UserID, order.Amount); err != nil {
		return err
	}
	id := strconv.FormatInt(order.OrderID, 10)
	event := consign.Event{Type: "OrderPaid", Payload: order, AggregateType: "order", AggregateID: id}
	_, err := store.Emit(ctx, tx, event)
	return err
}

func newInbox(store *consign.Store[pgx.Tx]) *consign.Inbox[pgx.Tx] {
	inbox := consign.NewInbox("points", store)
	key := consign.Key{Template: "order:{orderId}:paid", Fingerprint: []string{"userId", "amount"}}
	consign.On(inbox, "OrderPaid", key, awardPoints)
	return inbox
}

func awardPoints(ctx context.Context, tx pgx.Tx, order OrderPaid) error {
	if order.Amount <= 0 {
		return consign.Rejectf("the amount is not positive")
	}
	const add = "UPDATE account SET points = points + $1 WHERE user_id = $2"
	tag, err := tx.Exec(ctx, add, order.Amount, order.UserID)
	if err == nil && tag.RowsAffected() != 1 {
		return consign.Rejectf("the user has no account")
	}
	return err
}
