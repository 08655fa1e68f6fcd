package node

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A node without its log, hard state or meta store would vote with incomplete state, so it refuses to start.
func TestStartupWithMissingOrCorruptStores(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	led, complaint := 0, ""
	run := func() error {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		complaint = ""
		log := writer(func(line string) { // the node has no peers, so stop it as soon as it tries to resynchronize
			if strings.Contains(line, "resynchronizing from the other nodes") {
				complaint = line
				stop()
			}
		})
		return Run(ctx, Config{
			Name: "n", DataDir: dir, Expect: 1, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Peer: "127.0.0.1:0",
			Logger: slog.New(slog.NewTextHandler(log, nil)), StopTimeout: 3 * time.Minute,
			Definitions: func(context.Context) ([]Definitions, error) {
				return []Definitions{{Name: "file", Text: []byte(`{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"q","durable":true,"arguments":{}}]}`)}}, nil
			},
			World: World{NoControl: true, Segments: 1 << 20, Ready: func(n *Node) {
				for led = 0; led == 0 && ctx.Err() == nil; time.Sleep(time.Millisecond) {
					led = len(n.cluster.Engines.Led())
				}
				stop()
			}},
		})
	}
	if err := run(); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"log", "meta", "groups.db"} {
		path := filepath.Join(dir, part)
		if err := os.Rename(path, path+".away"); err != nil {
			t.Fatal(err)
		}
		if err := run(); err == nil || !strings.Contains(err.Error(), path+" is missing or empty") {
			t.Errorf("without %s: %v", part, err)
		}
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".away", path); err != nil {
			t.Fatal(err)
		}
	}
	if err := run(); err != nil {
		t.Errorf("with all stores restored: %v", err)
	}
	flip := func(part string, from, to int) {
		t.Helper()
		path := filepath.Join(dir, part)
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for i := from; i < to; i++ {
			file[i] ^= 4
		}
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	flip("groups.db", 40, 41) // the node is the only voter, so losing its hard state is safe
	for range 2 {
		if err := run(); err != nil || led == 0 {
			t.Errorf("with corrupt hard state, the node leads %d groups: %v", led, err)
		}
	}
	flip("meta/meta.db", 40, 41)
	if err := run(); err != nil || complaint == "" {
		t.Errorf("a corrupt meta store was not logged: %v", err)
	}
	flip("meta/meta.db", 40, 41)
	if err := run(); err != nil || complaint != "" || led == 0 {
		t.Errorf("with the meta store intact again, the node leads %d groups: %v; %s", led, err, complaint)
	}
	renewed := filepath.Join(dir, "meta.renewed") // simulate a store that was resynchronized from other nodes
	if err := os.CopyFS(renewed, os.DirFS(filepath.Join(dir, "meta"))); err != nil {
		t.Fatal(err)
	}
	flip("meta/meta.db", 40, 41)
	if err := run(); err != nil || complaint != "" || led == 0 {
		t.Errorf("with a resynchronized meta store, the node leads %d groups: %v; %s", led, err, complaint)
	}
	if _, err := os.Stat(renewed); err == nil {
		t.Error("the resynchronized meta store did not replace the corrupt one")
	}
	flip("log/0000000000000001.seg", 0, 4096)
	flip("meta/meta.db", 40, 41)
	flip("groups.db", 40, 41)
	votes := filepath.Join(dir, "groups.db")
	damaged, err := os.ReadFile(votes)
	if err != nil {
		t.Fatal(err)
	}
	if err := run(); err == nil {
		t.Error("the node started with all stores corrupt and no known peer to resynchronize from")
	}
	if now, err := os.ReadFile(votes); err != nil || !bytes.Equal(now, damaged) {
		t.Errorf("the node changed a corrupt file that may become readable again: %v", err)
	}
}

// writer passes each log line to a function.
type writer func(line string)

func (w writer) Write(line []byte) (int, error) {
	w(string(line))
	return len(line), nil
}
