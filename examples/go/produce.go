package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"strconv"

	"github.com/google/uuid"
)

// produce stores the order and its event, or neither.
func produce(ctx context.Context, db DB, event OrderPaid) error {
	payload, err := json.Marshal(event)
	if err != nil {
		return err
	}
	return db.transact(ctx, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx,
			db.rebind(`INSERT INTO purchase_order (id, user_id, amount) VALUES (?, ?, ?)`),
			event.OrderID, event.UserID, event.Amount)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx,
			db.rebind(`INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
			           VALUES (?, ?, ?, ?)`),
			uuid.NewString(), strconv.FormatInt(event.OrderID, 10), "OrderPaid", string(payload))
		return err
	})
}
