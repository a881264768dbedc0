package program

import (
	"log/slog"
	"os"
	"sync"
)

// Warnings has the lines that the default logger wrote at the level warning or above.
type Warnings struct {
	mu    sync.Mutex
	lines []string
}

// RecordWarnings replaces the default logger with one that records its lines, and copies them to standard error.
func RecordWarnings() *Warnings {
	w := &Warnings{}
	slog.SetDefault(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})))
	return w
}

func (w *Warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(line))
	return os.Stderr.Write(line)
}

// Take returns the lines since the last call.
func (w *Warnings) Take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := append([]string{}, w.lines...)
	w.lines = nil
	return lines
}
