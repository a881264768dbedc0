// Package guard keeps application code from ending a transaction that consign-outbox opened.
package guard

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
)

const (
	// White space, comments and empty statements.
	blank = `(?:[\s;]|(?:--|#)[^\n]*\n|/\*(?:[^*]|\*+[^*/])*\*+/)`
	start = `(?i)^` + blank + `*`
)

var (
	control = regexp.MustCompile(
		start + `(BEGIN|COMMIT|END|ABORT|ROLLBACK|(?:START|PREPARE)` + blank + `+TRANSACTION)\b`)
	savepoint = regexp.MustCompile(
		start + `(?:SAVEPOINT|RELEASE|ROLLBACK(?:` + blank + `+(?:WORK|TRANSACTION))?` + blank + `+TO)\b`)
)

// Guard is the state of a wrapped transaction. A refusal is final, so that hiding its error commits nothing.
type Guard struct {
	used    atomic.Bool
	failure atomic.Pointer[error]
}

// Use records that the application used the transaction, and returns [Guard.Err].
func (g *Guard) Use() error {
	g.used.Store(true)
	return g.Err()
}

// Check returns an error if the SQL must not run. It reads only the first statement.
func (g *Guard) Check(query string) error {
	if match := control.FindStringSubmatch(query); match != nil && !IsSavepoint(query) {
		return g.Refuse(strings.ToUpper(match[1]))
	}
	return g.Use()
}

// Refuse fails the transaction because of a command such as COMMIT.
func (g *Guard) Refuse(command string) error {
	g.Fail(fmt.Errorf("consign: %s is refused in this transaction: return nil to commit, or an error to "+
		"roll back, and use a savepoint for a nested transaction", command))
	return g.Err()
}

// Fail makes err the result of all later statements, unless the transaction has already failed.
func (g *Guard) Fail(err error) { g.failure.CompareAndSwap(nil, &err) }

// Err returns the reason why the transaction must not commit, or nil.
func (g *Guard) Err() error {
	if err := g.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Used reports whether the application used the transaction.
func (g *Guard) Used() bool { return g.used.Load() }

// IsSavepoint reports whether the statement sets, releases or rolls back to a savepoint.
func IsSavepoint(query string) bool { return savepoint.MatchString(query) }
