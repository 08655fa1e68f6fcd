package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// MaxReplicas is how many replicas a group can have.
	MaxReplicas = 7
	// maxReported limits the replicas that a group's leader may report. It is doubled because a moving group has old and new replicas.
	maxReported = 2 * MaxReplicas
)

// state is the meta group's state machine. Its content depends only on the applied entries. It does no locking.
type state struct {
	applied     uint64 // index of the last applied entry
	clusterID   string
	expect      int
	topology    *topology.Topology
	users       map[string]auth.User
	permissions accessTable[auth.Permission] // the keys have no exchange
	topics      accessTable[auth.TopicPermission]
	limits      map[string]map[string]int64 // limits by user; values are never modified in place
	nodes       map[string]Node
	groups      map[uint64]GroupInfo // values are never changed in place
	removed     []GroupInfo          // the latest removed groups, oldest first; never changed in place
	lastGroup   uint64
	forgotten   []string // ServerIDs banned from rejoining, oldest first
	level       uint64   // the enabled cluster level
	known       uint64   // the highest level that this version supports
	unsupported error    // set once the cluster enables an unsupported level; no further entries are applied
	imported    string   // digest of the definitions last imported at startup
	sessions    sessions
	mqtt        *mqttstate.State
	workers     *workerstate.State
	pair        *pair.State // never nil, and never modified in place
	lineage     lineage.History
}

func newState() *state {
	definitions := topology.New()
	definitions.SetLevel(level.First)
	return &state{
		topology:    definitions,
		users:       make(map[string]auth.User),
		permissions: newAccessTable[auth.Permission](),
		topics:      newAccessTable[auth.TopicPermission](),
		limits:      make(map[string]map[string]int64),
		nodes:       make(map[string]Node),
		groups:      make(map[uint64]GroupInfo),
		sessions:    make(sessions),
		mqtt:        mqttstate.New(),
		workers:     workerstate.New(),
		pair:        new(pair.State),
		level:       level.First,
		known:       level.Known,
	}
}

// outcome is the result of a command.
type outcome struct {
	index    uint64
	result   topology.Result
	mqtt     []mqttstate.Outcome // outcome of each command in an MQTT batch
	accepted []bool              // whether each command in a workerstate batch was accepted
	pair     *pair.State         // the pair state after the command
	err      error
}

// commandResult is the outcome of a command. The origin, epoch and number identify the command.
type commandResult struct {
	origin        string
	epoch, number uint64
	outcome
}

// effects collects the results of an entry's commands, and the changes that watchers must be told about.
type effects struct {
	results    []commandResult // results of the applied commands, excluding duplicates
	changes    []topology.Change
	groups     bool     // groups or nodes changed
	permitted  []string // users whose permissions changed; "" means all users
	limited    []string // users whose limits may have changed
	evictions  []mqttstate.Eviction
	reassigned bool // whether the assignments of shovels or federation links changed
	paired     bool // whether the pair state changed, apart from its progress
	access     bool // whether users, permissions or user limits may have changed
}

// addChanges does not copy the changes of an entry's first command, because there can be very many, and readers are waiting.
func (eff *effects) addChanges(changes []topology.Change) {
	if eff.changes == nil {
		eff.changes = slices.Clip(changes)
		return
	}
	eff.changes = append(eff.changes, changes...)
}

// prepare does the slow part of an entry in advance. It may run concurrently with reads. Only one command can be prepared.
func (s *state) prepare(e *pb.MetaEntry) {
	for _, b := range e.GetBatches() {
		for _, c := range b.GetCommands() {
			if s.topology.Prepare(c.GetTopology()) {
				return
			}
		}
	}
}

