package consign

import (
	"context"

	"consign-outbox/internal/testhook"
)

// DeliverIn implements consigntest.Deliver. Other modules cannot call it.
func (in *Inbox[Tx]) DeliverIn(
	ctx context.Context, _ testhook.Token, tx Tx, message Message, headers map[string]string,
) (Outcome, error) {
	savepoints := in.store.savepointsIn(tx, in.txOptions)
	committing := savepoints
	committing.run = func(ctx context.Context, work func(Tx) error) error {
		return savepoints.run(ctx, func(tx Tx) error {
			if err := work(tx); err != nil || in.store.dialect != Postgres {
				return err
			}
			// This runs the checks of COMMIT. The rollback defers the constraints again for the rest of the test.
			return rollBack(ctx, savepoints, func(tx Tx) error {
				return in.store.driver.Exec(ctx, tx, "SET CONSTRAINTS ALL IMMEDIATE")
			})
		})
	}
	result := in.deliver(ctx, &operation[Tx]{consumer: in.name}, committing, message, headers)
	return result.Outcome, result.Err
}

// Payloads implements consigntest.AssertEmitted. Other modules cannot call it.
func (s *Store[Tx]) Payloads(ctx context.Context, _ testhook.Token, tx Tx, eventType string) ([]string, error) {
	// CONCAT returns text for every type of column, on both databases.
	const query = "SELECT COALESCE(CONCAT(payload, ''), '') FROM @outbox_event WHERE event_type = ?"
	return s.driver.Strings(ctx, tx, s.render(query), eventType)
}
