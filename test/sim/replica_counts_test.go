//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/restore"
)

// replicaCounts returns "name:count" for each queue, in the order of the names.
func replicaCounts(t testing.TB, m *Machine) string {
	t.Helper()
	var queues []struct {
		Name    string
		Members []string
	}
	mustCall(t, m, http.MethodGet, "/api/queues", "", http.StatusOK, &queues)
	var counts []string
	for _, q := range queues {
		counts = append(counts, fmt.Sprint(q.Name, ":", len(q.Members)))
	}
	return strings.Join(counts, " ")
}

// awaitReplicaCounts also checks that the counts last.
func awaitReplicaCounts(t testing.TB, m *Machine, want string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); replicaCounts(t, m) != want && time.Now().Before(deadline); {
		time.Sleep(time.Second)
	}
	time.Sleep(3 * time.Second)
	if got := replicaCounts(t, m); got != want {
		t.Fatalf("%s has the replica counts %s, want %s", m.Name, got, want)
	}
}

func mustMoveTo(t testing.TB, m *Machine, queue, options string) {
	t.Helper()
	body := fmt.Sprintf(`{"node":%q%s}`, m.Name, options)
	if r := m.request(http.MethodPut, "/api/warren/queues/%2F/"+queue+"/move", body); r.Code >= http.StatusMultipleChoices {
		t.Fatalf("move %s: %d %s", queue, r.Code, r.Body)
	}
	time.Sleep(3 * time.Second)
}

func withOneReplica() wire.Table {
	return wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}
}

func TestASwitchoverKeepsReplicaCountsThatChangedBeforeOrAfterTheCopy(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		east, west, s := p.east.Machines[0], p.west.Machines[0], p.east.client()
		for _, name := range []string{"early", "late", "one"} {
			s.fillQueue(name, withOneReplica(), "1")
		}
		s.fillQueue("lowered", nil, "1")
		s.fillQueue("usual", nil, "1")
		p.east.Publisher("other", p.east.Machines[1]).fillQueue("stream", wire.Table{"x-queue-type": "stream", "x-initial-cluster-size": int32(1)}, "1")
		mustMoveTo(p.T, east, "early", `,"replicas":3`)
		p.follow()
		awaitReplicaCounts(p.T, west, "early:3 late:1 lowered:3 one:1 stream:1 usual:3")

		mustMoveTo(p.T, east, "late", `,"replicas":2`)
		mustMoveTo(p.T, east, "lowered", `,"replicas":1`)
		mustCall(p.T, east, http.MethodPost, "/api/warren/replicas/grow",
			`{"count":2,"vhost_pattern":".*","queue_pattern":"^stream$","strategy":"all"}`, http.StatusNoContent, nil)
		const want = "early:3 late:2 lowered:1 one:1 stream:2 usual:3"
		awaitReplicaCounts(p.T, east, want)
		p.catchUp()
		awaitReplicaCounts(p.T, west, "early:3 late:2 lowered:3 one:2 stream:2 usual:3") // whole groups grow, and none shrinks

		p.switchTo(p.west, p.east)
		awaitReplicaCounts(p.T, west, want)
		mustMoveTo(p.T, west, "one", `,"replicas":3`)
		p.switchTo(p.east, p.west)
		awaitReplicaCounts(p.T, east, "early:3 late:2 lowered:1 one:3 stream:2 usual:3")
		for _, name := range []string{"early", "late", "lowered", "one", "stream", "usual"} {
			p.expectQueue(p.east, name, "1")
		}
	})
}

func TestAStandbyKeepsTheReplicaCountOfADelayedMessageExchange(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		s.Must(&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "direct"}})
		s.fillQueue("neighbor", nil) // shares its group with the exchange's hidden queue
		p.follow()
		start := func(c region, name, host string) {
			spare := c.Spare()
			spare.Name, spare.host = name, host
			spare.Start()
			time.Sleep(10 * time.Second)
		}
		start(p.east, "e4", "127.0.0.4")
		mustCall(p.T, p.east.Machines[0], http.MethodPost, "/api/warren/replicas/grow",
			`{"count":4,"vhost_pattern":".*","queue_pattern":".*","strategy":"all"}`, http.StatusNoContent, nil)
		s.Must(&wire.QueueDelete{Queue: "neighbor"})
		p.catchUp()
		p.switchTo(p.west, p.east)
		for i := 2; i <= 4; i++ {
			start(p.west, fmt.Sprint("w", i), fmt.Sprint("127.0.1.", i))
		}
		time.Sleep(time.Minute)
		p.west.Machines[0].Stop() // the count must also survive a restart
		p.west.Machines[0].Start()
		time.Sleep(30 * time.Second)
		groups := p.west.Machines[0].Node().Status().Groups
		if !slices.ContainsFunc(groups, func(g control.Group) bool { return len(g.Replicas) == 4 }) {
			p.Errorf("no group has 4 replicas: %+v", groups)
		}
	})
}

