// Package pgpool keeps statements on the primary behind Pgpool-II, which sends a SELECT to a standby until its
// transaction has written.
package pgpool

import "regexp"

const (
	// StayOnPrimary must follow ROLLBACK TO SAVEPOINT, at which Pgpool-II forgets the earlier writes. It counts any
	// SET as a write.
	StayOnPrimary = "SET LOCAL consign.has_written = on"
	// OnPrimary extends the WHERE clause of a SELECT. Pgpool-II never balances one that names a system catalog.
	OnPrimary = " AND (true OR EXISTS (SELECT 1 FROM pg_catalog.pg_class))"
)

var rollbackTo = regexp.MustCompile(`(?i)^\s*ROLLBACK(\s+(WORK|TRANSACTION))?\s+TO\b`)

// LeavesPrimary reports whether [StayOnPrimary] must follow the statement.
func LeavesPrimary(query string) bool { return rollbackTo.MatchString(query) }
