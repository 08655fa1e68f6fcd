package meta

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// localState reads this node's copy of the replicated state. The copy may be stale; see readBarrier.
type localState struct {
	fsm *fsm
}

// View calls read with the locally applied definitions. The callback must not retain the Topology or call back into Meta.
func (ls *localState) View(read func(*topology.Topology)) {
	ls.fsm.view(func(s *state) { read(s.topology) })
}

// Watch calls w with the whole state and then with every change, in log order and one call at a time. After a snapshot
// is restored, w gets a Reset followed by the whole state. w must not block or call Watch.
func (ls *localState) Watch(w func([]topology.Change)) { ls.fsm.watch(w) }

// WatchGroups calls w with the current groups, and again after every change to a group or node. w must not block or call WatchGroups.
func (ls *localState) WatchGroups(w func([]GroupInfo)) {
	ls.fsm.order.Lock()
	defer ls.fsm.order.Unlock()
	w(ls.fsm.groupList())
	ls.fsm.groups = append(ls.fsm.groups, w)
}

// Groups lists the queue groups by id.
func (ls *localState) Groups() []GroupInfo { return ls.fsm.groupList() }

// Group finds a queue group, even an unlisted one.
func (ls *localState) Group(id uint64) (g GroupInfo, ok bool) {
	ls.fsm.view(func(s *state) { g, ok = groupRemover{s}.find(id) })
	return g, ok
}

// existing returns the record of a queue group, or ErrNotFound if there is no such group.
func (ls *localState) existing(id uint64) (GroupInfo, error) {
	g, ok := ls.Group(id)
	if !ok || g.Unlisted {
		return g, fmt.Errorf("queue group %d: %w", id, ErrNotFound)
	}
	return g, nil
}

// Nodes lists the registered nodes by ServerID.
func (ls *localState) Nodes() (nodes []Node) {
	ls.fsm.view(func(s *state) { nodes = s.sortedNodes() })
	return nodes
}

// Node finds a registered node by its ServerID.
func (ls *localState) Node(id string) (n Node, ok bool) {
	ls.fsm.view(func(s *state) { n, ok = s.nodes[id] })
	return n, ok
}

// Forgotten returns the ServerIDs of the most recently forgotten servers.
func (ls *localState) Forgotten() (ids []string) {
	ls.fsm.view(func(s *state) { ids = s.forgotten })
	return ids
}

// Replaced reports whether a server was removed, or its node has since joined with another ServerID. A group still
// lists such a server until the group's leader removes it.
func (ls *localState) Replaced(id string) bool {
	return slices.Contains(ls.Forgotten(), id) || superseded(ls.Nodes(), id)
}

// Level returns the cluster level according to this node's applied state.
func (ls *localState) Level() (n uint64) {
	ls.fsm.view(func(s *state) { n = s.level })
	return n
}

// Imported returns the digest of the latest definitions imported at startup by any node, or "" if there was no import.
func (ls *localState) Imported() (digest string) {
	ls.fsm.view(func(s *state) { digest = s.imported })
	return digest
}

// Node is a registered node.
type Node struct {
	ID       string // ServerID
	Name     string
	Zone     string
	PeerAddr string
	AMQPAddr string
	Version  string
	Epoch    uint64 // epoch of the most recently registered process
	Joined   uint64 // log index of the registration with which the server took its name
	Since    uint64 // the process keeps alive the non-durable exchanges with a higher serial number than this (lifetime.go)
	Ended    bool   // whether the process has been unreachable for a long time
	Drained  bool   // whether the node is in maintenance mode, where it leads no group and accepts no clients
	Level    uint64 // highest level that the process supports
	Retiring bool   // whether the node is being removed (retire.go); unlike Drained, it survives a restart

	DeleteNonDurable bool // whether the removal may finish although the node's non-durable queues have messages
}

// closed reports whether the node gets no new replicas and no leadership, even while it is running.
func (n Node) closed() bool { return n.Drained || n.Retiring }

func nodeToProto(n Node) *pb.MetaNode {
	return &pb.MetaNode{Id: n.ID, Name: n.Name, Zone: n.Zone, PeerAddr: n.PeerAddr, AmqpAddr: n.AMQPAddr,
		Version: n.Version, Epoch: n.Epoch, Joined: n.Joined, Since: n.Since, Ended: n.Ended, Drained: n.Drained, Level: n.Level,
		Retiring: n.Retiring, DeleteNonDurable: n.DeleteNonDurable}
}

