package consign

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"
)

// Action is what a broker loop must do with a message.
type Action string

// The actions.
const (
	Ack    Action = "ack"
	Retry  Action = "retry"
	Reject Action = "reject"
)

// Outcome is the end of a delivery.
type Outcome string

// The outcomes.
const (
	Applied   Outcome = "applied"   // the handler's transaction committed, or the type is skipped
	Duplicate Outcome = "duplicate" // the business key was applied before, with the same content
	Conflict  Outcome = "conflict"  // the business key was applied before, with other content
	Rejected  Outcome = "rejected"  // the message can never succeed, or has used its attempts
	Failed    Outcome = "failed"    // it may succeed later; after a lost COMMIT, it may have been applied
)

// Result describes a delivery.
type Result struct {
	Outcome Outcome
	// Reason says why the message was not applied. The package puts no payload content into it.
	Reason string
	// Err is nil if the action is Ack.
	Err error
	// RetryAfter is how long to wait before the next attempt, if the action is Retry.
	RetryAfter time.Duration

	databaseFailing bool
	key             string // the business key, or "" if the message has none
}

// Action returns what a broker loop must do with the message.
func (r Result) Action() Action {
	switch r.Outcome {
	case Applied, Duplicate:
		return Ack
	case Conflict, Rejected:
		return Reject
	default:
		return Retry
	}
}

// RejectError means that a message can never succeed. Operators see its reason.
type RejectError struct {
	Reason string
	Err    error
}

// Rejectf returns an error with which a handler rolls back and dead-letters the message.
func Rejectf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &RejectError{Reason: err.Error(), Err: errors.Unwrap(err)}
}

func (e *RejectError) Error() string { return e.Reason }
func (e *RejectError) Unwrap() error { return e.Err }

// RetryLaterError asks for another attempt after a delay. It does not count as a failure of the message.
type RetryLaterError struct {
	Delay time.Duration
}

// RetryLater returns an error with which a handler rolls back and gets the message again after the delay.
func RetryLater(delay time.Duration) error { return &RetryLaterError{Delay: delay} }

func (e *RetryLaterError) Error() string {
	return "the handler asked for a retry after " + e.Delay.String()
}

// Test for these errors with [errors.Is], in the result of [Inbox.Once] or in [Result.Err].
var (
	// ErrConflict means that the business key was applied before, with other content.
	ErrConflict = errors.New("the business key was already applied with other content")
	// ErrPartlyApplied means that an attempt committed its marker, and perhaps some effects, but did not finish.
	ErrPartlyApplied = errors.New("partly applied: an attempt committed its marker but did not finish; check " +
		"the effects, then delete the row in consumed_operation and requeue the message, or discard it")
)

// databaseCode returns PostgreSQL's SQLSTATE or MySQL's error number from the error's tree, or "".
func databaseCode(err error) string {
	// go-sql-driver's error has no methods, and importing its type would link that driver into every program.
	if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct && v.Type().Name() == "MySQLError" {
		if number := v.FieldByName("Number"); number.CanUint() {
			return strconv.FormatUint(number.Uint(), 10)
		}
	}
	switch err := err.(type) {
	case interface{ SQLState() string }:
		return err.SQLState()
	case interface{ Unwrap() error }:
		return databaseCode(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, each := range err.Unwrap() {
			if code := databaseCode(each); code != "" {
				return code
			}
		}
	}
	return ""
}
