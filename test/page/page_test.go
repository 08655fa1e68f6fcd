//go:build long

// Package page tests the management UI in a real browser against a three-node cluster.
package page

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/idp"
	"github.com/warrenmq/warren/test/script"
)

const (
	limit  = 8 * time.Minute
	posing = 4 * time.Minute // extra time for screenshots
	shown  = 3 * time.Second // a killed node must show as down within this time
)

var pictures = flag.String("pictures", "", "a folder for pictures of each page, with some traffic to be seen; an absolute path")

func TestManagementUIInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := cluster.Binary()
	if err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	within := limit
	if *pictures != "" {
		within += posing
	}
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	p := idp.New(t, false)
	w := cluster.RunForTest(ctx, t, cluster.Options{Protocols: true, Args: []string{
		"--zone", "eu-1a",
		"--auth-backends", "internal,oauth2", "--oauth2-issuer", p.URL, "--oauth2-resource-server-id", idp.Audience,
		"--oauth2-allow-plain-http", "true",
		"--management-oauth", "true", "--management-oauth-client-id", "page", "--management-oauth-only", "false",
	}})
	commands := t.TempDir() // directory for warrenctl, which runs the commands shown in the UI
	if err := os.Symlink(binary, filepath.Join(commands, "warrenctl")); err != nil {
		t.Fatal(err)
	}
	url := "http://" + w.Nodes[0].HTTP
	person, err := script.Start(ctx, script.Command{
		Argv: []string{"node", "page.mjs", url, w.Nodes[0].AMQP, *pictures},
		Env: []string{
			"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules"),
			"PATH=" + commands + ":" + os.Getenv("PATH"), "WARREN_URL=" + url, "WARREN_USERNAME=guest", "WARREN_PASSWORD=guest",
			"MQTT=" + w.Nodes[1].MQTT,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	at := func(mark string, do func() error) {
		if err := person.Await(ctx, mark); err != nil {
			t.Error(err) // keep going; the later call of Wait reports why the script failed
		} else if err := do(); err != nil {
			t.Error(err)
		}
	}
	at("all disks are full", limitDisks(ctx, w, "900000GB"))
	at("disks are free again", limitDisks(ctx, w, "50MB"))
	var killed time.Time
	at("watching the nodes", func() error {
		killed = time.Now()
		return w.Nodes[2].Kill()
	})
	at("seeing n3 down", func() error {
		took := time.Since(killed)
		t.Logf("a killed node showed after %v", took)
		if took > shown {
			return fmt.Errorf("a killed node showed after %v, more than %v", took, shown)
		}
		return nil
	})
	cases, err := person.Wait()
	script.Report(t, cases, err)
}

// limitDisks returns a function that sets the free disk space limit on all nodes.
func limitDisks(ctx context.Context, w *cluster.Warren, free string) func() error {
	return func() error {
		for _, n := range w.Nodes {
			if err := n.LimitDisk(ctx, free); err != nil {
				return err
			}
		}
		return nil
	}
}
