package consign

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"time"
)

const counterBits = 12

var defaultIDs idSource

// idSource makes version 7 UUIDs that rise strictly (RFC 9562, section 6.2, method 1). The rows of one statement
// have the same created_at, so on a table without sequence, only their ids keep them in order.
type idSource struct {
	mu sync.Mutex
	// last has the milliseconds, followed by a counter. A full counter carries into the milliseconds.
	last uint64
}

// next returns an id with 62 random bits, which keep it apart from those of other processes.
func (s *idSource) next(now time.Time) string {
	s.mu.Lock()
	s.last = max(s.last+1, uint64(now.UnixMilli())<<counterBits)
	millis, counter := s.last>>counterBits, s.last%(1<<counterBits)
	s.mu.Unlock()

	var b [16]byte
	binary.BigEndian.PutUint64(b[:], millis<<16|0x7000|counter)
	_, _ = rand.Read(b[8:]) // never fails
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