// apply applies an entry. The event source may be nil and does not affect the state.
func (s *state) apply(index uint64, e *pb.MetaEntry, source *eventSource) effects {
	var eff effects
	s.applied = index
	for _, b := range e.GetBatches() {
		if slices.Contains(s.forgotten, b.GetOrigin()) {
			continue // ignore a removed node's commands; its deduplication state is gone, so they could be applied twice
		}
		rec, ok := s.sessions.enter(b)
		if !ok {
			continue
		}
		s.deleteAnnounced(b.GetDeletedQueues(), &eff, source)
		for _, c := range b.GetCommands() {
			if !rec.first(c.GetNumber()) {
				continue
			}
			if err := s.checkRole(c); err != nil {
				eff.results = append(eff.results, commandResult{b.GetOrigin(), b.GetEpoch(), c.GetNumber(), outcome{index: index, err: err}})
				continue
			}
			out, recordEvents := outcome{index: index}, source.begin(s, b, c)
			switch body := c.GetBody().(type) {
			case *pb.MetaCommand_Mqtt:
				out.result, out.mqtt, out.err = s.applyMQTT(rec, c, &eff)
				groupRemover{s}.relistForMQTT(&eff)
			case *pb.MetaCommand_Workers:
				out.result, out.accepted, out.err = s.applyWorkers(body.Workers, &eff)
			default:
				out.result, out.err = s.command(index, c, &eff)
			}
			if s.unsupported != nil {
				return effects{}
			}
			out.pair = s.pair
			if recordEvents != nil {
				recordEvents(out)
			}
			groupRemover{s}.relistFor(out.result.Changes, &eff)
			eff.addChanges(out.result.Changes)
			eff.results = append(eff.results, commandResult{b.GetOrigin(), b.GetEpoch(), c.GetNumber(), out})
		}
	}
	return eff
}

func (s *state) command(index uint64, c *pb.MetaCommand, eff *effects) (topology.Result, error) {
	switch body := c.GetBody().(type) {
	case *pb.MetaCommand_Topology:
		return s.define(body.Topology, eff)
	case *pb.MetaCommand_Form:
		return s.form(body.Form, eff)
	case *pb.MetaCommand_Register:
		eff.groups = true
		if s.level >= level.Seventh {
			s.lastGroup = max(s.lastGroup, body.Register.GetNode().GetLastGroup())
		}
		return s.register(index, nodeFromProto(body.Register.GetNode()), body.Register.GetAlive())
	case *pb.MetaCommand_Overlap:
		s.overlap(body.Overlap.GetProcesses())
		return topology.Result{}, nil
	case *pb.MetaCommand_End:
		return s.end(body.End)
	case *pb.MetaCommand_Forget:
		eff.groups = true
		return s.forget(body.Forget)
	case *pb.MetaCommand_Retire:
		eff.groups = true
		return s.retire(body.Retire)
	case *pb.MetaCommand_Maintain:
		eff.groups = true
		return topology.Result{}, s.maintain(body.Maintain)
	case *pb.MetaCommand_Imported:
		s.imported = body.Imported
		return topology.Result{}, nil
	case *pb.MetaCommand_Raise:
		eff.groups = true
		return s.raise(body.Raise)
	case *pb.MetaCommand_EnsureGroups:
		eff.groups = true
		return topology.Result{}, s.ensureGroups(body.EnsureGroups)
	case *pb.MetaCommand_SetTarget:
		eff.groups = true
		return topology.Result{}, s.setTarget(body.SetTarget)
	case *pb.MetaCommand_Rebalance:
		for id, g := range s.groups {
			g.Chosen = false
			s.groups[id] = g
		}
		return topology.Result{}, nil
	case *pb.MetaCommand_SetReplicas:
		eff.groups = true
		return topology.Result{}, s.setReplicas(body.SetReplicas)
	case *pb.MetaCommand_SetOrphans:
		eff.groups = true
		if body.SetOrphans.GetPresent() {
			groupRemover{s}.relist(body.SetOrphans.GetGroup(), eff)
		}
		return topology.Result{}, s.setOrphans(body.SetOrphans)
	case *pb.MetaCommand_RemoveGroup:
		eff.groups = true
		return topology.Result{}, groupRemover{s}.remove(body.RemoveGroup)
	case *pb.MetaCommand_Stand:
		eff.groups = true
		return s.standAlone(body.Stand)
	case *pb.MetaCommand_Renew:
		eff.groups = true
		if g, _ := (groupRemover{s}).find(body.Renew.GetGroup()); g.Removed() && body.Renew.GetLife() > g.Life {
			groupRemover{s}.relist(g.ID, eff)
		}
		return topology.Result{}, s.forceRecovery(body.Renew)
	case *pb.MetaCommand_SetPair:
		return topology.Result{}, s.setPair(body.SetPair, eff)
	case *pb.MetaCommand_Mirror:
		return s.mirror(index, body.Mirror, eff)
	case *pb.MetaCommand_PairProgress:
		return topology.Result{}, s.setPairProgress(body.PairProgress)
	default:
		return topology.Result{}, s.access(index, c, eff)
	}
}

