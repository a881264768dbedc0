package consign

// A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
// NAME. Handle and Once use NAME. So that a key is applied once on either path, an attempt also writes a copy
// of its marker under the other name, where every version of the package finds it.

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	pushedSuffix = ":pushed"

	intoCopy = "INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)"
	// IGNORE hides only a duplicate, because the table has just accepted these values.
	mysqlInsertCopy = "INSERT IGNORE " + intoCopy + " VALUES (?, ?, ?, ?, 0)"
	// %s is the marker's INSERT. If the marker exists, the result has no row, and otherwise the number of new copies.
	// The copy reads the marker's RETURNING, so it waits with the lock timeout that RETURNING has restored.
	postgresInsertBoth = `WITH marker AS (%s),
		copied AS (INSERT ` + intoCopy + `
			SELECT ?, ?, ?, ?, 0 FROM marker ON CONFLICT DO NOTHING RETURNING 1)
		SELECT CAST((SELECT count(*) FROM copied) AS text) FROM marker`
	// Extends updateMarker. Both sides name a whole primary key, so MySQL locks no gap.
	orCopy = " OR consumer_name = ? AND business_key = ? AND fingerprint = ?"
	// consign's own markers and copies have a version, and prove no effect by themselves.
	selectOther = selectMarker + " AND comparison_version IS NULL"
)

func (op *operation[Tx]) otherName() string {
	if op.pushed {
		return strings.TrimSuffix(op.consumer, pushedSuffix)
	}
	return op.consumer + pushedSuffix
}

// otherKey returns the key as the other path computes it, which would reject one that is too long.
func (op *operation[Tx]) otherKey() string {
	key := strings.ReplaceAll(op.key, op.messageID, op.ownID)
	if op.messageID == "" || op.ownID == "" || utf8.RuneCountInString(key) > maxKeyCharacters {
		return op.key
	}
	return key
}

// insertMarkerAndCopy also waits for a transaction that is inserting under the other name. If that name has a
// marker, it sets op.other.
func (in *Inbox[Tx]) insertMarkerAndCopy(
	ctx context.Context, op *operation[Tx], tx Tx, fingerprint string, lock bool,
) error {
	copyValues := []any{op.otherName(), op.otherKey(), nullIfEmpty(op.messageID), nullIfEmpty(fingerprint)}

	if in.store.dialect == Postgres {
		insert := fmt.Sprintf(postgresInsertBoth, op.postgresInsert())
		copies, err := in.insertReturning(ctx, op, tx, insert, append(op.markerValues(fingerprint), copyValues...))
		if op.copied = copies == "1"; err != nil || op.copied {
			return err
		}
		return in.readOther(ctx, op, tx, lock)
	}

	if err := in.insertMarker(ctx, op, tx, fingerprint); err != nil {
		return err
	}

	insert := in.store.render(mysqlInsertCopy)
	if driver, counts := in.store.driver.(CountingDriver[Tx]); counts {
		copies, err := driver.ExecCount(ctx, tx, insert, copyValues...)
		if op.copied = copies == 1; err != nil || op.copied {
			return err
		}
	} else {
		op.copied = true
		if err := in.store.driver.Exec(ctx, tx, insert, copyValues...); err != nil {
			return err
		}
	}
	return in.readOther(ctx, op, tx, lock)
}

func (in *Inbox[Tx]) readOther(ctx context.Context, op *operation[Tx], tx Tx, lock bool) (err error) {
	op.other, err = in.store.driver.Strings(ctx, tx, in.renderSelect(selectOther, lock), op.otherName(), op.otherKey())
	return err
}