func TestASmallStandbyNamesTheQueuesThatLoseReplicasAndGrowsThemLater(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		s := p.east.client()
		s.fillQueue("cheap", withOneReplica(), "1")
		s.fillQueue("payments", withOneReplica(), "1")
		p.follow()
		mustMoveTo(p.T, p.east.Machines[0], "payments", `,"replicas":2`)
		p.catchUp()
		checks := p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", map[string]any{"dry_run": true}, http.StatusOK)
		if !strings.Contains(checks, "payments") || strings.Contains(checks, "cheap") {
			p.Errorf("the dry run reports %s", checks)
		}
		p.switchTo(p.west, p.east)
		spare := p.west.Spare()
		spare.Name, spare.host = "w2", "127.0.1.2"
		spare.Start()
		awaitReplicaCounts(p.T, p.west.Machines[0], "cheap:1 payments:2")
		p.expectQueue(p.west, "payments", "1")
	})
}

func TestExportsAndBackupsKeepReplicaCounts(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		client := c.Publisher("client", m)
		client.fillQueue("lowered", nil, "1")
		client.fillQueue("raised", withOneReplica(), "1")
		client.fillQueue("usual", nil, "1")
		mustMoveTo(t, m, "lowered", `,"replicas":2`)
		mustMoveTo(t, m, "raised", `,"replicas":3`)
		const want = "lowered:2 raised:3 usual:3"
		deleteAll := func() {
			client.Must(&wire.QueueDelete{Queue: "lowered"}, &wire.QueueDelete{Queue: "raised"}, &wire.QueueDelete{Queue: "usual"})
		}
		var export json.RawMessage
		if mustCall(t, m, http.MethodGet, "/api/definitions/%2F", "", http.StatusOK, &export); strings.Count(string(export), `"replicas"`) != 2 {
			t.Errorf("the export is %s", export)
		}
		file := restoreNode{m: m}.must(t, http.MethodGet, "/api/warren/backup", "")
		deleteAll()
		restoreNode{m: m}.must(t, http.MethodPost, "/api/definitions/%2F", string(export))
		awaitReplicaCounts(t, m, want)
		deleteAll()
		if _, _, err := (restoreNode{m: m}).restore(t, file, restore.Options{}); err != nil {
			t.Fatal(err)
		}
		awaitReplicaCounts(t, m, want)

		client.Must(&wire.QueueDelete{Queue: "usual"}, &wire.QueuePurge{Queue: "lowered"}, &wire.QueuePurge{Queue: "raised"})
		restoreNode{m: m}.must(t, http.MethodPost, "/api/definitions/%2F", `{"queues":[{"name":"usual","durable":true,"replicas":2}]}`)
		for _, dryRun := range []bool{true, false} {
			_, warnings, err := restoreNode{m: m}.restore(t, file, restore.Options{DryRun: dryRun, Overwrite: true})
			if err != nil || strings.Count(warnings, "keeps its 2 replica(s) instead of 3") != 1 {
				t.Errorf("a restore into a queue with fewer replicas (dry run: %t) reports %q, error %v", dryRun, warnings, err)
			}
		}

		r := m.request(http.MethodPost, "/api/definitions/%2F", `{"queues":[{"name":"five","replicas":5}]}`)
		if got := fmt.Sprint(r.Header(), r.Body); !strings.Contains(got, "only 3 node(s) for its 5 replicas") {
			t.Errorf("the import of too many replicas reports %s", got)
		}
		file = restoreNode{m: m}.must(t, http.MethodGet, "/api/warren/backup?vhost=%2F&queue=five", "")
		_, warnings, err := restoreNode{m: m}.restore(t, file, restore.Options{DryRun: true})
		if err != nil || !strings.Contains(fmt.Sprint(warnings), `5 replicas of queue "five"`) {
			t.Errorf("the dry run of a restore reports %s, error %v", warnings, err)
		}
		for _, count := range []string{"0", "8", `"many"`} {
			mustCall(t, m, http.MethodPost, "/api/definitions/%2F", `{"queues":[{"name":"bad","replicas":`+count+`}]}`, http.StatusBadRequest, nil)
		}
	})
}

func TestABackupHasTheDefaultReplicaCount(t *testing.T) {
	var small, large []byte
	restoreAndWarn := func(t *testing.T, node restoreNode, file []byte, want bool) {
		t.Helper()
		for _, dryRun := range []bool{true, false} {
			_, warnings, err := node.restore(t, file, restore.Options{DryRun: dryRun, Overwrite: true})
			if err != nil || strings.Contains(warnings, "only 1 node(s)") != want {
				t.Errorf("the restore (dry run: %t) reports %q, error %v", dryRun, warnings, err)
			}
		}
	}
	onOneNode(t, func(t *testing.T, _ *Cluster, node restoreNode, s *Script) {
		s.fillQueue("q", nil, "1")
		small = node.must(t, http.MethodGet, "/api/warren/backup", "")
		restoreAndWarn(t, node, small, false)
	})
	directed(t, func(t *testing.T, c *Cluster) {
		node := restoreNode{m: c.Machines[0]}
		restoreAndWarn(t, node, small, false)
		awaitReplicaCounts(t, node.m, "q:3")
		if export := string(node.must(t, http.MethodGet, "/api/definitions?exact=true", "")); !strings.Contains(export, `"replicas":3`) {
			t.Errorf("the exact export is %s", export)
		}
		large = node.must(t, http.MethodGet, "/api/warren/backup", "")
	})
	onOneNode(t, func(t *testing.T, _ *Cluster, node restoreNode, _ *Script) { restoreAndWarn(t, node, large, true) })
}
