package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"path"
	"testing"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/controlnet"
	"github.com/warrenmq/warren/test/chaos/operator"
	"github.com/warrenmq/warren/test/chaos/variant"
)

// controlPort stands in for a node's control socket.
const controlPort = ":1"

// controlSockets implements controlnet.Network. A machine's data directory is named after its host.
type controlSockets struct {
	network *memconn.Network
	p       *process // nil for a command
}

func (s controlSockets) Listen(string) (net.Listener, error) {
	return s.p.listen(s.p.machine.host + controlPort)
}

func (s controlSockets) Dial(ctx context.Context, dir string) (net.Conn, error) {
	return s.network.Dialer("clients")(ctx, path.Base(dir)+controlPort)
}

// operatedMachine implements operator.Machine.
type operatedMachine struct {
	m      *Machine
	expect int
}

func (o *operatedMachine) Name() string  { return o.m.Name }
func (o *operatedMachine) Dir() string   { return "/simulated/" + o.m.host }
func (o *operatedMachine) Running() bool { return o.m.running() != nil }

func (o *operatedMachine) Start() error {
	o.m.Start()
	return nil
}

func (o *operatedMachine) Kill() error {
	o.m.Kill()
	return nil
}

func (o *operatedMachine) Stop(context.Context) error {
	o.m.Stop()
	return nil
}

func (o *operatedMachine) Wipe(expect int) error {
	o.m.Wipe()
	o.m.mu.Lock()
	defer o.m.mu.Unlock()
	o.expect = expect
	return nil
}

// OperatorCampaign runs a history of commands and faults on two clusters. It must be called in a synctest bubble. It returns the log too,
// and leaves it to the caller to fail the test, because a failing history is run again to shrink it.
func OperatorCampaign(tb testing.TB, seed uint64, h operator.History) (stats operator.Stats, log string, err error) {
	r, rng := newRegionsOf(tb, seed, operator.Slots, operator.Slots), rand.New(rand.NewPCG(seed, 11))
	w := operator.World{CutLink: r.cutLink, TempDir: tb.TempDir(), Logf: r.logf, Tiered: seed%3 > 0}
	if w.Tiered {
		r.shareObjectStore(seed, tinySegments)
	}
	for i, c := range []region{r.east, r.west} {
		c.variant, c.protocols, c.serveControl, c.groupsPerNode, c.exitsExpected = variant.Defaults, nil, true, 1, true
		if rng.IntN(2) == 0 {
			c.limits = shortLogs
		}
		w.Clusters[i] = operator.Cluster{Site: c.site, Size: operator.Sizes(seed)[i]}
		machines := map[string]*operatedMachine{}
		for slot, m := range c.Machines {
			machines[m.Name] = &operatedMachine{m: m}
			w.Clusters[i].Machines[slot] = machines[m.Name]
		}
		c.alsoConfigure(func(cfg *node.Config) {
			o := machines[cfg.Name]
			o.m.mu.Lock()
			defer o.m.mu.Unlock()
			cfg.Expect = o.expect
		})
	}
	defer r.close(false)
	stats, err = operator.Run(controlnet.With(tb.Context(), controlSockets{network: r.east.network}), w, h, seed)
	return stats, r.east.log.String(), err
}
