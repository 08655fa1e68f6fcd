package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/reverts"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	// campaignEpisodes is the number of times that a campaign injects faults and lets the cluster recover.
	campaignEpisodes = 3
	// catchUpTime is the time allowed for outstanding confirms and deliveries once the cluster is healthy.
	catchUpTime = time.Minute
	// featureQuietTime is an extra pause between a recovery and the next fault. Some checks apply only while the cluster is healthy, and
	// need such periods to have anything to check.
	featureQuietTime = 3 * time.Second
)

// episode is a single fault or a set of overlapping faults. The cluster recovers after each episode.
type episode []Fault

// drawEpisodes generates the random episodes of a campaign. If kind is not empty, every episode begins with a fault of that kind.
func drawEpisodes(rng *rand.Rand, machines int, kind string) (episodes []episode, err error) {
	for range campaignEpisodes {
		first := kind
		if first == "" {
			first = kinds[drawKind(rng)].name
			if n := rng.IntN(20); n < len(exclusiveKinds) {
				first = exclusiveKinds[n]
			}
		}
		if slices.Contains(exclusiveKinds, first) || first == reverts.OneDisk || first == reverts.EmptyDirectory {
			episodes = append(episodes, episode{{Kind: first, On: rng.IntN(machines), For: upTo(rng, 2*time.Second)}})
			continue
		}
		index := slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == first })
		if index < 0 {
			return nil, fmt.Errorf("unknown fault kind %q", kind)
		}
		e := episode{drawFault(rng, index, 0, machines)}
		for len(e) < 3 && rng.IntN(3) == 0 {
			last := e[len(e)-1]
			e = append(e, drawFault(rng, drawKind(rng), last.At+upTo(rng, last.For), machines))
		}
		episodes = append(episodes, e)
	}
	return episodes, nil
}

// exclusiveKinds lists the faults that must not overlap with other faults. After a disk wipe, a three-replica group tolerates no further
// failure. A rolling restart needs a healthy cluster between its steps.
var exclusiveKinds = append([]string{"wipe", "rolling"}, healthKinds...)

// victims returns the nodes that may lose their transient queues during e. Node numbers start at 1.
func (e episode) victims() []int {
	if len(e) == 1 {
		switch strings.TrimPrefix(e[0].Kind, "long") {
		case "proxy", "slowdisk", "slowlinks", "full":
			return nil
		case "kill", "powercut", "restart", "flap", "hang", "eio", "flip", "freeze", "wipe", "pause", "isolate", "reject", "overtake",
			reverts.OneDisk, reverts.EmptyDirectory:
			return []int{e[0].On + 1}
		}
	}
	return []int{1, 2, 3}
}

// campaign runs the clients and the checks of test/chaos against a simulated cluster.
type campaign struct {
	c       *Cluster
	events  bytes.Buffer
	rec     *history.Recorder
	clients *workload.Clients
	raw     *rawClients      // nil unless startRawClients was called
	tiering *campaignTiering // nil without an object store
	running sync.WaitGroup   // the clients
	// fullDisk is the number of the node whose disk a backlog is filling, or 0.
	fullDisk int
	// replayLogs makes the campaign replay the first machine's Raft logs and compare them with the history. Log truncation must be off.
	replayLogs bool
	// afterClients, if set, runs when the clients have stopped. It can add events to the history.
	afterClients func()
}

// Campaign generates fault episodes from seed and injects them while the named test/chaos workloads run. It must be called in a synctest
// bubble. If kind is not empty, every episode begins with a fault of that kind.
func Campaign(tb testing.TB, seed uint64, kind string, workloads []string, trace bool) {
	c := NewCluster(tb, seed, 3)
	c.protocols, c.serveHTTP = append(slices.Clip(workloads), workload.Health), true
	c.stallTimeout = scheduleStallTimeout
	defer c.Close()
	if seed%2 == 0 {
		c.limits = shortLogs
	}
	episodes, err := drawEpisodes(rand.New(rand.NewPCG(seed, 3)), len(c.Machines), kind)
	if err != nil {
		tb.Fatal(err)
	}
	c.runCampaign(seed, episodes, trace)
}

