// The poller of `cargo xtask compare --only ordinary`. It reads the pending rows of a plain table, delivers
// them, marks them with one UPDATE, and sleeps. It has no lease, retries or metrics, and stops at the first error.
package main

import (
	"bytes"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"
)

const (
	pause     = 100 * time.Millisecond
	batchRows = 1000
)

var selectPending = "SELECT id, aggregate_id, type, payload FROM outbox WHERE sent_at IS NULL ORDER BY id LIMIT " +
	strconv.Itoa(batchRows)

type event struct {
	id        int64
	key, kind string
	payload   []byte
}

// A destination returns when the broker or the handler has accepted all events.
type destination func([]event) error

type outbox struct {
	database *sql.DB
	isMysql  bool
}

func main() {
	database := flag.String("database", "", "the URL of the database")
	broker := flag.String("broker", "", "the URL of RabbitMQ")
	queue := flag.String("queue", "", "the name of the queue")
	handler := flag.String("push-to", "", "the URL of the handler, instead of a broker")
	requests := flag.Int("requests", 1, "the number of concurrent requests")
	flag.Parse()

	table, err := openOutbox(*database)
	if err != nil {
		log.Fatal(err)
	}
	deliver := toHandler(*handler, *requests)
	if *broker != "" {
		if deliver, err = toQueue(*broker, *queue); err != nil {
			log.Fatal(err)
		}
	}
	log.Fatal(poll(table, deliver))
}

func poll(table outbox, deliver destination) error {
	for {
		events, err := table.readPending()
		if err != nil {
			return err
		}
		if len(events) > 0 {
			if err := deliver(events); err != nil {
				return err
			}
			if err := table.markSent(events); err != nil {
				return err
			}
		}
		if len(events) < batchRows {
			time.Sleep(pause)
		}
	}
}

func openOutbox(address string) (outbox, error) {
	parts, err := url.Parse(address)
	if err != nil {
		return outbox{}, err
	}
	if parts.Scheme == "mysql" {
		database, err := sql.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s", parts.User, parts.Host, parts.Path))
		return outbox{database: database, isMysql: true}, err
	}
	database, err := sql.Open("pgx", address)
	return outbox{database: database}, err
}

func (o outbox) readPending() ([]event, error) {
	rows, err := o.database.Query(selectPending)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var events []event
	for rows.Next() {
		var next event
		if err := rows.Scan(&next.id, &next.key, &next.kind, &next.payload); err != nil {
			return nil, err
		}
		events = append(events, next)
	}
	return events, rows.Err()
}

func (o outbox) markSent(events []event) error {
	var ids []string
	for _, sent := range events {
		ids = append(ids, strconv.FormatInt(sent.id, 10))
	}
	list := strings.Join(ids, ",")
	if o.isMysql {
		// With parameters, the driver would prepare and close the statement each time.
		_, err := o.database.Exec("UPDATE outbox SET sent_at = NOW(6) WHERE id IN (" + list + ")")
		return err
	}
	_, err := o.database.Exec("UPDATE outbox SET sent_at = now() WHERE id = ANY($1::bigint[])", "{"+list+"}")
	return err
}

// toQueue publishes persistent messages, and waits for the confirmations after the whole batch.
func toQueue(address, queue string) (destination, error) {
	connection, err := amqp.Dial(address)
	if err != nil {
		return nil, err
	}
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	publish := func(events []event) error {
		var confirmations []*amqp.DeferredConfirmation
		for _, pending := range events {
			confirmation, err := channel.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{
				DeliveryMode: amqp.Persistent,
				MessageId:    strconv.FormatInt(pending.id, 10),
				Type:         pending.kind,
				Headers:      amqp.Table{"key": pending.key},
				Body:         pending.payload,
			})
			if err != nil {
				return err
			}
			confirmations = append(confirmations, confirmation)
		}
		for _, confirmation := range confirmations {
			if !confirmation.Wait() {
				return errors.New("RabbitMQ did not confirm a message")
			}
		}
		return nil
	}
	return publish, channel.Confirm(false)
}

func toHandler(address string, requests int) destination {
	// Go keeps two idle connections by default, so most requests would have to connect first.
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: requests}}
	return func(events []event) error {
		var pushes errgroup.Group
		pushes.SetLimit(requests)
		for _, pending := range events {
			pushes.Go(func() error { return push(client, address, pending) })
		}
		return pushes.Wait()
	}
}

func push(client *http.Client, address string, pending event) error {
	response, err := client.Post(address, "application/json", bytes.NewReader(pending.payload))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		return fmt.Errorf("the handler answered %s", response.Status)
	}
	return nil
}
