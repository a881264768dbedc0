package consign

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	maxPayloadBytes = 1 << 20
	maxHeaderBytes  = 8192
	maxDelayDays    = 365
)

// Event is a row of the outbox. Only Type is required.
type Event struct {
	// Type has up to 64 characters.
	Type string
	// Payload is written with [json.Marshal], and has up to 1 MiB. Pass JSON that is already serialized as a
	// [json.RawMessage], which is validated and stored as it is.
	Payload any
	// AggregateID names the entity that the event is about, in up to 128 characters. Ordered mode keeps the
	// order of each aggregate's events.
	AggregateID string
	// AggregateType has up to 64 characters.
	AggregateType    string
	AggregateVersion *int64
	// ID has up to 64 characters. The default is a version 7 UUID. These rise strictly within a process.
	ID string
	// Headers become message headers. Their JSON has up to 8 KiB.
	Headers map[string]string
	// Delay postpones publishing by up to 365 days, on the database's clock. A negative delay means now.
	Delay time.Duration
	// RoutingKey replaces the routing key or topic of the event's route. It has up to 255 characters.
	RoutingKey string
	// BusinessKey is sent as the header consign-business-key. It has up to 128 characters.
	BusinessKey string
}

// Emit writes an event in the transaction tx, and returns the event's id.
func (s *Store[Tx]) Emit(ctx context.Context, tx Tx, event Event) (string, error) {
	r := s.prepare(ctx, &event)
	if r.err != nil {
		return "", fmt.Errorf("consign: %w", r.err)
	}
	if err := s.insertRows(ctx, tx, []row{r}); err != nil {
		return "", err
	}
	return event.ID, nil
}

// EmitMany is [Store.Emit] for many events, which it writes in their order with few statements. It returns their
// ids. If an event is invalid, it writes none, and the error has the event's index.
func (s *Store[Tx]) EmitMany(ctx context.Context, tx Tx, events []Event) ([]string, error) {
	ids, rows := make([]string, len(events)), make([]row, len(events))
	for i, event := range events {
		if rows[i] = s.prepare(ctx, &event); rows[i].err != nil {
			return nil, fmt.Errorf("consign: event %d of the list: %w", i, rows[i].err)
		}
		ids[i] = event.ID
	}

	if err := s.insertRows(ctx, tx, rows); err != nil {
		return nil, err
	}
	return ids, nil
}

// prepare gives the event an id if it has none, and returns its checked row.
func (s *Store[Tx]) prepare(ctx context.Context, event *Event) row {
	if event.Type == "" {
		return row{err: errors.New("the event has no type")}
	}
	if event.ID == "" {
		event.ID = defaultIDs.next(time.Now())
	}

	r := s.newRow(*event, s.headersOf(ctx, *event))
	if r.err != nil {
		return row{err: fmt.Errorf("cannot write the event: %w", r.err)}
	}
	s.warnAboutPayload(ctx, *event)
	return r
}

func (s *Store[Tx]) headersOf(ctx context.Context, event Event) map[string]string {
	headers, inject := map[string]string{}, s.inject
	for name, value := range event.Headers {
		headers[name] = value
		if strings.EqualFold(name, "traceparent") {
			inject = nil
		}
	}
	if inject != nil {
		inject(ctx, headers)
	}
	return headers
}

func (s *Store[Tx]) warnAboutPayload(ctx context.Context, event Event) {
	if isSerialized(event.Payload) && s.warnings.isFirst("payload", event.Type) {
		slog.WarnContext(ctx, "the payload is already JSON and was encoded twice, as a JSON string: pass it as "+
			"json.RawMessage to store it as it is", "type", event.Type, "payload", fmt.Sprintf("%T", event.Payload))
	}
	if hidesAllFields(event.Payload) && s.warnings.isFirst("fields", event.Type) {
		slog.WarnContext(ctx, "the payload has no exported field and was stored as {}: start its field names with "+
			"a capital letter", "type", event.Type, "payload", fmt.Sprintf("%T", event.Payload))
	}
}