// runCampaign runs the episodes and reports the result to the test.
func (c *Cluster) runCampaign(seed uint64, episodes []episode, trace bool) {
	episodes = withToleranceTests(rand.New(rand.NewPCG(seed, 4)), len(c.Machines), episodes)
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		healthy := k.recover(ctx)
		audit := k.startSeams(ctx)
		for _, e := range episodes {
			healthy = healthy && k.inject(ctx, e) && k.recover(ctx)
		}
		k.tiering.audit(ctx)
		audit()
	})
	c.report(seed, fmt.Sprintf("%s, episodes %v", summary, episodes), trace)
}

func (c *Cluster) report(seed uint64, summary string, trace bool) {
	tb := c.tb
	failures := c.Failed()
	if len(failures) > 0 || trace || testing.Verbose() {
		tb.Logf("seed %d: %s", seed, summary)
	}
	if len(failures) > 0 {
		tb.Errorf("seed %d fails:\n%s", seed, strings.Join(failures, "\n"))
	}
	if trace {
		tb.Log("\n" + c.log.String())
	}
}

func usesFeatures(workloads []string) bool {
	return slices.ContainsFunc(workload.Features(), func(f string) bool { return slices.Contains(workloads, f) })
}

// campaign runs a script of faults under load, drains the queues and checks the history.
// It reports violations through c.failure and returns a summary.
func (c *Cluster) campaign(seed uint64, script func(context.Context, *campaign)) string {
	k, began := &campaign{c: c}, time.Now()
	c.variant = cmp.Or(c.variant, variant.Of(seed))
	k.rec = history.NewRecorder(&k.events) // the recorder's timestamps match those of the simulation's log
	var hosts []string
	for _, m := range c.Machines {
		hosts = append(hosts, m.host)
	}
	k.clients = workload.New(k.rec, hosts, c.protocols, seed)
	k.clients.Lateness, k.clients.StreamSizes = time.Second, streamSizes
	k.clients.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.network.Dialer("clients")(ctx, addr)
	}
	c.onChange = func(m *Machine, change history.Type) {
		k.rec.Record(history.Event{Type: change, Node: slices.Index(c.all(), m) + 1})
	}
	if isTraced(seed) {
		c.startCollector()
		k.clients.Traced = true
	}

	c.Start()
	if !c.AwaitReady(time.Minute) || !c.awaitConverged() {
		return "the cluster did not form"
	}
	if err := k.clients.Declare(context.Background()); err != nil {
		c.failure("%v", err)
		return "no queues"
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	k.running.Go(func() { k.clients.Run(ctx) })
	k.tiering = k.startTiering(ctx, seed)
	script(ctx, k)
	k.drain(ctx)
	stop()
	k.running.Wait()
	if k.afterClients != nil {
		k.afterClients()
	}
	if k.raw != nil {
		k.checkRawHistory()
	}
	k.tiering.finish()
	k.rec.Record(history.Event{Type: history.End})
	events := k.history()
	if k.replayLogs && len(c.Failed()) == 0 {
		c.verifyLogs(events, began)
	}
	for _, v := range history.Check(events) {
		c.failure("%.4f %s: %s", v.At.Seconds(), v.Kind, v.Detail)
	}
	summary := fmt.Sprintf("%s, %d events in %v", c.variant.Name, len(events), k.rec.Now())
	if seams := history.MeasureSeams(events); seams.Rounds > 0 {
		summary += fmt.Sprintf(" on %d nodes, %s", len(c.Machines), seams)
	}
	if jobs := history.MeasureJobs(events); jobs.Stored > 0 {
		summary += fmt.Sprintf(", jobs: %+v", jobs)
	}
	if streams := history.MeasureStreams(events); streams.Reads > 0 {
		summary += fmt.Sprintf(", streams: %s", streams)
	}
	if c.moves = history.MeasureMoves(events); c.moves.Requested > 0 {
		summary += fmt.Sprintf(", moves: %s", c.moves)
	}
	if c.traces != nil {
		summary += ", " + k.checkTraces()
	}
	if c.objects != nil {
		summary += fmt.Sprintf(", object store: %s", c.objects.Stats())
	}
	if len(c.Failed()) == 0 {
		return summary
	}
	dir, err := k.save()
	if err != nil {
		c.failure("cannot save the history: %v", err)
	}
	return summary + ", history and log in " + dir
}

// history returns the recorded events. All clients must be stopped first.
func (k *campaign) history() []history.Event {
	flushErr := k.rec.Flush()
	events, err := history.Read(bytes.NewReader(k.events.Bytes()))
	if err := errors.Join(flushErr, err); err != nil {
		k.c.failure("the history is unreadable: %v", err)
	}
	return events
}

