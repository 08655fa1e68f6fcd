package membership

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
)

func TestStreamAddressesReachTheOtherNodes(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		_, b, c := trio(t, net)
		long := strings.Repeat("h", 250) + ":1"
		for _, step := range []struct {
			plain, secure, want string
			fails               bool
		}{
			{"[::]:5552", "lb.example.org:5551", "10.0.0.2:5552 lb.example.org:5551", false},
			{long, long, "10.0.0.2:5552 lb.example.org:5551", true},
			{"", "", " ", false},
		} {
			err := b.SetStreamAddrs(step.plain, step.secure)
			time.Sleep(2 * time.Second)
			seen, _ := c.Member(id("beta", 'b'))
			if got := seen.StreamAddr + " " + seen.StreamTLSAddr; got != step.want || (err != nil) != step.fails {
				t.Errorf("after announcing %.20q, gamma sees %q, want %q; error: %v", step.plain, got, step.want, err)
			}
		}
	})
}
