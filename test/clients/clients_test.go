//go:build long

package clients

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/script"
)

const (
	startLimit    = 2 * time.Minute
	featuresLimit = 3 * time.Minute
	blockedLimit  = 90 * time.Second
	recoveryLimit = 2 * time.Minute

	// sideBySide is the number of client scripts that run their feature tests concurrently. Each script is idle most of the time.
	sideBySide = 4
)

func TestClients(t *testing.T) {
	scratch, err := os.MkdirTemp("", "clients-") // use a short directory name, because a Unix socket path is limited to 107 bytes
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(scratch) })
	b, err := newToolbox(scratch)
	check(t, err)
	all := b.programs()
	for _, p := range all {
		if err := b.check(p); err != nil {
			t.Error(err)
		}
	}
	if t.Failed() {
		return
	}
	s := broker(t, b)
	t.Run("features", func(t *testing.T) { features(t, b, all, s) })
	t.Run("blocked", func(t *testing.T) { blocked(t, b, all, s) })
	t.Run("recovery", func(t *testing.T) { recovery(t, b, all, s) })
}

// broker starts the cluster under test and stops it when the test ends.
func broker(t *testing.T, b *toolbox) *cluster.Set {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startLimit)
	defer cancel()
	var s *cluster.Set
	if os.Getenv("WARREN_COMPAT") == "rabbitmq" {
		var err error
		if s, err = cluster.RunRabbitMQ(ctx, 3); err != nil {
			t.Fatal(err)
		}
	} else {
		s = warren(ctx, t, b)
	}
	t.Cleanup(func() {
		if t.Failed() {
			s.Keep()
			t.Logf("logs and data are in %s", s.Dir)
		}
		if err := s.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
			t.Error(err)
		}
	})
	return s
}

// warren starts three Warren nodes. The first node also has a TLS listener.
func warren(ctx context.Context, t *testing.T, b *toolbox) *cluster.Set {
	t.Helper()
	addr, err := ports.Address()
	check(t, err)
	file := func(name string) string { return filepath.Join(b.scratch, name+".pem") }
	files := tlsfiles.Files{Cert: file("server"), Key: file("key"), CA: file("ca")}
	tlstest.NewCA(t).Write(t, files, "server", time.Now())
	w, err := cluster.New(cluster.Options{Args: []string{"--tls-cert", files.Cert, "--tls-key", files.Key}})
	check(t, err)
	w.Nodes[0].Use("--tls-listen", addr)
	if err := w.Serve(ctx); err != nil {
		w.Close()
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(addr, ":")
	b.secure = port + " " + files.CA
	return &w.Set
}

// features runs the features phase of all scripts, several at a time. The scripts' initial nodes are assigned round-robin.
func features(t *testing.T, b *toolbox, all []program, s *cluster.Set) {
	slots := make(chan struct{}, sideBySide)
	for i, p := range all {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			slots <- struct{}{}
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(t.Context(), featuresLimit)
			defer cancel()
			cases, err := script.Run(ctx, b.command(p, "features", s.Addrs(), i))
			script.Report(t, cases, err)
		})
	}
}

// running is a started script. It is used in the phases that run all scripts concurrently.
type running struct {
	program
	*script.Program
}

// start starts every client script that supports the phase. It then waits until each script has printed its expected progress marks.
func start(ctx context.Context, t *testing.T, b *toolbox, all []program, phase string, marks func(program) []string, s *cluster.Set, first func(int) int) []running {
	var started []running
	for i, p := range all {
		if len(marks(p)) == 0 {
			continue
		}
		r, err := script.Start(ctx, b.command(p, phase, s.Addrs(), first(i)))
		check(t, err)
		started = append(started, running{p, r})
	}
	for _, r := range started {
		for _, mark := range marks(r.program) {
			if err := r.Await(ctx, mark); err != nil {
				t.Error(err) // keep going; the later call of Wait reports why the script failed
			}
		}
	}
	return started
}

// blocked raises a disk alarm on all nodes while the scripts publish.
func blocked(t *testing.T, b *toolbox, all []program, s *cluster.Set) {
	ctx, cancel := context.WithTimeout(t.Context(), blockedLimit)
	defer cancel()
	marks := func(p program) []string {
		if !p.blocked {
			return nil
		}
		return []string{"publishing"}
	}
	publishers := start(ctx, t, b, all, "blocked", marks, s, func(i int) int { return i })
	limit := func(bytes string) {
		for _, n := range s.Nodes {
			check(t, n.LimitDisk(ctx, bytes))
		}
	}
	limit("900000GB")
	for _, p := range publishers {
		if err := p.Await(ctx, "blocked"); err != nil {
			t.Error(err)
		}
	}
	limit("50MB")
	for _, p := range publishers {
		t.Run(p.name, func(t *testing.T) {
			cases, err := p.Wait()
			script.Report(t, cases, err)
		})
	}
}

// recovery connects all client scripts to one node, and kills that node while they publish and consume. It then restarts the node, because
// some client libraries accept only one address and cannot fail over.
func recovery(t *testing.T, b *toolbox, all []program, s *cluster.Set) {
	ctx, cancel := context.WithTimeout(t.Context(), recoveryLimit)
	defer cancel()
	marks := func(p program) []string { return p.recovery }
	scripts := start(ctx, t, b, all, "recovery", marks, s, func(int) int { return 0 })
	check(t, s.Nodes[0].Kill())
	end := func(returns bool) {
		for _, r := range scripts {
			if r.returns == returns {
				t.Run(r.name, func(t *testing.T) {
					cases, err := r.Wait()
					script.Report(t, cases, err)
				})
			}
		}
	}
	end(false)
	check(t, s.Start(ctx))
	end(true)
}