// define applies an encoded topology command. Rejecting an undecodable command cannot make replicas diverge, because all of them see the
// same bytes. Deleting a vhost also deletes its permissions and its MQTT state.
func (s *state) define(encoded []byte, eff *effects) (topology.Result, error) {
	c, err := topology.DecodeCommand(encoded)
	if err != nil {
		return topology.Result{}, fmt.Errorf("decode definition: %w", err)
	}
	if _, recovers := c.(topology.RecoverQueue); recovers && s.pair.Role != pair.None {
		// The queue's ID can be lower than those for which the standby has made room.
		return topology.Result{}, &topology.Error{Kind: topology.ErrPreconditionFailed, Text: "cannot recover an orphaned queue in a cluster " +
			"that has a standby; run forget_standby first, and follow --overwrite on the standby afterward"}
	}
	r, err := s.topology.Apply(c)
	if gone, ok := c.(topology.DeleteVHost); ok && err == nil {
		s.forgetVHost(gone.Name)
		eff.evictions = append(eff.evictions, s.mqtt.DeleteVHost(gone.Name)...)
	}
	return r, err
}

func (s *state) form(f *pb.MetaForm, eff *effects) (r topology.Result, err error) {
	if s.clusterID != "" {
		return r, nil // the cluster is already formed, and a new leader has repeated the command
	}
	s.clusterID, s.expect = f.GetClusterId(), int(f.GetExpect())
	for _, encoded := range f.GetTopology() {
		one, err := s.define(encoded, eff)
		r.Changes = append(r.Changes, one.Changes...)
		if err != nil {
			return r, err
		}
	}
	for _, u := range f.GetUsers() {
		s.users[u.GetName()] = userFromProto(u)
	}
	for _, p := range f.GetPermissions() {
		if err := s.setPermission(permissionFromProto(p)); err != nil {
			return r, err
		}
	}
	return r, nil
}

// register records a new node or a restarted process, and drops the transient queues of the node's earlier processes. The new process then
// helps the given live processes keep their non-durable exchanges alive. If a node rejoins with a new ServerID, the new ID replaces the old
// one as preferred leader.
func (s *state) register(index uint64, n Node, alive []*pb.MetaProcess) (topology.Result, error) {
	if slices.Contains(s.forgotten, n.ID) {
		return topology.Result{}, fmt.Errorf("node %s: %w", n.ID, ErrForgotten)
	}
	if err := s.admits(n); err != nil {
		return topology.Result{}, err
	}
	old, known := s.nodes[n.ID]
	if known && n.Epoch < old.Epoch {
		return topology.Result{}, fmt.Errorf("the request is from an earlier run (process epoch %d) of node %s, which has since restarted", n.Epoch, n.ID)
	}
	n.Joined, n.Retiring, n.DeleteNonDurable = old.Joined, old.Retiring, old.DeleteNonDurable
	if s.takesName(n) {
		n.Joined = index
		for _, id := range slices.Sorted(maps.Keys(s.groups)) {
			g := s.groups[id]
			if s.nodes[g.Preferred].Name == n.Name {
				g.Preferred = n.ID
				s.groups[id] = g
			}
		}
	}
	n.Since, n.Ended, n.Drained = s.topology.Serial(), false, false
	if known && n.Epoch == old.Epoch {
		n.Since, n.Drained = old.Since, old.Drained
	}
	s.nodes[n.ID] = n
	s.overlap(append(slices.Clone(alive), &pb.MetaProcess{Id: n.ID, Epoch: n.Epoch}))
	return s.dropEnded(n.ID, n.Epoch)
}