// save writes a failed campaign's diagnostics to disk, because rerunning the seed may not reproduce the failure.
func (k *campaign) save() (dir string, err error) {
	if dir, err = os.MkdirTemp("", "warren-sim-"); err != nil {
		return "", err
	}
	return dir, errors.Join(
		os.WriteFile(filepath.Join(dir, "history.jsonl"), k.events.Bytes(), 0o644),
		os.WriteFile(filepath.Join(dir, "nodes.log"), []byte(k.c.log.String()), 0o644))
}

func (k *campaign) inject(ctx context.Context, e episode) bool {
	time.Sleep(time.Second)
	if usesFeatures(k.c.protocols) {
		time.Sleep(featureQuietTime)
	}
	k.rec.Record(history.Event{Type: history.Fault, Name: e[0].Kind, Nodes: e.victims()})
	defer k.tiering.failStore()()
	if last := e[len(e)-1]; last.Kind == toleranceKind {
		return k.runFaults(ctx, e[:len(e)-1]) && k.killIfTolerated(ctx, verdictTime, last.On+1)
	}
	return k.runFaults(ctx, e)
}

func (k *campaign) runFaults(ctx context.Context, e episode) bool {
	switch f := e[0]; f.Kind {
	case "fill":
		return k.fillDisk(ctx, f)
	case "drain", "drainall":
		return k.drainNodes(ctx, f)
	case "wipe":
		m := k.c.Machines[f.On]
		m.Kill()
		time.Sleep(f.For)
		m.Wipe()
		m.Start()
	case reverts.OneDisk:
		return k.succeeded(k.reverts(rand.New(rand.NewPCG(uint64(f.For), 0))).OneDisk(ctx, f.On+1))
	case reverts.EmptyDirectory:
		return k.succeeded(k.reverts(rand.New(rand.NewPCG(uint64(f.For), 0))).EmptyDirectory(ctx, f.On+1))
	case "rolling":
		return k.c.rolling(rand.New(rand.NewPCG(uint64(f.For), 0)))
	default:
		k.c.InjectAll(e)
	}
	return true
}

// recover waits until the cluster is healthy and has completed the outstanding client operations.
func (k *campaign) recover(ctx context.Context) bool {
	if !k.c.awaitConverged() || !k.checkpoint(history.Event{}) || !k.clients.Operator().AwaitHealthy(ctx, verdictTime) {
		return false
	}
	k.rec.Record(history.Event{Type: history.Digests, Replicas: k.digests()})
	k.rec.Record(history.Event{Type: history.Recovered})
	return true
}

// checkpoint waits up to catchUpTime for all outstanding client operations. It then records a Checkpoint event.
func (k *campaign) checkpoint(e history.Event) (met bool) {
	e.Type, e.Since = history.Checkpoint, k.rec.Now()
	for !met && k.rec.Now() < e.Since+catchUpTime {
		time.Sleep(200 * time.Millisecond)
		met = len(k.rec.Overdue(e)) == 0
	}
	k.rec.Record(e)
	return met
}

func (k *campaign) drain(ctx context.Context) {
	if k.raw != nil {
		k.raw.stopLoad()
	}
	k.clients.Drain()
	k.checkpoint(history.Event{Final: true})
	k.auditStreams(ctx)
	var depths map[string]int
	var err error
	empty := k.c.Await(catchUpTime, "the queues are empty", func() bool {
		time.Sleep(200 * time.Millisecond)
		depths, err = k.clients.Depths(ctx)
		for _, count := range depths {
			if count > 0 {
				return false
			}
		}
		return err == nil && (k.raw == nil || k.c.replicasEmpty())
	})
	if !empty {
		k.c.failure("messages left: %v, error: %v", depths, err)
	}
	k.c.Await(catchUpTime, "all transactions are finished", k.c.transactionsFinished)
	k.c.VerifyReplicas()
}

func (k *campaign) digests() (replicas []history.Replica) {
	for i, m := range k.c.Machines {
		if n := m.Node(); n != nil {
			for _, g := range n.Replicas() {
				d := g.Digest()
				replicas = append(replicas, history.Replica{Node: i + 1, Group: d.ID, Index: d.Last, Hash: d.Hash})
			}
		}
	}
	return replicas
}
