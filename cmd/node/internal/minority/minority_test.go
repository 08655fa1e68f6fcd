package minority

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type fakeNode struct {
	state, refusing atomic.Value
	portClosed      atomic.Bool
}

func (n *fakeNode) pauseListeners(paused bool) error {
	n.portClosed.Store(paused || n.is("busy"))
	return n.failIf("busy")
}

func (n *fakeNode) Pause(string) int { n.refusing.Store(true); return 0 }
func (n *fakeNode) Unpause()         { n.refusing.Store(false) }

func (n *fakeNode) is(state string) bool { return strings.Contains(n.state.Load().(string), state) }

func (n *fakeNode) failIf(state string) error {
	if n.is(state) {
		return errors.New(state)
	}
	return nil
}

func TestOnlyALastingFaultPausesTheNode(t *testing.T) {
	type step struct {
		state   string
		seconds int
		reason  string
	}
	for name, steps := range map[string][]step{
		"short faults do not add up":   {{"cut", 12, ""}, {"", 3, ""}, {"cut", 12, ""}, {"stalled", 12, ""}},
		"a partition":                  {{"cut", 17, cutOff}, {"", 3, ""}},
		"both faults must end":         {{"cut stalled", 17, diskStalled}, {"cut", 3, cutOff}, {"stalled", 3, "any"}, {"", 3, ""}},
		"a single node never pauses":   {{"alone cut stalled", 59, ""}},
		"a port in use is tried again": {{"cut", 17, cutOff}, {"busy", 3, ""}, {"", 3, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var n fakeNode
				n.Unpause()
				p := New(Config{
					Barrier: func(context.Context) error { return n.failIf("cut") }, PauseListeners: n.pauseListeners,
					DiskStalled: func() bool { return n.is("stalled") }, Alone: func() bool { return n.is("alone") }, Logger: slog.New(slog.DiscardHandler),
				})
				go p.Run(t.Context(), &n)
				for _, s := range steps {
					n.state.Store(s.state)
					time.Sleep(time.Duration(s.seconds) * time.Second)
					synctest.Wait()
					if closed := n.portClosed.Load(); closed != (s.reason != "" || n.is("busy")) {
						t.Fatalf("after %+v: portClosed is %v", s, closed)
					}
					if got := p.Reason(); (got != s.reason && s.reason != "any") || n.refusing.Load() != (s.reason != "") {
						t.Fatalf("after %+v: the reason is %q, and refusing is %v", s, got, n.refusing.Load())
					}
				}
			})
		})
	}
}