func (s *state) ensureGroups(c *pb.MetaEnsureGroups) error {
	if _, known := s.nodes[c.GetNode()]; !known {
		return fmt.Errorf("node %s: %w", c.GetNode(), ErrNotFound)
	}
	have := 0
	size := int(c.GetSize())
	if size < 1 || size > MaxReplicas {
		return fmt.Errorf("a queue group cannot have %d replicas", size)
	}
	for _, g := range s.groups {
		if g.Preferred == c.GetNode() && g.Size == size && !g.Unlisted {
			have++
		}
	}
	for i := have; i < len(c.GetSets()); i++ {
		set := c.GetSets()[i].GetIds()
		if err := s.checkReplicas(set); err != nil {
			return err
		}
		g := GroupInfo{Initial: set, Replicas: set, Target: set, Preferred: c.GetNode(), Size: size}
		if s.level >= level.Seventh {
			g.Origin = s.topology.SettingsRevision() // never repeats
			if i == have {
				s.lastGroup += uint64(c.GetGap())
			}
		}
		s.lastGroup++
		g.ID = s.lastGroup
		s.groups[g.ID] = g
	}
	return nil
}

func (s *state) setTarget(c *pb.MetaSetTarget) error {
	g, known := s.groups[c.GetGroup()]
	if !known {
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	}
	if !slices.Equal(g.Target, c.GetFrom()) {
		return nil // ignore the command, because the target replicas have changed since it was proposed
	}
	if err := s.checkReplicas(c.GetTarget()); err != nil {
		return err
	}
	g.Target = c.GetTarget()
	if slices.Contains(g.Target, c.GetPreferred()) {
		g.Chosen = c.GetChosen() || (g.Chosen && c.GetPreferred() == g.Preferred)
		g.Preferred = c.GetPreferred()
	}
	s.groups[g.ID] = g
	return nil
}

func (s *state) setReplicas(c *pb.MetaSetReplicas) error {
	g, known := groupRemover{s}.find(c.GetGroup())
	if g.Removed() || (!known && (s.level < level.Seventh || c.GetGroup() == 0)) {
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	}
	if n := len(c.GetReplicas()); n == 0 || n > maxReported {
		return fmt.Errorf("a queue group cannot have %d replicas", n)
	}
	if !known {
		s.restoreGroup(c)
		return nil
	}
	if cmp.Or(cmp.Compare(c.GetTerm(), g.Term), cmp.Compare(c.GetIndex(), g.Index)) < 0 {
		return nil // the report was delayed or comes from an earlier leader
	}
	g.Replicas, g.Term, g.Index, g.Initial = c.GetReplicas(), c.GetTerm(), c.GetIndex(), nil
	s.groups[g.ID] = g
	return nil
}

func (s *state) checkReplicas(ids []string) error {
	if len(ids) == 0 || len(ids) > MaxReplicas {
		return fmt.Errorf("a queue group cannot have %d replicas", len(ids))
	}
	for _, id := range ids {
		if _, known := s.nodes[id]; !known {
			return fmt.Errorf("node %s: %w", id, ErrNotFound)
		}
	}
	return nil
}

func (s *state) sortedNodes() []Node { return sorted(s.nodes, byID) }

