// Package membership uses gossip to track each node's liveness, addresses and metadata.
//
// The package makes no decisions, and its view of liveness is only a hint. The meta group alone decides where data is stored and which
// nodes vote. A false failure report therefore cannot lose a replicated message. But if a node stays down according to both gossip
// and its links, the meta leader deletes that node's transient queues.
//
// The package adds the following to hashicorp/memberlist:
//
//   - It refuses a node that belongs to another cluster, uses a different secret, or has the name of a
//     running node. Refusals are logged.
//   - It keeps contacting seeds and lost peers, so the cluster merges again when a partition heals.
//   - It looks for a node that has lost its disk and has not rejoined, and sends it a Claim.
//   - It treats each process as a separate member (ServerID#epoch), so peers immediately see a node that
//     restarts at another address.
//   - It follows the address of a running process (address.go).
//
// To run the package in a testing/synctest bubble, supply an in-memory memberlist.Transport (see cluster/membership/memnet). The bubble
// must outlast Run by up to 3 s, so that memberlist's pending probes and streams can time out.
package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/wait"
)

// Membership is this node's view of the cluster's members. It is safe for concurrent use. Until Run is called, the view
// contains only the local node.
type Membership struct {
	cfg      Config
	table    *table
	log      *throttledLog
	started  chan struct{}
	searched chan struct{} // see Searched
	announce chan struct{} // signals that this node's metadata has changed; capacity 1
	list     atomic.Pointer[memberlist.Memberlist]
	sockets  atomic.Pointer[socketTransport] // nil with an injected transport
	silent   atomic.Bool                     // whether to skip the leave notice; see SkipLeaveNotice

	outsiders chan Member // nodes that gossip reports without this node's cluster ID, for the claimer
	claims    chan Claim

	mu       sync.Mutex
	watchers []*watcher // never changed in place
}

// New validates the configuration and returns a Membership. Gossip starts with Run.
func New(cfg Config) (*Membership, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	return &Membership{
		cfg:      cfg,
		table:    newTable(cfg.self()),
		log:      newThrottledLog(cfg.Logger),
		started:  make(chan struct{}),
		searched: make(chan struct{}),
		announce: make(chan struct{}, 1),

		outsiders: make(chan Member, maxClaimed),
		claims:    make(chan Claim, 1),
	}, nil
}

