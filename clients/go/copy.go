package consign

// A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
// NAME. Handle and Once use NAME. So that a key is applied once on either path, an attempt also writes a copy
// of its marker under the other name, where every version of the package finds it.

import (
	"context"
	"strings"
	"unicode/utf8"
)

const (
	pushedSuffix = ":pushed"

	intoCopy = `INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)
		VALUES (?, ?, ?, ?, 0)`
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

// insertCopy waits for a transaction that is inserting under the other name. If that name has a marker, it sets
// op.other.
func (in *Inbox[Tx]) insertCopy(ctx context.Context, op *operation[Tx], tx Tx, fingerprint string, lock bool) error {
	// IGNORE hides only a duplicate, because the table has just accepted these values.
	insert := "INSERT IGNORE " + intoCopy
	if in.store.dialect == Postgres {
		insert = "INSERT " + intoCopy + " ON CONFLICT DO NOTHING"
	}
	insert = in.store.render(insert)
	args := []any{op.otherName(), op.otherKey(), nullIfEmpty(op.messageID), nullIfEmpty(fingerprint)}

	var rows int64
	var err error
	if driver, counts := in.store.driver.(CountingDriver[Tx]); counts {
		rows, err = driver.ExecCount(ctx, tx, insert, args...)
	} else {
		err = in.store.driver.Exec(ctx, tx, insert, args...)
	}
	if err != nil || rows == 1 {
		return err
	}
	return in.readOther(ctx, op, tx, lock)
}

func (in *Inbox[Tx]) readOther(ctx context.Context, op *operation[Tx], tx Tx, lock bool) (err error) {
	query := selectOther
	if lock && in.store.dialect == MySQL {
		query += " LOCK IN SHARE MODE"
	}
	op.other, err = in.store.driver.Strings(ctx, tx, in.store.render(query), op.otherName(), op.otherKey())
	return err
}

func (in *Inbox[Tx]) finishCopy(ctx context.Context, op *operation[Tx], tx Tx, initial string) error {
	args := []any{nullIfEmpty(op.fingerprint), op.otherName(), op.otherKey(), initial}
	return in.store.driver.Exec(ctx, tx, in.store.render(updateMarker), args...)
}
