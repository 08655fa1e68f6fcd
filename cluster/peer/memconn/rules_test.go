package memconn

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// send writes to one end, and returns the result of a read at the other.
func send(from, to net.Conn, bytes int) error {
	from.Write(make([]byte, bytes))
	to.SetReadDeadline(time.Now().Add(time.Hour))
	_, err := to.Read(make([]byte, bytes))
	return err
}

func TestFirewallRules(t *testing.T) {
	for name, tt := range map[string]struct {
		rule       Rule
		dial, read error
	}{
		"drop":                {Rule{From: "a", To: "b"}, context.DeadlineExceeded, os.ErrDeadlineExceeded},
		"refuse":              {Rule{From: "a", To: "b", Port: "1", Refuse: true}, syscall.ECONNREFUSED, syscall.ECONNRESET},
		"only new":            {Rule{From: "a", To: "b", OnlyNew: true}, context.DeadlineExceeded, nil},
		"another port":        {Rule{From: "a", To: "b", Port: "2"}, nil, nil},
		"the other direction": {Rule{From: "b", To: "a"}, nil, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := New()
			near, far := connect(t, n)
			remove := n.Block(tt.rule)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := n.Dialer("a")(ctx, "b:1"); !errors.Is(err, tt.dial) {
				t.Errorf("%s: dial = %v, want %v", name, err, tt.dial)
			}
			if err := send(far, near, 1); !errors.Is(err, tt.read) {
				t.Errorf("%s: read = %v, want %v", name, err, tt.read)
			}
			remove()
			if _, err := n.Dialer("a")(t.Context(), "b:1"); err != nil {
				t.Errorf("%s: dial without the rule = %v", name, err)
			}
		})
	}
}

func TestDroppedLargeWriteBlocksTheDataBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		near, far := connect(t, n)
		remove := n.Impair(Impairment{From: "a", To: "b", MaxBytes: 100})
		if err := errors.Join(send(near, far, 100), send(far, near, 101)); err != nil {
			t.Errorf("a small write, and a large one in the other direction: %v", err)
		}
		if send(near, far, 101) == nil || send(near, far, 1) == nil {
			t.Error("a large write, or the small one behind it, arrived")
		}
		remove()
		far.SetReadDeadline(time.Time{})
		readN(t, far, 102)
	})
}

func TestPacketLossDelaysSomeWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		near, far := connect(t, n)
		n.Impair(Impairment{From: "a", To: "b", Loss: 0.25})
		delayed := 0
		for range 400 {
			began := time.Now()
			if err := send(near, far, 1); err != nil {
				t.Fatal(err)
			}
			if time.Since(began) > 0 {
				delayed++
			}
		}
		if delayed < 70 || delayed > 130 {
			t.Errorf("%d of 400 writes were delayed, want about 100", delayed)
		}
	})
}

func TestStrandedConnectionIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		near, far := connect(t, n)
		n.Strand("a", "b")
		if send(near, far, 1) == nil || send(far, near, 1) == nil {
			t.Error("data arrived")
		}
	})
}
