package api

import (
	"context"
	"net/http"
	"strconv"
	"sync"

	"github.com/warrenmq/warren/internal/xmaps"
)

// AddWarning adds a Warning header in the form that Kubernetes uses (RFC 7234, code 299). Warnings go in a header because clients depend on
// the status and body being the same as RabbitMQ's.
func AddWarning(w http.ResponseWriter, text string) {
	w.Header().Add("Warning", "299 - "+strconv.QuoteToASCII(text))
}

type warningsKey struct{}

// warnings adds each text to a response once.
type warnings struct {
	mu    sync.Mutex
	w     http.ResponseWriter
	added map[string]bool
}

func withWarnings(w http.ResponseWriter, r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), warningsKey{}, &warnings{w: w}))
}

// WithoutWarnings returns a context in which Warn does nothing.
func WithoutWarnings(ctx context.Context) context.Context {
	return context.WithValue(ctx, warningsKey{}, nil)
}

// Warn is like AddWarning, for code that has only the request's context. It must return before the handler writes the response.
func Warn(ctx context.Context, text string) {
	all, ok := ctx.Value(warningsKey{}).(*warnings)
	if !ok {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if !all.added[text] {
		xmaps.Put(&all.added, text, true)
		AddWarning(all.w, text)
	}
}
