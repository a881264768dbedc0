package main

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// consumerName is the name of the [[consumer]] in consign.toml.
const consumerName = "points"

// consume returns only with an error. Run it under a supervisor that restarts it.
func consume(ctx context.Context, db DB, url, queue string) error {
	if _, err := amqp.ParseURI(url); err != nil { // this error would quote the password
		return errors.New("set AMQP_URL to an amqp:// or amqps:// URL with a percent-encoded password")
	}
	connection, err := amqp.DialConfig(url, amqp.Config{Heartbeat: time.Minute})
	if err != nil {
		return fmt.Errorf("cannot connect to AMQP_URL: %w", err)
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if err := channel.Qos(10, 0, false); err != nil {
		return err
	}
	deliveries, err := channel.Consume(queue, "", false /* autoAck */, false, false, false, nil)
	if err != nil {
		return err
	}
	for delivery := range deliveries {
		if err := handle(ctx, db, delivery); err != nil {
			return err
		}
	}
	return errors.New("the broker closed the connection or cancelled the consumer")
}

// handle acknowledges a message after its commit, and rejects a message that can never be applied.
func handle(ctx context.Context, db DB, delivery amqp.Delivery) error {
	for {
		err := awardPoints(ctx, db, delivery)
		switch {
		case err == nil:
			return delivery.Ack(false)
		case isBadMessage(err):
			log.Printf("rejecting message %q: %v", delivery.MessageId, err)
			return delivery.Reject(false /* requeue */)
		}
		// Keep the message during an outage. Requeueing would use up the queue's delivery limit.
		log.Printf("retrying message %q: %v", delivery.MessageId, err)
		time.Sleep(time.Second)
	}
}

// awardPoints applies each order once, however often it is delivered.
func awardPoints(ctx context.Context, db DB, delivery amqp.Delivery) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	event, err := parseOrderPaid(delivery.Body)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("order:%d:paid", event.OrderID)
	fingerprint := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d:%d", event.UserID, event.Amount)))
	id := strings.ToValidUTF8(delivery.MessageId, "?")
	eventID := sql.NullString{String: id, Valid: id != ""}

	err = db.transact(ctx, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx,
			db.rebind(`INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint)
			           VALUES (?, ?, ?, ?)`),
			consumerName, key, eventID, fingerprint)
		if err != nil {
			return err
		}
		return requireAccount(tx.ExecContext(ctx,
			db.rebind(`UPDATE account SET points = points + ? WHERE user_id = ?`), event.Amount, event.UserID))
	})
	if !isDuplicateKey(err) {
		return err
	}

	// Only an existing marker proves a duplicate, and its fingerprint must match.
	var first sql.NullString
	err = db.QueryRowContext(ctx,
		db.rebind(`SELECT fingerprint FROM consumed_operation WHERE consumer_name = ? AND business_key = ?`),
		consumerName, key).Scan(&first)
	if err == nil && first.String != fingerprint {
		return fmt.Errorf("%w: %s was already applied with another user or amount", errBadMessage, key)
	}
	return err
}
