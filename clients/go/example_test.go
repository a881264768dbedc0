package consign_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"

	consign "consign-outbox"
)

var (
	ctx   context.Context
	inbox *consign.Inbox[*sql.Tx]
	order struct{ ID, UserID, Amount int64 }

	messageID string
)

func ExampleInbox_Once() {
	key := fmt.Sprintf("order:%d:paid", order.ID)
	values := map[string]any{"userId": order.UserID, "amount": order.Amount}
	ran, err := inbox.Once(ctx, key, func(ctx context.Context, tx *sql.Tx) error {
		const add = "UPDATE account SET points = points + ? WHERE user_id = ?"
		_, err := tx.ExecContext(ctx, add, order.Amount, order.UserID)
		return err
	}, consign.WithMessageID(messageID), consign.WithValues(values))

	switch {
	case errors.Is(err, consign.ErrConflict), errors.Is(err, consign.ErrPartlyApplied):
		log.Println("dead-letter the message:", err)
	case err != nil:
		log.Println("retry the message:", err)
	default:
		log.Println("acknowledge the message; duplicate:", !ran)
	}
}
