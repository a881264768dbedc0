// The conformance program for Go. Its argument is the library: sql or pgx.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"go.opentelemetry.io/otel/propagation"

	consign "consign-outbox"
	"consign-outbox/consigntest"
	"consign-outbox/pgxstore"
)

const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

type order struct {
	SQL                []string
	Ignore, Emit, Then string
}

type request struct {
	Command, ID, Type, Key, SQL, End string
	Name, Schema, Secret             string
	Fingerprint                      []string
	Bind, Headers                    map[string]string
	Body                             []byte
	Payload                          any
	Traced                           bool
	AggregateType                    string `json:"aggregate_type"`
	AggregateID                      string `json:"aggregate_id"`
	AggregateVersion                 *int64 `json:"aggregate_version"`
	Steps                            []step
}

type step struct {
	Deliver, Emitted string
	Payload          any
}

type program[Tx any] struct {
	store *consign.Store[Tx]
	inbox *consign.Inbox[Tx]
	exec  func(ctx context.Context, tx Tx, query string) error
}

func main() {
	url := os.Getenv("DATABASE_URL")
	options := []consign.Option{
		consign.WithTraceContext(func(ctx context.Context, headers map[string]string) {
			propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(headers))
		}),
	}
	if schema := os.Getenv("SCHEMA"); schema != "" {
		options = append(options, consign.WithSchema(schema))
	}
	if os.Args[1] == "pgx" {
		store := pgxstore.New(must(pgxpool.New(context.Background(), url)), options...)
		serve(store, func(ctx context.Context, tx pgx.Tx, query string) error {
			_, err := tx.Exec(ctx, query)
			return err
		})
		return
	}
	driver, dialect := "mysql", consign.MySQL
	if strings.HasPrefix(url, "postgres:") {
		driver, dialect = "pgx", consign.Postgres
	}
	store := consign.NewStore(must(sql.Open(driver, url)), dialect, options...)
	serve(store, func(ctx context.Context, tx *sql.Tx, query string) error {
		_, err := tx.ExecContext(ctx, query)
		return err
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func serve[Tx any](store *consign.Store[Tx], exec func(context.Context, Tx, string) error) {
	p := program[Tx]{store, consign.NewInbox(os.Getenv("NAME"), store), exec}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { log.Fatal(http.Serve(listener, must(p.inbox.HTTPHandler(os.Getenv("SECRET"))))) }()
	var reply any = map[string]int{"handler": listener.Addr().(*net.TCPAddr).Port}
	for input := json.NewDecoder(os.Stdin); ; {
		var r request
		if json.NewEncoder(os.Stdout).Encode(reply) != nil || input.Decode(&r) != nil {
			return
		}
		if err := catch(func() { reply = p.answer(context.Background(), r) }); err != nil {
			reply = map[string]string{"error": err.Error()}
		}
	}
}

func catch(work func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	work()
	return nil
}

func (p program[Tx]) answer(ctx context.Context, r request) any {
	switch r.Command {
	case "create":
		store := consign.NewStore(nil, consign.MySQL, consign.WithSchema(r.Schema))
		if _, err := consign.NewInbox(r.Name, store).HTTPHandler(r.Secret); err != nil {
			panic(err)
		}
		return struct{}{}
	case "register":
		consign.On(p.inbox, r.Type, consign.Key{Template: r.Key, Fingerprint: r.Fingerprint, Bind: r.Bind}, p.handle)
		return struct{}{}
	case "handle":
		result := p.inbox.Handle(ctx, consign.Message{ID: r.ID, Type: r.Type, Body: r.Body})
		return map[string]any{"action": result.Action(), "outcome": result.Outcome, "reason": result.Reason}
	case "emit":
		id, err := p.produce(ctx, r)
		if err != nil {
			panic(err)
		}
		return map[string]string{"id": id}
	}
	var results []string
	_ = p.store.Transact(ctx, func(tx Tx) error {
		for _, step := range r.Steps {
			if err := catch(func() { results = append(results, p.runStep(tx, step)) }); err != nil {
				results = append(results, "error: "+err.Error())
			}
		}
		return errors.New("roll back")
	})
	return results
}

func (p program[Tx]) handle(ctx context.Context, tx Tx, o order) error {
	for _, statement := range o.SQL {
		if err := p.exec(ctx, tx, statement); err != nil {
			return fmt.Errorf("cannot run a statement: %w", err)
		}
	}
	if o.Ignore != "" {
		_ = p.exec(ctx, tx, o.Ignore)
	}
	if o.Emit != "" {
		event := consign.Event{Type: o.Emit, Payload: map[string]any{"a": "é", "b": []int{2}}}
		if _, err := p.store.Emit(ctx, tx, event); err != nil {
			return err
		}
	}
	switch o.Then {
	case "reject":
		return consign.Rejectf("no account")
	case "fail":
		panic("failed on request")
	}
	return nil
}

func (p program[Tx]) produce(ctx context.Context, r request) (id string, err error) {
	if r.Traced {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
	}
	event := consign.Event{
		ID: r.ID, Type: r.Type, Payload: r.Payload, Headers: r.Headers,
		AggregateType: r.AggregateType, AggregateID: r.AggregateID, AggregateVersion: r.AggregateVersion,
	}
	if r.End == "autocommit" { // Emit takes only transactions, so the nearest mistake is a finished one
		var finished Tx
		_ = p.store.Transact(ctx, func(tx Tx) error { finished = tx; return nil })
		return p.store.Emit(ctx, finished, event)
	}
	err = p.store.Transact(ctx, func(tx Tx) (err error) {
		if err := p.exec(ctx, tx, r.SQL); err != nil {
			return err
		}
		if id, err = p.store.Emit(ctx, tx, event); err == nil && r.End == "rollback" {
			return errors.New("rolled back on request")
		}
		return err
	})
	return id, err
}

func (p program[Tx]) runStep(tx Tx, s step) string {
	if s.Deliver == "" {
		consigntest.AssertEmitted(panicking{}, p.store, tx, s.Emitted, s.Payload)
		return "passed"
	}
	outcome, err := consigntest.Deliver(panicking{}, p.inbox, tx, s.Deliver, s.Payload)
	if err != nil {
		panic(err)
	}
	return string(outcome)
}

// panicking stands in for testing.T.
type panicking struct{}

func (panicking) Context() context.Context          { return context.Background() }
func (panicking) Helper()                           {}
func (panicking) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
