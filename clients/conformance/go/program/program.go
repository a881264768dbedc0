// Package program answers the commands of the conformance suite. clients/README.md describes them.
package program

import (
	"cmp"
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
	"time"

	"go.opentelemetry.io/otel/propagation"

	consign "consign-outbox"
	"consign-outbox/consigntest"
)

const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// Library is what differs between database libraries.
type Library[Tx any] struct {
	NewStore func(...consign.Option) *consign.Store[Tx]
	Exec     func(ctx context.Context, tx Tx, query string) error
	Commit   func(ctx context.Context, tx Tx) error
	// Nest runs work in the library's own nested transaction. The default is that of the store.
	Nest func(ctx context.Context, tx Tx, work func(Tx) error) error
}

type order struct {
	SQL                              []string
	Undo, Ignore, Emit, Record, Then string
}

type settings struct {
	Name, Schema, Secret, Isolation string
	AttemptsMax                     *int   `json:"attempts_max"`
	RetryDelay                      *int64 `json:"retry_delay_ms"`
	RetryDelayMax                   *int64 `json:"retry_delay_max_ms"`
	SkipUnknownTypes                bool   `json:"skip_unknown_types"`
	Around                          bool
}

type request struct {
	settings
	Command, ID, Type, Key, SQL, End string
	Fingerprint, After               []string
	Bind, Headers                    map[string]string
	Body                             []byte
	Payload, Values                  any
	Traced, Join                     bool
	SharedKey                        bool    `json:"shared_key"`
	OptionalFingerprint              bool    `json:"optional_fingerprint"`
	AggregateType                    string  `json:"aggregate_type"`
	AggregateID                      string  `json:"aggregate_id"`
	AggregateVersion                 *int64  `json:"aggregate_version"`
	Delay                            int64   `json:"delay_ms"`
	RoutingKey                       string  `json:"routing_key"`
	BusinessKey                      string  `json:"business_key"`
	PayloadJSON                      *string `json:"payload_json"`
	Steps                            []step
	Calls                            []call
	Events                           []request
}

type call struct {
	Key     string
	Payload order
}

type step struct {
	Deliver, Emitted string
	Payload          any
}

type program[Tx any] struct {
	Library[Tx]
	store    *consign.Store[Tx]
	inbox    *consign.Inbox[Tx]
	endpoint http.Handler
	warnings *Warnings
}

