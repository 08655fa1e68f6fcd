package group

import (
	"testing"

	"github.com/hashicorp/raft"
)

type narrowTransport struct {
	Transport
	raft.WithClose
}

func TestGroupFailsOverWithOnlyTheReleasedInterfaces(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.narrow, w.wrap = true, func(_ string, e Entries) Entries { return struct{ Entries }{e} }
		ps, l := w.startWithQueue()
		l.kill()
		rest := without(ps, l)
		mustPropose(t, awaitLeading(t, rest), stamped(1))
		awaitEqual(t, rest)
	})
}
