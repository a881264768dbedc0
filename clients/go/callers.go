package consign

import (
	"fmt"
	"reflect"
	"runtime"
	"sync"
)

const maxCallerKeys = 1000

// callers notices two places in the application that pass the same key to Once, such as two listeners of one event.
type callers struct {
	mu     sync.Mutex
	places map[string]string
}

// collision names both functions if the key recently came with another one, and is empty otherwise.
func (c *callers) collision(key string, work any) string {
	// The address alone is not enough, because inlining copies a function literal.
	address := reflect.ValueOf(work).Pointer()
	file, line := runtime.FuncForPC(address).FileLine(address)
	place := fmt.Sprintf("%s:%d", file, line)
	c.mu.Lock()
	defer c.mu.Unlock()
	first, known := c.places[key]
	if !known {
		put(&c.places, key, place, maxCallerKeys)
	}
	if !known || first == place {
		return ""
	}
	return min(first, place) + " and " + max(first, place)
}
