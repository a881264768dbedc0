package consign

import (
	"errors"
	"strconv"
	"testing"
	"time"
)

func TestLoopThatRetriesEverySecondGets91Seconds(t *testing.T) {
	failures, start := &NewInbox("test", NewStore(nil, MySQL)).failures, time.Now()

	for seconds := range 92 {
		now := start.Add(time.Duration(seconds) * time.Second)
		verdict := failures.count(messageRef{"Sold", "sale:1:sold"}, errors.New("refused"), now)

		if verdict.exhausted != (seconds == 91) {
			t.Fatalf("after %d seconds: %+v", seconds, verdict)
		}
	}
}

func TestFailuresUseBoundedMemory(t *testing.T) {
	failures := &NewInbox("test", NewStore(nil, MySQL)).failures

	for n := range 2 * maxFailingMessages {
		failures.count(messageRef{strconv.Itoa(n), "key"}, errors.New("refused"), time.Now())
	}

	if len(failures.messages) != maxFailingMessages || len(failures.causes) != maxFailingTypes {
		t.Fatalf("%d messages and %d types", len(failures.messages), len(failures.causes))
	}
}
