//go:build long

package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// Release 0.1.0 stores shovels and upstreams but does not run them. They must not run in a partly upgraded cluster either.
func TestUpgradeFromTheFirstReleaseLeavesShovelsAndFederationLinksPaused(t *testing.T) {
	released := releasedBinary(t, "0.1.0")
	current, err := cluster.Binary()
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	w, err := cluster.New(cluster.Options{})
	check(t, err)
	b := newBroker(t, &w.Set, w)
	for _, n := range w.Nodes {
		n.Become(released)
	}
	check(t, w.Serve(ctx))

	const shovel = `{"value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}}`
	b.Declare("/", "in", nil)
	b.Do("POST", "exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"in","payload":"m","payload_encoding":"string"}`)
	b.Do("PUT", "parameters/shovel/%2F/before", shovel)
	b.Do("PUT", "parameters/shovel/%2F/malformed", `{"value":{"src-uri":7}}`)
	b.Do("PUT", "parameters/federation-upstream/%2F/origin", `{"value":{"uri":"amqp:///other"}}`)
	b.Do("PUT", "policies/%2F/federate", `{"pattern":"^amq.topic$","apply-to":"exchanges","definition":{"federation-upstream-set":"all"}}`)
	for i, n := range w.Nodes {
		check(t, n.Stop(ctx))
		n.Become(current)
		b.Restart()
		if i == 0 {
			b.Do("PUT", "parameters/shovel/%2F/during", shovel)
		}
	}

	expect := func(want ...string) {
		t.Helper()
		Eventually(t, func() error {
			var links []struct {
				Kind, Parameter, State string
				PausedBy               string `json:"paused_by"`
			}
			err := b.Request("GET", "warren/links", "", &links)
			var got []string
			for _, l := range links {
				got = append(got, fmt.Sprintf("%s %s: %s %s", l.Kind, l.Parameter, l.State, l.PausedBy))
			}
			if err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("the links are %q (%v), want %q", got, err, want)
			}
			return nil
		})
	}
	expect("federation origin: paused upgrade", "shovel before: paused upgrade", "shovel during: paused upgrade", "shovel malformed: paused upgrade")
	Eventually(t, func() error {
		if !slices.ContainsFunc(w.Nodes, func(n *cluster.Node) bool { return len(n.Log.Matching(0, "starts paused", "before")) > 0 }) {
			return fmt.Errorf("no node has warned of the paused shovel")
		}
		return nil
	})
	if n := b.Ready("/", "in"); n != 1 {
		t.Errorf("the source queue has %d messages, want 1", n)
	}

	b.Declare("/", "out", nil)
	b.Ctl("resume_shovel", "before")
	b.Ctl("resume_shovel", "malformed")
	expect("federation origin: paused upgrade", "shovel before: running ", "shovel during: paused upgrade", "shovel malformed: failed ")
	Eventually(t, func() error {
		if n := b.Ready("/", "out"); n != 1 {
			return fmt.Errorf("the destination queue has %d messages, want 1", n)
		}
		return nil
	})
	Eventually(t, func() error {
		return hasSeries(w.Nodes,
			`rabbitmq_shovel_dynamic{status="terminated"} 1`, `rabbitmq_federation_links{status="paused"} 1`, "warren_links_down 1",
			`warren_link_state{kind="shovel",name="during",state="paused",vhost="/"} 1`,
			`warren_link_forwarded_messages_total{kind="shovel",name="before",vhost="/"} 1`)
	})
}

// releasedBinary returns the executable of a release.
func releasedBinary(t *testing.T, version string) string {
	dir, err := cluster.ReleaseDir(version)
	check(t, err)
	return filepath.Join(dir, "warren")
}

// hasSeries checks that each line appears in the metrics of at least one node.
func hasSeries(nodes []*cluster.Node, lines ...string) error {
	var all strings.Builder
	for _, n := range nodes {
		response, err := http.Get("http://" + n.Metrics + "/metrics")
		if err != nil {
			return err
		}
		_, err = io.Copy(&all, response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return err
		}
	}
	for _, line := range lines {
		if !strings.Contains(all.String(), line+"\n") {
			return fmt.Errorf("no node reports %s", line)
		}
	}
	return nil
}