// Run takes part in gossip until ctx ends. It then spends up to a second sending a leave notice. Call Run only once.
func (m *Membership) Run(ctx context.Context) error {
	streams, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	m.UpdateClusterID()
	list, transport, err := m.create(ctx, streams)
	if errors.Is(err, context.Canceled) {
		return nil
	} else if err != nil {
		return err
	}
	self := m.table.me()
	m.cfg.Logger.Info("gossip started", "node", self.ID, "epoch", self.Epoch, "address", self.GossipAddr)
	m.list.Store(list)
	close(m.started)

	var running sync.WaitGroup
	running.Go(func() { m.dispatch(ctx) })
	running.Go(func() { m.announcements(ctx, list) })
	running.Go(func() { newRejoiner(m, list).run(ctx) })
	if m.cfg.Missing != nil {
		running.Go(func() { claimer{m, list}.run(ctx) })
	}
	stop := m.Watch(m.logEvent)
	m.followAddresses(ctx, transport)
	stop()
	hangUp()
	if !m.silent.Load() {
		m.leave(list)
	}
	err = list.Shutdown()
	running.Wait()
	if err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

// create starts memberlist on the injected transport or on sockets.
func (m *Membership) create(ctx, streams context.Context) (*memberlist.Memberlist, memberlist.Transport, error) {
	g, err := m.cfg.gossip()
	if err != nil {
		return nil, nil, fmt.Errorf("start gossip: %w", err)
	}
	g.Logger = log.New(&logBridge{log: m.log}, "", 0)
	d := &delegate{table: m.table, log: m.log, superseded: m.cfg.Superseded, outsiders: m.outsiders, claims: m.claims}
	g.Delegate, g.Events, g.Merge, g.Alive, g.Conflict, g.Ping = d, d, d, d, d, d
	transport := m.cfg.Transport
	if transport == nil {
		if transport, err = m.listen(ctx, streams, g.Logger); err != nil {
			return nil, nil, err
		}
	}
	g.Transport = redirectingTransport{transport, m.table}
	var list *memberlist.Memberlist
	if _, err = m.recordAddresses(transport); err == nil {
		list, err = memberlist.Create(g)
	}
	if err != nil {
		transport.Shutdown()
		return nil, nil, fmt.Errorf("start gossip: %w", err)
	}
	return list, transport, nil
}

// announcements broadcasts this node's metadata whenever it changes.
func (m *Membership) announcements(ctx context.Context, list *memberlist.Memberlist) {
	for wait.On(ctx, m.announce) {
		if err := list.UpdateNode(announceTimeout); err != nil {
			m.cfg.Logger.Debug("announcing this node's updated metadata to the other nodes is taking longer than expected", "error", err)
		}
	}
}

// SkipLeaveNotice makes Run return without sending a leave notice. Use it if another running process has the same name and epoch, because
// peers would conclude from the notice that the other process has left.
func (m *Membership) SkipLeaveNotice() { m.silent.Store(true) }

// leave sends a leave notice to every live member and then leaves the gossip cluster.
func (m *Membership) leave(list *memberlist.Memberlist) {
	notice := encodeLeaveNotice(m.cfg.nodeName())
	for _, e := range m.table.others() {
		if !e.member.Alive {
			continue
		}
		to := memberlist.Address{Addr: e.member.GossipAddr, Name: nodeName(e.member.ID, e.member.Epoch)}
		if err := list.SendToAddress(to, notice); err != nil {
			m.cfg.Logger.Debug("failed to send a shutdown notice to a node", "node", to.Name, "error", err)
		}
	}
	if err := list.Leave(leaveTimeout); err != nil {
		m.cfg.Logger.Debug("no other node acknowledged this node's shutdown notice", "error", err)
	}
}

func (m *Membership) logEvent(e Event) {
	m.cfg.Logger.Info("member "+e.Kind.String(), "node", e.Member.ID, "epoch", e.Member.Epoch, "address", e.Member.GossipAddr)
}

// Claims returns the claims that other clusters send to this node. It holds one claim, and drops further ones until that one is received.
func (m *Membership) Claims() <-chan Claim { return m.claims }

// Started returns a channel that is closed once the node is listening on its gossip address.
func (m *Membership) Started() <-chan struct{} { return m.started }

// Searched returns a channel that is closed once the node has looked up all its seeds, or has found another node. Until then, the absence
// of other members means nothing.
func (m *Membership) Searched() <-chan struct{} { return m.searched }

// UpdateClusterID calls Config.ClusterID again and announces the result. It removes any members of a different cluster.
func (m *Membership) UpdateClusterID() {
	id := ""
	if m.cfg.ClusterID != nil {
		id = m.cfg.ClusterID()
	}
	changed := false
	m.table.update(func(self *Member) {
		changed = self.ClusterID != id
		self.ClusterID = id
	})
	if !changed {
		return
	}
	wait.Signal(m.announce)
}

// Members returns all live and previously seen nodes, including this one, sorted by ServerID.
func (m *Membership) Members() []Member { return m.table.list() }

// Member returns one node by its ServerID.
func (m *Membership) Member(id string) (Member, bool) { return m.table.member(id) }

// RoundTrip returns the round-trip time of the last successful probe of a member, or 0 if no probe has succeeded.
func (m *Membership) RoundTrip(id string) time.Duration { return m.table.roundTrip(id) }

// Health returns memberlist's health score for this node. A healthy node has score 0, and the score rises when probes time out. The result
// "started" is false until Run has started gossip.
func (m *Membership) Health() (score int, started bool) {
	list := m.list.Load()
	if list == nil {
		return 0, false
	}
	return list.GetHealthScore(), true
}

// Address returns the last known gRPC address of a node.
func (m *Membership) Address(id string) (peerAddr string, ok bool) {
	member, ok := m.table.member(id)
	return member.PeerAddr, ok && member.PeerAddr != ""
}