// hidesAllFields reports whether the value is a struct with fields, all of which [json.Marshal] skips as unexported.
func hidesAllFields(value any) bool {
	target := reflect.Indirect(reflect.ValueOf(value))
	if target.Kind() != reflect.Struct || target.NumField() == 0 ||
		slices.ContainsFunc(reflect.VisibleFields(target.Type()), reflect.StructField.IsExported) {
		return false
	}
	text, _ := json.Marshal(value) // the type may have its own encoding
	return string(text) == "{}"
}

// isSerialized reports whether the payload is a string or a byte slice that holds a JSON object or array.
func isSerialized(payload any) bool {
	var text []byte
	switch payload := payload.(type) {
	case string:
		text = []byte(payload)
	case []byte:
		text = payload
	}
	text = bytes.TrimSpace(text)
	return len(text) > 0 && (text[0] == '{' || text[0] == '[') && json.Valid(text)
}

// row checks the length of each value, because MySQL without strict mode would truncate it.
type row struct {
	columns, expressions []string
	values               []any
	jsonBytes            int
	err                  error
}

func (s *Store[Tx]) newRow(event Event, headers map[string]string) (r row) {
	r.add("event_id", "?", r.text("ID", event.ID, 64))
	r.add("event_type", "?", r.text("Type", event.Type, 64))
	r.add("aggregate_type", "?", r.text("AggregateType", event.AggregateType, 64))
	r.add("aggregate_id", "?", r.text("AggregateID", event.AggregateID, 128))
	r.add("aggregate_version", "?", event.AggregateVersion)
	r.add("payload", "?", r.json("Payload", event.Payload, maxPayloadBytes))
	if len(headers) > 0 {
		r.add("headers", "?", r.json("Headers", headers, maxHeaderBytes))
	} else {
		r.add("headers", "?", nil)
	}
	// A table may lack the next two columns.
	if event.RoutingKey != "" {
		r.add("route_key", "?", r.text("RoutingKey", event.RoutingKey, 255))
	}
	if event.BusinessKey != "" {
		r.add("business_key", "?", r.text("BusinessKey", event.BusinessKey, maxKeyCharacters))
	}
	switch delay := event.Delay; {
	case delay > maxDelayDays*24*time.Hour:
		r.err = errors.Join(r.err, fmt.Errorf("the delay is %s, but must be at most %d days", delay, maxDelayDays))
	case delay > 0 && s.dialect == Postgres:
		r.add("available_at", "statement_timestamp() + CAST(? AS BIGINT) * INTERVAL '1 microsecond'", delay.Microseconds())
	case delay > 0:
		r.add("available_at", "NOW(6) + INTERVAL ? MICROSECOND", delay.Microseconds())
	}
	return r
}

func (r *row) add(column, expression string, value any) {
	r.columns = append(r.columns, column)
	r.expressions = append(r.expressions, expression)
	r.values = append(r.values, value)
}

func (r *row) text(field, text string, limit int) any {
	if !utf8.ValidString(text) { // json.Marshal would replace the invalid bytes
		r.err = errors.Join(r.err, fmt.Errorf("%s is not valid UTF-8", field))
	}
	r.checkSize(field, utf8.RuneCountInString(text), "characters", limit)
	return nullIfEmpty(text)
}

func (r *row) json(field string, value any, limit int) string {
	text, isRaw := value.(json.RawMessage)
	if !isRaw || text == nil {
		var err error
		text, err = json.Marshal(value)
		r.err = errors.Join(r.err, err)
	} else if !utf8.Valid(text) || !json.Valid(text) {
		r.err = errors.Join(r.err, fmt.Errorf("%s is not valid JSON in UTF-8", field))
	}
	r.checkSize(field, len(text), "bytes", limit)
	r.jsonBytes += len(text)
	return string(text)
}

func (r *row) checkSize(field string, size int, unit string, limit int) {
	if size > limit {
		r.err = errors.Join(r.err, fmt.Errorf("%s has %d %s, but the limit is %d", field, size, unit, limit))
	}
}

func nullIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}
