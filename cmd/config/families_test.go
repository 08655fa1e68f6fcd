// This test starts nodes with all listeners, which takes too long for the first tier.

//go:build system

package config

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/ports"
)

// whileRunning starts a node, calls during once it is ready, and stops it.
func whileRunning(t *testing.T, s *Settings, during func(*node.Node)) {
	t.Helper()
	log, err := s.OpenLogs(io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	ready, ended := make(chan *node.Node, 1), make(chan error, 1)
	cfg := s.Node
	cfg.World.Segments, cfg.StopTimeout, cfg.StallTimeout = 1<<20, 3*time.Minute, 10*time.Minute
	cfg.Logger, cfg.Log, cfg.World.Ready = log.Logger(), log, func(n *node.Node) { ready <- n }
	go func() { ended <- node.Run(ctx, cfg) }()
	select {
	case err := <-ended:
		t.Fatalf("the node did not become ready: %v", err)
	case n := <-ready:
		during(n)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// families returns the families in which a port accepts connections over loopback.
func families(port string) (open string) {
	for _, f := range [][2]string{{"4", "127.0.0.1"}, {"6", "[::1]"}} {
		if conn, err := net.Dial("tcp", f[1]+port); err == nil {
			conn.Close()
			open += f[0]
		}
	}
	return open
}

func TestEveryListenerHasTheFamiliesOfItsAddress(t *testing.T) {
	requireIPv6(t)
	for form, want := range map[string]string{"0.0.0.0@": "4", "@": "46", "[::]@": "46", "0.0.0.0@,[::1]@": "46", "[::]@,0.0.0.0@": "46", "[::1]@": "6"} {
		t.Run(form, func(t *testing.T) {
			m := machine{environment: mutualTLS(t)}
			flags := []string{"--data=" + t.TempDir(), "--secret=0123456789abcdef", "--gossip=127.0.0.1:0", "--peer=127.0.0.1:0"}
			portsByFlag := make(map[string]string)
			for _, row := range New().table {
				if row.Value.Type() != "addresses" && (row.Flag != "peer" || strings.Contains(form, ",") || want == "6") {
					continue
				}
				address, err := ports.Address()
				if err != nil {
					t.Fatal(err)
				}
				portsByFlag[row.Flag] = portOf(address)
				flags = append(flags, "--"+row.Flag+"="+strings.ReplaceAll(form, "@", portOf(address)))
			}
			s, err := m.check(flags...)
			if err != nil || len(portsByFlag) < 18 {
				t.Fatalf("%d listeners: %v", len(portsByFlag), err)
			}
			check := func(when string) {
				for flag, port := range portsByFlag {
					if got := families(port); got != want {
						t.Errorf("%s, --%s accepts the IP versions %q, want %q", when, flag, got, want)
					}
				}
			}
			whileRunning(t, s, func(n *node.Node) {
				check("at the start")
				if err := errors.Join(n.Drain(t.Context()), n.Revive(t.Context())); err != nil {
					t.Error(err)
				}
				check("after maintenance")
			})
		})
	}
}
