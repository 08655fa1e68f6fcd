//go:build system

package promises

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// site is one cluster of a pair.
type site struct {
	upgrade
	runs build
	node *cluster.Node // receives the test's requests
}

func startSite(ctx context.Context, t *testing.T, b build, size int) *site {
	w := newCluster(t, b, featureCluster(t, size, 1, fixtureLevel))
	check(t, w.Serve(ctx))
	return &site{upgrade{Warren: w, t: t}, b, w.Nodes[0]}
}

// upgradeTo restarts one node at a time as the current build. A node that is already down is only started.
func (s *site) upgradeTo(ctx context.Context, current build) {
	for _, n := range s.Nodes {
		if n.Running() {
			check(s.t, n.Stop(ctx))
		}
		n.Become(current.binary)
		check(s.t, n.Start())
		check(s.t, n.AwaitReady(ctx))
		check(s.t, s.AwaitWhole(ctx))
	}
	s.runs = current
	s.awaitLevel(ctx, level.Known)
}

// awaitStatus waits until a field of the standby status contains a text.
func (s *site) awaitStatus(field, want string) {
	s.t.Helper()
	eventually(s.t, func() error {
		if status := object(call(s.t, s.node, "GET", "/standby", "")); !strings.Contains(fmt.Sprint(status[field]), want) {
			return fmt.Errorf("the standby status is %v, want %q in %s", status, want, field)
		}
		return nil
	})
}

// follow pairs two clusters, and waits for a copy. options are further fields of the request.
func follow(t *testing.T, standby, primary []*cluster.Node, options string) {
	urls := func(nodes []*cluster.Node) string {
		var all []string
		for _, n := range nodes {
			all = append(all, "http://"+n.HTTP)
		}
		return encode(t, all)
	}
	call(t, primary[0], "PUT", "/users/link", `{"password":"link","tags":"standby"}`)
	call(t, standby[0], "PUT", "/standby", fmt.Sprintf(`{"urls":%s,"own_urls":%s,"user":"link","password":"link",%s}`, urls(primary), urls(standby), options))
	awaitCopy(t, standby[0])
}

// awaitCopy waits until a standby has everything that its primary has confirmed so far.
func awaitCopy(t *testing.T, standby *cluster.Node) {
	t.Helper()
	now := time.Now()
	eventually(t, func() error {
		status := object(call(t, standby, "GET", "/standby", ""))
		point, err := time.Parse(time.RFC3339Nano, fmt.Sprint(status["recovery_point"]))
		if err != nil || !point.After(now) || status["role"] != "standby" {
			return fmt.Errorf("the standby status is %v, want a recovery point after %v", status, now)
		}
		return nil
	})
}

// pair is a primary and its standby. Its queue "backlog" gains and loses messages at every step of a test.
type pair struct {
	t                *testing.T
	primary, standby *site
	acked, published int // the backlog has the numbers in [acked, published)
}

const noMaxLag = `"max_lag_seconds":0`

func startPair(ctx context.Context, t *testing.T, released build, size int) *pair {
	p := &pair{t: t, primary: startSite(ctx, t, released, size), standby: startSite(ctx, t, released, size)}
	call(t, p.primary.node, "PUT", "/queues/%2F/backlog", `{"durable":true}`)
	p.publish()
	p.follow(noMaxLag)
	return p
}

func (p *pair) follow(options string) { follow(p.t, p.standby.Nodes, p.primary.Nodes, options) }

func (p *pair) publish() {
	c := connect(p.t, p.primary.node)
	defer c.conn.Close()
	for range 5 {
		c.publish("", "backlog", text(strconv.Itoa(p.published)))
		p.published++
	}
}

// writeFeatures writes a set of all features on the primary.
func (p *pair) writeFeatures(ctx context.Context, name fixture) {
	f := name.features(p.t, p.primary.node, p.primary.runs.level)
	f.withoutRounds = func(write func()) {
		for _, n := range p.standby.Nodes {
			check(p.t, n.Kill())
		}
		write()
		for _, n := range p.standby.Nodes {
			check(p.t, n.Start())
		}
		check(p.t, p.standby.AwaitWhole(ctx))
	}
	f.write(p.primary.runs)
}

// expectCopying adds and removes messages and declares a queue on the primary, and waits until the standby has these changes.
func (p *pair) expectCopying() {
	p.t.Helper()
	p.publish()
	c := connect(p.t, p.primary.node)
	defer c.conn.Close()
	d := c.get("backlog")
	if string(d.Body) != strconv.Itoa(p.acked) {
		p.t.Fatalf("the backlog starts with message %s, want %d", d.Body, p.acked)
	}
	check(p.t, d.Ack(false))
	p.acked++
	awaitLength(p.t, p.primary.node, "%2F", "backlog", float64(p.published-p.acked))
	queue := "/queues/%2F/step-" + strconv.Itoa(p.acked)
	call(p.t, p.primary.node, "PUT", queue, `{"durable":true}`)
	awaitCopy(p.t, p.standby.node)
	call(p.t, p.standby.node, "GET", queue, "")
}

// expectPaused checks that both clusters name the standby's level as the reason why nothing is copied, and that the primary still works.
func (p *pair) expectPaused() {
	p.t.Helper()
	p.standby.awaitStatus("last_error", "upgrade the standby")
	p.primary.awaitStatus("last_error", "upgrade the standby")
	p.publish()
}

func (p *pair) expectBacklog() {
	p.t.Helper()
	var want []string
	for i := p.acked; i < p.published; i++ {
		want = append(want, strconv.Itoa(i))
	}
	if got := bodies(connect(p.t, p.primary.node).drain("backlog")); got != strings.Join(want, " ") {
		p.t.Errorf("the backlog has the messages %q, want %d to %d", got, p.acked, p.published-1)
	}
}

// startLoad starts a publisher and a consumer that find the primary by themselves. finish checks that no confirmed message was lost.
func (p *pair) startLoad(ctx context.Context) (finish func()) {
	f := workload.NewFlow(slices.Concat(p.primary.Addrs(), p.standby.Addrs()), workload.FlowConfig{Queue: "load", Rate: 100, Window: 100, Size: 200})
	call(p.t, p.primary.node, "PUT", "/queues/%2F/load", `{"durable":true}`)
	f.Publish(ctx, 0)
	f.Consume(ctx, 0)
	p.t.Cleanup(func() { check(p.t, f.Finish()) })
	return func() {
		check(p.t, f.AwaitConfirms(ctx, 20))
		check(p.t, f.Drain(ctx))
		check(p.t, f.Finish())
	}
}

func (p *pair) switchOver() output {
	p.t.Helper()
	out := p.standby.runs.ctl(p.t, p.standby.node, "switchover", "--timeout", fmt.Sprint(patience.Seconds()))
	p.primary, p.standby = p.standby, p.primary
	return out
}

// promote promotes the standby while the primary is down. It then starts the old primary, and returns a backup of its uncopied messages.
func (p *pair) promote(ctx context.Context) (file string) {
	p.standby.runs.ctl(p.t, p.standby.node, "promote", "--force")
	p.primary, p.standby = p.standby, p.primary
	check(p.t, p.standby.Serve(ctx))
	p.standby.awaitStatus("role", "fenced")
	file = filepath.Join(p.t.TempDir(), "unreplicated.backup")
	p.standby.runs.ctl(p.t, p.standby.node, "backup", "--unreplicated", file)
	return file
}
