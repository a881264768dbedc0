package consign

import (
	"fmt"
	"sync"
	"time"
)

const (
	maxFailingMessages = 1000
	maxFailingTypes    = 1000
	maxCausesPerType   = 32
)

// failures counts the failed attempts of messages, in memory.
type failures struct {
	attemptsMax     int
	delay, delayMax time.Duration

	mu       sync.Mutex
	messages map[messageRef]backoff
	// causes has, for each event type, the ways in which messages have failed since the last one was applied.
	causes map[string]map[string]cause
}

// messageRef names a message. Its key is the business key, or a digest of the id if the type has no handler.
type messageRef struct{ eventType, key string }

type backoff struct {
	count     int
	notBefore time.Time
}

type cause struct {
	firstKey string
	shared   bool // a message with another key has failed in this way too
}

// verdict is the consequence of a failure.
type verdict struct {
	// exhausted means that the message has used its attempts.
	exhausted, shared bool
	retryAfter        time.Duration
}

// count records a failure while the database was working.
func (f *failures) count(message messageRef, err error, now time.Time) verdict {
	f.mu.Lock()
	defer f.mu.Unlock()
	shared := f.recordCause(message, signature(err))
	state := f.messages[message]
	// A loop that ignores RetryAfter must not use the attempts sooner.
	if now.Before(state.notBefore) {
		return verdict{state.count == f.attemptsMax && shared, shared, state.notBefore.Sub(now)}
	}
	state.count = min(state.count+1, f.attemptsMax)
	delay := min(f.delay, f.delayMax)
	for n := 1; n < state.count && 0 < delay && delay < f.delayMax; n++ {
		delay += min(delay, f.delayMax-delay)
	}
	state.notBefore = now.Add(delay)
	put(&f.messages, message, state, maxFailingMessages)
	return verdict{state.count == f.attemptsMax, shared, delay}
}

func (f *failures) recordCause(message messageRef, signature string) (shared bool) {
	causes := f.causes[message.eventType]
	known, exists := causes[signature]
	if !exists {
		known.firstKey = message.key
	}
	known.shared = known.shared || known.firstKey != message.key
	put(&causes, signature, known, maxCausesPerType)
	put(&f.causes, message.eventType, causes, maxFailingTypes)
	return known.shared
}

// settle forgets a message that was acknowledged or rejected, so that a requeued one has all its attempts.
func (f *failures) settle(message messageRef, applied bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.messages, message)
	if applied {
		delete(f.causes, message.eventType)
	}
}

// signature is equal for errors whose root causes have the same type and database code. It ignores the text,
// which often has values of the message.
func signature(err error) string {
	root := err
	for next := err; next != nil; {
		root = next
		switch wrapper := root.(type) {
		case interface{ Unwrap() error }:
			next = wrapper.Unwrap()
		case interface{ Unwrap() []error }:
			next = nil
			if causes := wrapper.Unwrap(); len(causes) > 0 {
				next = causes[0]
			}
		case *panicError:
			return fmt.Sprintf("panic %T", wrapper.value)
		default:
			next = nil
		}
	}
	return fmt.Sprintf("%T %s", root, databaseCode(err))
}
