// A Watermill subscriber of a durable RabbitMQ queue.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
)

type order struct {
	OrderID  int    `json:"orderId"`
	Customer string `json:"customer"`
}

func main() {
	if err := consume(); err != nil {
		log.Fatal(err)
	}
}

func consume() error {
	handled, err := os.OpenFile(os.Getenv("HANDLED_FILE"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer handled.Close()
	config := amqp.NewDurableQueueConfig(os.Getenv("AMQP_URL"))
	subscriber, err := amqp.NewSubscriber(config, watermill.NewStdLogger(false, false))
	if err != nil {
		return err
	}
	messages, err := subscriber.Subscribe(context.Background(), os.Getenv("QUEUE"))
	if err != nil {
		return err
	}
	for message := range messages {
		var event order
		if err := json.Unmarshal(message.Payload, &event); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(handled, event.OrderID, event.Customer, message.UUID); err != nil {
			return err
		}
		message.Ack()
	}
	return nil
}
