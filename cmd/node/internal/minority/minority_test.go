package minority

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type fakeNode struct {
	state, refusing atomic.Value
	term            atomic.Uint64
	portClosed      atomic.Bool
}

func (n *fakeNode) pauseListeners(paused bool) error {
	n.portClosed.Store(paused || n.is("busy"))
	return n.failIf("busy")
}

func (n *fakeNode) Pause(string) int { n.refusing.Store(true); return 0 }
func (n *fakeNode) Unpause()         { n.refusing.Store(false) }

func (n *fakeNode) is(state string) bool { return strings.Contains(n.state.Load().(string), state) }

// diskStalled also holds up the poll while the node is frozen.
func (n *fakeNode) diskStalled() bool {
	for n.is("frozen") {
		time.Sleep(pollInterval / 10)
	}
	return n.is("stalled")
}

func (n *fakeNode) failIf(state string) error {
	if n.is(state) {
		return errors.New(state)
	}
	return nil
}

func TestOnlyLastingOrRepeatedFaultsPauseTheNode(t *testing.T) {
	type step struct {
		state   string
		seconds int
		reason  string
	}
	flaps := func(fault string) []step {
		return slices.Concat([]step{{fault, 10, ""}, {"", 3, ""}, {fault, 12, "unchecked"}, {"", 3, flapping}},
			slices.Repeat([]step{{fault, 10, flapping}, {"", 3, flapping}, {fault, 5, flapping}, {"", 25, flapping}}, 5),
			[]step{{"", 8, ""}, {"", 60, ""}, {fault, 12, ""}, {"", 3, ""}})
	}
	for name, steps := range map[string][]step{
		"repeated cuts add up":                 flaps("cut"),
		"repeated stalls add up":               flaps("stalled"),
		"repeated freezes add up":              flaps("frozen"),
		"different faults add up":              {{"cut", 12, ""}, {"stalled", 6, diskStalled}, {"", 3, ""}},
		"rare faults do not add up":            slices.Repeat([]step{{"cut", 12, ""}, {"", 50, ""}, {"stalled", 12, ""}, {"", 50, ""}}, 5),
		"elections do not add up":              slices.Repeat([]step{{"cut", 2, ""}, {"", 2, ""}}, 50),
		"a lost majority does not add up":      slices.Repeat([]step{{"cut", 17, cutOff}, {"elected", 3, ""}, {"cut", 6, ""}, {"elected", 3, ""}}, 3),
		"a slow leader does not add up":        slices.Repeat([]step{{"slow", 5, ""}, {"", 1, ""}}, 20),
		"a slow leader is a lasting fault":     {{"slow", 17, cutOff}, {"", 3, ""}},
		"one long freeze":                      {{"frozen", 300, ""}, {"cut", 10, ""}, {"", 3, ""}},
		"a second long cut prolongs the pause": {{"cut", 17, cutOff}, {"", 3, ""}, {"cut", 17, cutOff}, {"", 25, flapping}, {"", 8, ""}},
		"a frozen single node never pauses":    slices.Repeat([]step{{"alone frozen", 10, ""}, {"alone", 3, ""}}, 5),
		"a partition":                          {{"cut", 17, cutOff}, {"", 3, ""}},
		"both faults must end":                 {{"cut stalled", 17, diskStalled}, {"cut", 3, cutOff}, {"stalled", 3, "any"}, {"", 3, ""}},
		"a single node never pauses":           {{"alone cut stalled", 59, ""}},
		"a port in use is tried again":         {{"cut", 17, cutOff}, {"busy", 3, ""}, {"", 3, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var n fakeNode
				n.Unpause()
				n.state.Store("")
				p := New(Config{
					Barrier: func(context.Context) error { return errors.Join(n.failIf("cut"), n.failIf("slow")) }, PauseListeners: n.pauseListeners,
					Isolated: func() bool { return n.is("cut") }, Term: n.term.Load,
					DiskStalled: n.diskStalled, Alone: func() bool { return n.is("alone") }, Logger: slog.New(slog.DiscardHandler),
				})
				go p.Run(t.Context(), &n)
				time.Sleep(pollInterval / 2) // the state must not change at the instant of a poll
				for _, s := range steps {
					if n.state.Store(s.state); n.is("elected") {
						n.term.Add(1)
					}
					time.Sleep(time.Duration(s.seconds) * time.Second)
					synctest.Wait()
					if s.reason == "unchecked" { // a frozen node can pause only when it continues
						continue
					}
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