// Serve answers the commands on standard input.
func Serve[Tx any](library Library[Tx]) {
	p := &program[Tx]{Library: library, warnings: RecordWarnings()}
	p.create(settings{
		Name: os.Getenv("NAME"), Schema: os.Getenv("SCHEMA"), Secret: os.Getenv("SECRET"),
		SkipUnknownTypes: os.Getenv("SKIP_UNKNOWN_TYPES") != "",
	})
	listener := Must(net.Listen("tcp", "127.0.0.1:0"))
	go func(endpoint http.Handler) { log.Fatal(http.Serve(listener, endpoint)) }(p.endpoint)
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

// Must panics if there is an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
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

func (p *program[Tx]) answer(ctx context.Context, r request) any {
	switch r.Command {
	case "create":
		p.create(r.settings)
		return struct{}{}
	case "register":
		var opts []consign.HandlerOption
		if r.SharedKey {
			opts = append(opts, consign.SharedKey)
		}
		if r.OptionalFingerprint {
			opts = append(opts, consign.OptionalFingerprint)
		}
		key := consign.Key{Template: r.Key, Fingerprint: r.Fingerprint, Bind: r.Bind}
		consign.On(p.inbox, r.Type, key, p.handle, opts...)
		return struct{}{}
	case "handle":
		result := p.inbox.HandleWithHeaders(ctx, consign.Message{ID: r.ID, Type: r.Type, Body: r.Body}, r.Headers)
		var retryAfter any
		if result.Action() == consign.Retry {
			retryAfter = float64(result.RetryAfter) / float64(time.Millisecond)
		}
		return map[string]any{
			"action": result.Action(), "outcome": result.Outcome, "reason": result.Reason, "retry_after_ms": retryAfter,
		}
	case "once":
		return map[string]bool{"ran": Must(p.once(ctx, r))}
	case "batch":
		results, err := p.batch(ctx, r.Calls)
		return map[string]any{"results": results, "committed": err == nil}
	case "emit":
		return map[string]any{"id": Must(p.produce(ctx, r))}
	case "warnings":
		return map[string][]string{"warnings": p.warnings.Take()}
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

func (p *program[Tx]) create(s settings) {
	storeOptions := []consign.Option{
		consign.WithTraceContext(func(ctx context.Context, headers map[string]string) {
			propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(headers))
		}),
	}
	if s.Schema != "" {
		storeOptions = append(storeOptions, consign.WithSchema(s.Schema))
	}
	var opts []consign.InboxOption
	if s.AttemptsMax != nil {
		opts = append(opts, consign.WithAttemptsMax(*s.AttemptsMax))
	}
	if s.RetryDelay != nil {
		opts = append(opts, consign.WithRetryDelay(time.Duration(*s.RetryDelay)*time.Millisecond))
	}
	if s.RetryDelayMax != nil {
		opts = append(opts, consign.WithRetryDelayMax(time.Duration(*s.RetryDelayMax)*time.Millisecond))
	}
	if s.SkipUnknownTypes {
		opts = append(opts, consign.SkipUnknownTypes())
	}
	if s.Isolation == "serializable" {
		opts = append(opts, consign.WithIsolation(sql.LevelSerializable))
	}
	if s.Around {
		opts = append(opts, consign.WithAround(around))
	}
	store := p.NewStore(storeOptions...)
	inbox := consign.NewInbox(s.Name, store, opts...)
	p.endpoint = Must(inbox.HTTPHandler(s.Secret))
	p.store, p.inbox = store, inbox
}

type tenantKey struct{}

func around(ctx context.Context, message consign.Metadata, attempt func(context.Context)) error {
	switch hook := message.Headers["hook"]; hook {
	case "reject":
		return consign.Rejectf("no tenant")
	case "retry_later":
		return consign.RetryLater(7 * time.Second)
	case "return":
	default:
		attempt(context.WithValue(ctx, tenantKey{}, hook))
	}
	return nil
}

// undo runs a statement in a nested transaction, and rolls that back.
func (p *program[Tx]) undo(ctx context.Context, tx Tx, query string) error {
	undone := errors.New("undone on request")
	work := func(nested Tx) error { return cmp.Or(p.Exec(ctx, nested, query), undone) }
	var err error
	if p.Nest != nil {
		err = p.Nest(ctx, tx, work)
	} else {
		err = p.store.Transact(ctx, work)
	}
	if errors.Is(err, undone) {
		return nil
	}
	return err
}

func (p *program[Tx]) handle(ctx context.Context, tx Tx, o order) error {
	if o.Undo != "" {
		if err := p.undo(ctx, tx, o.Undo); err != nil {
			return err
		}
	}
	if err := p.execAll(ctx, tx, o.SQL); err != nil {
		return err
	}
	if o.Ignore != "" {
		_ = p.Exec(ctx, tx, o.Ignore)
	}
	if o.Emit != "" {
		event := consign.Event{Type: o.Emit, Payload: map[string]any{"a": "é", "b": []int{2}}}
		if _, err := p.store.Emit(ctx, tx, event); err != nil {
			return err
		}
	}
	if o.Record != "" {
		message := consign.MetadataFrom(ctx)
		tenant, selected := ctx.Value(tenantKey{}).(string)
		if !selected {
			tenant = message.Headers["tenant"]
		}
		values := strings.NewReplacer("{id}", message.ID, "{type}", message.Type, "{tenant}", tenant)
		if err := p.Exec(ctx, tx, values.Replace(o.Record)); err != nil {
			return err
		}
	}
	switch o.Then {
	case "reject":
		return consign.Rejectf("no account")
	case "retry_later":
		return consign.RetryLater(7 * time.Second)
	case "fail":
		panic("failed on request")
	case "fail_otherwise":
		return errors.New("failed in another way")
	case "commit":
		return errors.Join(p.Commit(ctx, tx), errors.New("failed on request"))
	case "exit":
		os.Exit(9)
	}
	return nil
}

func (p *program[Tx]) execAll(ctx context.Context, tx Tx, statements []string) error {
	for _, statement := range statements {
		if err := p.Exec(ctx, tx, statement); err != nil {
			return fmt.Errorf("cannot run a statement: %w", err)
		}
	}
	return nil
}

func (p *program[Tx]) once(ctx context.Context, r request) (ran bool, err error) {
	var o order
	if err := json.Unmarshal(Must(json.Marshal(r.Payload)), &o); err != nil {
		return false, err
	}
	if !r.Join {
		work := func(ctx context.Context, tx Tx) error { return p.handle(ctx, tx, o) }
		return p.inbox.Once(ctx, r.Key, work, consign.WithMessageID(r.ID), consign.WithValues(r.Values))
	}
	var caught error
	work := func(ctx context.Context, tx Tx) error { return p.handle(ctx, tx, o) }
	err = p.store.Transact(ctx, func(tx Tx) error {
		ran, caught = p.inbox.OnceIn(ctx, tx, r.Key, work, consign.WithMessageID(r.ID), consign.WithValues(r.Values))
		return p.execAll(ctx, tx, r.After)
	})
	return ran, errors.Join(caught, err)
}

func (p *program[Tx]) batch(ctx context.Context, calls []call) (results []string, err error) {
	err = p.store.Transact(ctx, func(tx Tx) error {
		for _, c := range calls {
			work := func(ctx context.Context, tx Tx) error { return p.handle(ctx, tx, c.Payload) }
			if ran, err := p.inbox.OnceIn(ctx, tx, c.Key, work); err != nil {
				results = append(results, err.Error())
			} else {
				results = append(results, fmt.Sprint(ran))
			}
		}
		return nil
	})
	return results, err
}

func (r request) event() consign.Event {
	event := consign.Event{
		ID: r.ID, Type: r.Type, Payload: r.Payload, Headers: r.Headers,
		AggregateType: r.AggregateType, AggregateID: r.AggregateID, AggregateVersion: r.AggregateVersion,
		Delay: time.Duration(r.Delay) * time.Millisecond, RoutingKey: r.RoutingKey, BusinessKey: r.BusinessKey,
	}
	if r.PayloadJSON != nil {
		event.Payload = json.RawMessage(*r.PayloadJSON)
	}
	return event
}

func (p *program[Tx]) emit(ctx context.Context, tx Tx, r request) (any, error) {
	if r.Events == nil {
		return p.store.Emit(ctx, tx, r.event())
	}
	events := make([]consign.Event, len(r.Events))
	for i, each := range r.Events {
		events[i] = each.event()
	}
	return p.store.EmitMany(ctx, tx, events)
}

func (p *program[Tx]) produce(ctx context.Context, r request) (id any, err error) {
	if r.Traced {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
	}
	if r.End == "autocommit" { // Emit takes only transactions, so the nearest mistake is a finished one
		var finished Tx
		_ = p.store.Transact(ctx, func(tx Tx) error { finished = tx; return nil })
		return p.emit(ctx, finished, r)
	}
	err = p.store.Transact(ctx, func(tx Tx) (err error) {
		if err := p.Exec(ctx, tx, r.SQL); err != nil {
			return err
		}
		if id, err = p.emit(ctx, tx, r); err == nil && r.End == "rollback" {
			return errors.New("rolled back on request")
		}
		return err
	})
	return id, err
}

func (p *program[Tx]) runStep(tx Tx, s step) string {
	if s.Deliver == "" {
		consigntest.AssertEmitted(panicking{}, p.store, tx, s.Emitted, s.Payload)
		return "passed"
	}
	return string(Must(consigntest.Deliver(panicking{}, p.inbox, tx, s.Deliver, s.Payload)))
}

// panicking stands in for testing.T.
type panicking struct{}

func (panicking) Context() context.Context          { return context.Background() }
func (panicking) Helper()                           {}
func (panicking) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