// sortedGroups returns the listed groups.
func (s *state) sortedGroups() []GroupInfo {
	return slices.DeleteFunc(s.groupsWithReplicas(), func(g GroupInfo) bool { return g.Unlisted })
}

// groupsWithReplicas includes the unlisted groups that no leader has found empty yet.
func (s *state) groupsWithReplicas() []GroupInfo {
	return sorted(s.groups, func(a, b GroupInfo) int { return cmp.Compare(a.ID, b.ID) })
}

// sorted returns a map's values in sorted order. It runs for every queue declaration, so it is written to allocate only once.
func sorted[K comparable, V any](from map[K]V, compare func(a, b V) int) []V {
	list := slices.AppendSeq(make([]V, 0, len(from)), maps.Values(from))
	slices.SortFunc(list, compare)
	return list
}

// sessions is the deduplication table (Raft thesis, section 6.3). For each proposing node, it records the numbers of the applied commands,
// so that a retry is not applied twice. Commands below the node's "floor" number were already applied or abandoned, so they are refused
// without a record. The limit on a node's in-flight commands therefore also bounds its records.
type sessions map[string]*session

type session struct {
	epoch uint64
	floor uint64
	done  map[uint64]struct{} // numbers of the applied commands, from floor upward

	lastMQTT uint64 // number of the last applied MQTT command; see applyMQTT
}

// enter updates the deduplication state of the node that proposed a batch, and reports whether the batch may be applied. It rejects batches
// from an earlier process of that node.
func (o sessions) enter(b *pb.MetaBatch) (*session, bool) {
	rec := o[b.GetOrigin()]
	switch {
	case rec == nil || rec.epoch < b.GetEpoch():
		rec = &session{epoch: b.GetEpoch(), done: make(map[uint64]struct{})}
		o[b.GetOrigin()] = rec
	case rec.epoch > b.GetEpoch():
		return nil, false
	}
	if b.GetFloor() > rec.floor {
		rec.floor = b.GetFloor()
		maps.DeleteFunc(rec.done, func(number uint64, _ struct{}) bool { return number < rec.floor })
	}
	return rec, true
}

// first marks a command as applied. It returns false if the command must be skipped, because it was already applied or abandoned.
func (o *session) first(number uint64) bool {
	if _, done := o.done[number]; done || number < o.floor {
		return false
	}
	o.done[number] = struct{}{}
	return true
}

// floor returns the number below which the commands of a process are refused, or 0 if it has no session.
func (o sessions) floor(p process) uint64 {
	if rec := o[p.id]; rec != nil && rec.epoch == p.epoch {
		return rec.floor
	}
	return 0
}

func (o sessions) applied(id string, epoch, number uint64) bool {
	rec := o[id]
	if rec == nil || rec.epoch != epoch {
		return false
	}
	_, done := rec.done[number]
	return done
}

func (o sessions) toProto() []*pb.MetaOrigin {
	list := make([]*pb.MetaOrigin, 0, len(o))
	for id, rec := range o {
		done := slices.Sorted(maps.Keys(rec.done))
		list = append(list, &pb.MetaOrigin{Id: id, Epoch: rec.epoch, Floor: rec.floor, Done: done, LastMqtt: rec.lastMQTT})
	}
	slices.SortFunc(list, func(a, b *pb.MetaOrigin) int { return strings.Compare(a.GetId(), b.GetId()) })
	return list
}

func sessionsFromProto(list []*pb.MetaOrigin) sessions {
	o := make(sessions, len(list))
	for _, p := range list {
		rec := &session{epoch: p.GetEpoch(), floor: p.GetFloor(), lastMQTT: p.GetLastMqtt(), done: make(map[uint64]struct{}, len(p.GetDone()))}
		for _, number := range p.GetDone() {
			rec.done[number] = struct{}{}
		}
		o[p.GetId()] = rec
	}
	return o
}
