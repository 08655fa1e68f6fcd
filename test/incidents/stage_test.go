//go:build long

package incidents

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	nodeCount    = 3
	doctorPeriod = 4 * time.Second
)

// stage runs one infrastructure incident on a cluster of its own.
type stage struct {
	*testbed.Testbed
	t                *testing.T
	binary, dir      string
	affected, others []int
	certificates     *certificates

	mu  sync.Mutex
	row row
}

// stageIncident must run in the namespaces of testbed.Isolate. It writes the nodes' logs and the resulting row to dir.
func stageIncident(t *testing.T, i incident, dir string) {
	binary, err := cluster.Binary()
	must(t, err)
	s := &stage{t: t, binary: binary, dir: dir, row: row{Name: i.name}}
	s.Testbed, err = testbed.New(testbed.Config{
		Nodes: nodeCount, Binary: binary, Scratch: os.Getenv(scratchVariable), Logs: dir, HostNames: true, OnExit: s.recordExit,
	})
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	if i.setUp != nil {
		i.setUp(s)
	}
	s.awaitHealthy()
	eventually(t, func() error { return s.Balanced(t.Context()) })
	clients := startTraffic(t)
	clients.awaitConfirms(t)
	s.chooseNodes(i.scope)
	keepDeclaring(t, s.bystander().ID)

	began := time.Now()
	fault, err := i.inject(s)
	must(t, err)
	stopWatching := s.watch()
	must(t, wait.Sleep(t.Context(), *hold))
	others, affected := clients.stallSince(began, s.others...), clients.stallSince(began, s.affected...)
	effect, err := fault.Effect()
	stopWatching()
	s.update(func(r *row) { r.Nodes, r.Others, r.Affected, r.Effect = s.affected, others, affected, effect })
	defer s.update(func(r *row) { must(t, r.save(dir)) })
	must(t, errors.Join(err, fault.Repair()))

	repaired := time.Now()
	s.awaitHealthy()
	clients.awaitConfirms(t)
	s.update(func(r *row) { r.Recovery = time.Since(repaired) })
}

func (s *stage) update(change func(*row)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.row)
}

func (s *stage) recordExit(e testbed.Exit) {
	if e.Panicked {
		s.t.Errorf("n%d panicked: %s", e.Node, e.Detail)
	}
	s.update(func(r *row) { r.Exits = append(r.Exits, e) })
}

// awaitHealthy also starts stopped nodes, as a service manager does.
func (s *stage) awaitHealthy() {
	s.t.Helper()
	eventually(s.t, func() error {
		for _, n := range s.Nodes {
			must(s.t, n.Start())
		}
		return s.Healthy(s.t.Context())
	})
}

func (s *stage) chooseNodes(of scope) {
	var leader int
	eventually(s.t, func() (err error) { leader, err = s.MetaLeader(s.t.Context()); return err })
	follower, all := leader%nodeCount+1, []int{1, 2, 3}
	s.affected = map[scope][]int{metaLeader: {leader}, metaFollower: {follower}, firstNode: {1}, onePath: {leader, follower}, allNodes: all}[of]
	s.others = slices.DeleteFunc(slices.Clone(all), func(node int) bool { return slices.Contains(s.affected, node) })
}

func (s *stage) victim() *testbed.Node { return s.Nodes[s.affected[0]-1] }

// bystander returns an unaffected node, if there is one.
func (s *stage) bystander() *testbed.Node { return s.Nodes[slices.Concat(s.others, s.affected)[0]-1] }

// watch keeps probing the readiness of every node, and running doctor through the bystander.
func (s *stage) watch() (stop func()) {
	began := time.Now()
	o := operator{&cluster.Warren{Opts: cluster.Options{Binary: s.binary}}}
	via := s.bystander()
	stops := []func(){repeat(s.t, func() time.Duration {
		d, err := o.doctor(s.t, &cluster.Node{Name: fmt.Sprint("n", via.ID), Dir: via.Disk.DataDir()})
		if err != nil {
			d = diagnosis{Verdict: "failed", Unknown: []string{err.Error()}}
		}
		s.update(func(r *row) { r.addDiagnosis(d, time.Since(began)) })
		return doctorPeriod
	})}
	for i, n := range s.Nodes {
		stops = append(stops, repeat(s.t, func() time.Duration {
			ready := n.Ready(s.t.Context()) == nil
			s.update(func(r *row) { r.Readiness[i].add(ready, time.Since(began)) })
			return time.Second
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// countInLogs returns a function that counts the matches of a pattern in the logs of all nodes.
func (s *stage) countInLogs(pattern string) func() (int, error) {
	compiled := regexp.MustCompile(pattern)
	return func() (count int, err error) {
		for _, n := range s.Nodes {
			log, err := os.ReadFile(filepath.Join(s.dir, fmt.Sprintf("n%d.log", n.ID)))
			if err != nil {
				return 0, err
			}
			count += len(compiled.FindAll(log, -1))
		}
		return count, nil
	}
}
