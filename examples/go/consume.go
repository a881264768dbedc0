package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	amqp "github.com/rabbitmq/amqp091-go"

	consign "consign-outbox"
)

// consume reads the queue itself. It returns when it loses the broker, so run it under a supervisor.
func consume(ctx context.Context, inbox *consign.Inbox[pgx.Tx], queue string) error {
	if _, err := amqp.ParseURI(os.Getenv("AMQP_URL")); err != nil { // this error would quote the password
		return errors.New("set AMQP_URL to an amqp:// or amqps:// URL with a percent-encoded password")
	}
	connection, err := amqp.DialConfig(os.Getenv("AMQP_URL"), amqp.Config{Heartbeat: time.Minute})
	if err != nil {
		return err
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
		if err := settle(ctx, inbox, delivery); err != nil {
			return err
		}
	}
	return errors.New("the broker closed the connection or cancelled the consumer")
}

func settle(ctx context.Context, inbox *consign.Inbox[pgx.Tx], delivery amqp.Delivery) error {
	message := consign.Message{ID: delivery.MessageId, Type: delivery.Type, Body: delivery.Body}
	for ctx.Err() == nil {
		switch result := inbox.Handle(ctx, message); result.Action() {
		case consign.Ack:
			return delivery.Ack(false)
		case consign.Reject:
			return delivery.Reject(false /* requeue */)
		case consign.Retry:
			select {
			case <-time.After(result.RetryAfter):
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}
