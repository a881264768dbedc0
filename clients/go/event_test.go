package consign

import (
	"database/sql"
	"slices"
	"testing"
	"time"
)

func TestOnlyAPositiveDelaySetsTheDueTime(t *testing.T) {
	store := &Store[*sql.Tx]{dialect: Postgres}
	for _, delay := range []time.Duration{-1000 * 24 * time.Hour, -time.Nanosecond, 0, time.Second} {
		row := store.newRow(Event{Type: "Paid", Delay: delay}, nil)

		if row.err != nil || slices.Contains(row.columns, "available_at") != (delay > 0) {
			t.Errorf("delay %s: columns %v, error %v", delay, row.columns, row.err)
		}
	}
}