func nodeFromProto(p *pb.MetaNode) Node {
	return Node{ID: p.GetId(), Name: p.GetName(), Zone: p.GetZone(), PeerAddr: p.GetPeerAddr(), AMQPAddr: p.GetAmqpAddr(),
		Version: p.GetVersion(), Epoch: p.GetEpoch(), Joined: p.GetJoined(), Since: p.GetSince(), Ended: p.GetEnded(), Drained: p.GetDrained(), Level: p.GetLevel(),
		Retiring: p.GetRetiring(), DeleteNonDurable: p.GetDeleteNonDurable()}
}

// superseded reports whether another server has taken the given server's node name. If so, the given server's data directory is lost or
// not mounted (replacement.go).
func superseded(nodes []Node, id string) bool {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == id })
	return i >= 0 && slices.ContainsFunc(nodes, func(n Node) bool {
		return n.Name == nodes[i].Name && n.Joined > nodes[i].Joined
	})
}

func byID(a, b Node) int { return strings.Compare(a.ID, b.ID) }

// GroupInfo is the meta group's record of a queue group. Copies share its slices, so never modify a slice in place.
type GroupInfo struct {
	ID uint64
	// Origin differs between two groups that got the same ID because the meta group went back in time. It is 0 if unknown, as below level 7.
	Origin uint64
	// Initial lists the group's original replicas. Only these may bootstrap the group, using this list as the Raft configuration. The list
	// is cleared once the group has had a leader, so that a replica that later loses its log resynchronizes from the leader instead of
	// bootstrapping the group again.
	Initial []string
	// Replicas lists the current replicas, as the group's leader last reported them.
	Replicas []string
	// Target lists the desired replicas. The group's leader adds the missing replicas, lets them catch up, and then removes
	// the replicas that are not listed.
	Target    []string
	Preferred string // the preferred leader
	Chosen    bool   // whether an operator pinned Preferred; cleared by Rebalance, or when that node cannot lead
	Size      int    // desired number of replicas, if there are enough nodes

	Term, Index uint64 // position in the group's log at which the leader last reported Replicas

	// Life is the recovery epoch, which counts the group's forced recoveries. Heir is the source replica of the latest recovery. Empty
	// means that no data survived for that recovery (see cluster/group).
	Life  uint64
	Heir  string
	Empty bool
	// RecoveryStamp is higher for a later recovery, even if the meta group has gone back in time and Life repeats. It is 0 below level 7.
	RecoveryStamp uint64

	// Orphans means that the group may have messages in orphaned queues, which the definitions do not show. Its leader reports that.
	Orphans bool

	Unlisted bool   // the group is being removed, so Groups omits it
	EmptyAt  uint64 // the index in the group's log at which its leader has found it empty; until then 0, and its replicas must stay
}

// Removed reports whether a leader has found the unlisted group empty, so that its replicas may be deleted.
func (g GroupInfo) Removed() bool { return g.EmptyAt > 0 }

// Hosts reports whether the node is a current or target replica.
func (g GroupInfo) Hosts(id string) bool {
	return slices.Contains(g.Replicas, id) || slices.Contains(g.Target, id)
}

func groupToProto(g GroupInfo) *pb.MetaGroup {
	return &pb.MetaGroup{Id: g.ID, Initial: g.Initial, Replicas: g.Replicas, Target: g.Target, Preferred: g.Preferred,
		Size: uint32(g.Size), Term: g.Term, Index: g.Index, Life: g.Life, Heir: g.Heir, Empty: g.Empty, Chosen: g.Chosen, Origin: g.Origin,
		RecoveryStamp: g.RecoveryStamp, Orphans: g.Orphans, Unlisted: g.Unlisted, EmptyAt: g.EmptyAt}
}

func groupFromProto(p *pb.MetaGroup) GroupInfo {
	return GroupInfo{ID: p.GetId(), Initial: p.GetInitial(), Replicas: p.GetReplicas(), Target: p.GetTarget(), Preferred: p.GetPreferred(),
		Size: int(p.GetSize()), Term: p.GetTerm(), Index: p.GetIndex(), Life: p.GetLife(), Heir: p.GetHeir(), Empty: p.GetEmpty(), Chosen: p.GetChosen(),
		Origin: p.GetOrigin(), RecoveryStamp: p.GetRecoveryStamp(), Orphans: p.GetOrphans(), Unlisted: p.GetUnlisted(), EmptyAt: p.GetEmptyAt()}
}
