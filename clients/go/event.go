package consign

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	maxPayloadBytes = 1 << 20
	maxHeaderBytes  = 8192
)

// Event is a row of the outbox. Only Type is required.
type Event struct {
	// Type has up to 64 characters.
	Type string
	// Payload is written with [json.Marshal], and has up to 1 MiB.
	Payload any
	// AggregateID names the entity that the event is about, in up to 128 characters. Ordered mode keeps the
	// order of each aggregate's events.
	AggregateID string
	// AggregateType has up to 64 characters.
	AggregateType    string
	AggregateVersion *int64
	// ID has up to 64 characters. The default is a random UUID.
	ID string
	// Headers become message headers. Their JSON has up to 8 KiB.
	Headers map[string]string
}

// Emit writes an event in the transaction tx, and returns the event's id.
func (s *Store[Tx]) Emit(ctx context.Context, tx Tx, event Event) (string, error) {
	if event.Type == "" {
		return "", errors.New("consign: the event has no type")
	}
	if event.ID == "" {
		event.ID = newUUID()
	}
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
	var row row
	row.addText("ID", event.ID, 64)
	row.addText("Type", event.Type, 64)
	row.addText("AggregateType", event.AggregateType, 64)
	row.addText("AggregateID", event.AggregateID, 128)
	row.values = append(row.values, event.AggregateVersion)
	row.addJSON("Payload", event.Payload, maxPayloadBytes)
	if len(headers) > 0 {
		row.addJSON("Headers", headers, maxHeaderBytes)
	} else {
		row.values = append(row.values, nil)
	}
	const insert = `INSERT INTO @outbox_event
		(event_id, event_type, aggregate_type, aggregate_id, aggregate_version, payload, headers)
		VALUES (?, ?, ?, ?, ?, ?, ?)`
	if row.err == nil {
		row.err = s.driver.Exec(ctx, tx, s.render(insert), row.values...)
	}
	if row.err != nil {
		return "", fmt.Errorf("consign: cannot write the event: %w", row.err)
	}
	return event.ID, nil
}

// row checks the length of each value, because MySQL without strict mode would truncate it.
type row struct {
	values []any
	err    error
}

func (r *row) addText(field, text string, limit int) {
	if n := utf8.RuneCountInString(text); n > limit {
		r.err = errors.Join(r.err, fmt.Errorf("%s has %d characters, but the limit is %d", field, n, limit))
	}
	r.values = append(r.values, nullIfEmpty(text))
}

func (r *row) addJSON(field string, value any, limit int) {
	text, err := json.Marshal(value)
	if len(text) > limit {
		err = fmt.Errorf("%s has %d bytes, but the limit is %d", field, len(text), limit)
	}
	r.values, r.err = append(r.values, string(text)), errors.Join(r.err, err)
}

func nullIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
