package consign

import (
	"context"
	"errors"

	"consign-outbox/internal/testhook"
)

// DeliverIn implements consigntest.Deliver. Other modules cannot call it.
func (in *Inbox[Tx]) DeliverIn(ctx context.Context, _ testhook.Token, tx Tx, message Message) (Outcome, error) {
	d, err := in.prepare(message, false)
	if err != nil {
		return Rejected, err
	}
	result, err := in.apply(ctx, &d, func(ctx context.Context, work func(Tx) error) error {
		if err := in.store.driver.Exec(ctx, tx, "SAVEPOINT consign_delivery"); err != nil {
			return err
		}
		if err := work(tx); err != nil {
			return errors.Join(err, in.store.driver.Exec(ctx, tx, "ROLLBACK TO SAVEPOINT consign_delivery"))
		}
		return nil
	})
	if err != nil {
		result = in.judge(&d, err, false)
	}
	return result.Outcome, result.Err
}

// Payloads implements consigntest.AssertEmitted. Other modules cannot call it.
func (s *Store[Tx]) Payloads(ctx context.Context, _ testhook.Token, tx Tx, eventType string) ([]string, error) {
	// CONCAT returns text for every type of column, on both databases.
	const query = "SELECT COALESCE(CONCAT(payload, ''), '') FROM @outbox_event WHERE event_type = ?"
	return s.driver.Strings(ctx, tx, s.render(query), eventType)
}
