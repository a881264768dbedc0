package consign

import (
	"regexp"
	"testing"
	"time"
)

func TestIDsRiseWhileTheClockStandsStillOrStepsBack(t *testing.T) {
	version7 := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	var source idSource
	var last string
	start := time.Now()

	for _, offset := range []time.Duration{0, -time.Hour, time.Millisecond} {
		for range 2 << counterBits {
			id := source.next(start.Add(offset))

			if id <= last || !version7.MatchString(id) {
				t.Fatalf("offset %s: %s follows %s", offset, id, last)
			}
			last = id
		}
	}
}
