package consign

import "sync"

const maxWarnings = 1000

// warnings remembers which warnings were logged, so that each appears once.
type warnings struct {
	mu     sync.Mutex
	logged map[[2]string]bool
}

func (w *warnings) isFirst(kind, eventType string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	key := [2]string{kind, eventType}
	if w.logged[key] {
		return false
	}
	put(&w.logged, key, true, maxWarnings)
	return true
}

// put sets a map's entry. If the map is full, it drops an arbitrary other entry.
func put[K comparable, V any](entries *map[K]V, key K, value V, limit int) {
	if *entries == nil {
		*entries = map[K]V{}
	}
	if _, exists := (*entries)[key]; !exists && len(*entries) >= limit {
		for other := range *entries {
			delete(*entries, other)
			break
		}
	}
	(*entries)[key] = value
}
