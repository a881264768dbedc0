package consign

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// Dialect is a kind of database.
type Dialect int

// The supported databases. MySQL includes MariaDB.
const (
	Postgres Dialect = iota + 1
	MySQL
)

// Driver is what a [Store] needs from a database library, whose transactions have the type Tx. Queries have
// the placeholders of the dialect: $1 or ?. Errors should wrap those of the database driver. If a Tx can be
// something other than an open transaction, Exec and Strings must return an error for it.
type Driver[Tx any] interface {
	// Transact returns nil only after a successful COMMIT. It rolls back if work fails or panics.
	Transact(ctx context.Context, work func(Tx) error) error
	// Exec runs a statement that returns no rows.
	Exec(ctx context.Context, tx Tx, query string, args ...any) error
	// Strings runs a statement that returns one column of text without NULL.
	Strings(ctx context.Context, tx Tx, query string, args ...any) ([]string, error)
}

// OptionsDriver is the optional part of a [Driver] that [WithIsolation] and [Store.TransactWith] need.
type OptionsDriver[Tx any] interface {
	// TransactWith is Transact with options.
	TransactWith(ctx context.Context, options sql.TxOptions, work func(Tx) error) error
}

// CountingDriver is an optional part of a [Driver]. On MySQL, it saves two queries for each message.
type CountingDriver[Tx any] interface {
	// ExecCount is Exec that also returns the number of affected rows.
	ExecCount(ctx context.Context, tx Tx, query string, args ...any) (int64, error)
}

// Store gives access to consign's tables in your database. It is safe for concurrent use.
type Store[Tx any] struct {
	driver  Driver[Tx]
	dialect Dialect
	options
	scopeKey scopeKey
	warnings warnings
}

type options struct {
	prefix string
	inject func(ctx context.Context, headers map[string]string)
}

// Option configures a [Store].
type Option func(*options)

var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)

// WithSchema names the schema of consign's tables, if it is not the connection's default. It panics unless
// the name has 1 to 63 lower-case letters, digits and underscores.
func WithSchema(name string) Option {
	if !schemaName.MatchString(name) {
		panic(fmt.Sprintf("consign: invalid schema %q: use up to 63 lower-case letters, digits and _", name))
	}
	return func(o *options) { o.prefix = name + "." }
}

// WithTraceContext makes [Store.Emit] call inject for each event that has no traceparent header. With
// OpenTelemetry, inject is:
//
//	func(ctx context.Context, headers map[string]string) {
//		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(headers))
//	}
func WithTraceContext(inject func(ctx context.Context, headers map[string]string)) Option {
	return func(o *options) { o.inject = inject }
}

// NewStore returns a store on database/sql.
func NewStore(db *sql.DB, dialect Dialect, opts ...Option) *Store[*sql.Tx] {
	return NewDriverStore(sqlDriver{db}, dialect, opts...)
}

// NewDriverStore returns a store on another database library.
func NewDriverStore[Tx any](driver Driver[Tx], dialect Dialect, opts ...Option) *Store[Tx] {
	store := &Store[Tx]{driver: driver, dialect: dialect}
	store.scopeKey = scopeKey{store}
	if reflect.ValueOf(driver).Comparable() { // stores on one pool join each other's transactions
		store.scopeKey = scopeKey{driver}
	}
	for _, opt := range opts {
		opt(&store.options)
	}
	return store
}

// render replaces the @ before each table with the schema, and each ? with the dialect's placeholder.
func (s *Store[Tx]) render(query string) string {
	if s.dialect == Postgres {
		parts := strings.Split(query, "?")
		for n := 1; n < len(parts); n++ {
			parts[n] = "$" + strconv.Itoa(n) + parts[n]
		}
		query = strings.Join(parts, "")
	}
	return strings.ReplaceAll(query, "@", s.prefix)
}

type sqlDriver struct{ db *sql.DB }

func (d sqlDriver) Transact(ctx context.Context, work func(*sql.Tx) error) error {
	return d.TransactWith(ctx, sql.TxOptions{}, work)
}

func (d sqlDriver) TransactWith(ctx context.Context, options sql.TxOptions, work func(*sql.Tx) error) error {
	tx, err := d.db.BeginTx(ctx, &options)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func (sqlDriver) Abort(tx *sql.Tx) { _ = tx.Rollback() }

func (sqlDriver) Exec(ctx context.Context, tx *sql.Tx, query string, args ...any) error {
	_, err := tx.ExecContext(ctx, query, args...)
	return err
}

func (sqlDriver) ExecCount(ctx context.Context, tx *sql.Tx, query string, args ...any) (int64, error) {
	result, err := tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (sqlDriver) Strings(ctx context.Context, tx *sql.Tx, query string, args ...any) ([]string, error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	var texts []string
	for err == nil && rows.Next() {
		texts = append(texts, "")
		err = rows.Scan(&texts[len(texts)-1])
	}
	return texts, errors.Join(err, rows.Err(), rows.Close())
}
