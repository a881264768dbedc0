package consign

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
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
	Applied   Outcome = "applied"   // the handler's transaction committed
	Duplicate Outcome = "duplicate" // the business key was applied before, with the same content
	Conflict  Outcome = "conflict"  // the business key was applied before, with other content
	Rejected  Outcome = "rejected"  // the message can never succeed
	Failed    Outcome = "failed"    // it may succeed later; after a lost COMMIT, it may have been applied
)

// Result describes a delivery.
type Result struct {
	Outcome Outcome
	// Reason says why the message was not applied. The package puts no payload content into it.
	Reason string
	// Err is nil if the action is Ack.
	Err error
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

// refusal matches the errors for which the message's data is the cause: a value or a constraint (SQLSTATE
// classes 22 and 23), an index row that is too large, or a trigger's error. MySQL and MariaDB are matched by
// number, because their SQLSTATE is often the general HY000.
var refusal = regexp.MustCompile(
	`^(22...|23...|54000|P0001|1048|1062|1264|1265|1292|1366|1406|1451|1452|1644|1690|3140|3819|4025)$`)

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
