// Package capture reads the messages of replicated queues for a backup, while the cluster keeps running.
//
// One node coordinates a backup. For each queue group, it prefers its own replica and falls back to a replica on another node. A replica
// that lacks data or disk space is the last choice.
// Service.Cut runs the steps below. Each step includes a read barrier, and all groups finish a step before the next step begins.
//
//  1. Start. The replica waits for the outcomes of its prepared transactions, and protects its log from compaction.
//  2. Pause decisions. Leaders delay the commit of multi-part transactions. The coordinator polls the
//     groups until every decided transaction has been applied in all groups.
//  3. Pause proposals. Leaders delay all new log entries. Each replica marks its current state. The coordinator checks the
//     transactions again and reads the definitions.
//  4. Cut. The replica copies the index of each queue. It uses a new read barrier to verify that nothing was committed
//     after the mark. The leader resumes after that barrier.
//
// Each copy therefore equals its group's committed state at every instant between steps 3 and 4. The checks guarantee this, and
// the pauses only help the checks pass. A pause may expire, be lost in a leader change, or be ignored by a leader. If a check
// then fails, the coordinator starts again.
//
// Service.Capture pauses nothing, so queues are copied at different instants. Coordinators on older releases always work that way.
//
// A group does not serve a queue that is held for a move, has left or has not arrived yet. Service.Cut then starts again, and
// Service.Capture fails.
//
// After the cut, a capture needs neither a leader nor a majority. The capture fails if its source replica stops.
package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// stepTimeout is the time limit for one replica's start step or cut step. It allows for an election after a node hangs.
	stepTimeout = 10 * time.Second
	// maxBackups is the maximum number of concurrent backups coordinated by one node.
	maxBackups = 2
)

// Config holds the dependencies of a Service. All are required.
type Config struct {
	Self  string // ServerID
	Group func(id uint64) (*group.Group, bool)
	// Replicas returns the ServerIDs of a group's replicas. It omits nodes that appear to be down.
	Replicas  func(group uint64) []string
	Conn      func(serverID string) (*grpc.ClientConn, error)
	NodeName  func(serverID string) string
	DiskAlarm func() bool // reports whether this node has a disk alarm
	// Groups lists all queue groups. Defined reports whether a queue is in the definitions. Only Service.Cut uses these two.
	Groups  func() []uint64
	Defined func(queue.ID) bool
}

// Service coordinates backups started on this node. It also lets other coordinators read this node's replicas.
type Service struct {
	cfg   Config
	slots chan struct{}
}

// New returns a Service, which does no background work between backups.
func New(cfg Config) *Service { return &Service{cfg: cfg, slots: make(chan struct{}, maxBackups)} }

// Register adds the service to a gRPC server.
func (s *Service) Register(r grpc.ServiceRegistrar) { pb.RegisterBackupServer(r, server{service: s}) }

// source is an active capture of one group's replica. The replica may be local or remote.
type source interface {
	cut() (messages, bytes uint64, err error)
	// step performs one step of Service.Cut. The last step copies the queues, so a caller that uses step does not also call cut.
	step(*pb.BackupCaptureRequest) (*pb.BackupCaptureReply, error)
	// read emits a backup section for each queue, in order. The caller fills in the queue names.
	read(queues []queue.ID, copied map[queue.ID]queue.Position, emit func(backup.Record) error) error
	close()
}

// Capture is a point-in-time copy of queues. The caller must close it.
type Capture struct {
	service    *Service
	cancel     context.CancelFunc
	needsSteps bool                        // whether replicas must support the steps of Service.Cut; older releases lack them
	copied     map[queue.ID]queue.Position // see SkipCopied
	groups     map[queue.ID]uint64         // where each queue was captured; it may have moved since

	mu              sync.Mutex // guards the fields below until Service.Capture returns
	sources         map[uint64]source
	nodes           map[uint64]string // name of the node that each group is read from
	messages, bytes uint64
}

// Capture copies replicated queues, possibly at different instants. The result reflects everything confirmed before the call. It is usable
// until ctx ends. Errors wrap leader.ErrUnavailable. After one that also wraps queue.ErrInTransit, try again with current definitions.
func (s *Service) Capture(ctx context.Context, queues []*topology.Queue) (*Capture, error) {
	if err := s.takeSlot(); err != nil {
		return nil, err
	}
	ctx, c := s.newCapture(ctx)
	c.noteGroups(queues)
	groups := byGroup(queues)
	err := inEach(groups, func(id uint64) error { return c.start(ctx, id, idsOf(groups[id])) })
	if err == nil {
		err = inEach(groups, c.cut)
	}
	if err != nil {
		c.Close()
		return nil, unavailable{err}
	}
	return c, nil
}

func (c *Capture) noteGroups(queues []*topology.Queue) {
	c.groups = make(map[queue.ID]uint64, len(queues))
	for _, q := range queues {
		c.groups[q.ID] = q.Group
	}
}

func (s *Service) takeSlot() error {
	select {
	case s.slots <- struct{}{}:
		return nil
	default:
		return unavailable{fmt.Errorf("this node is already writing %d backups; wait for one to finish or use another node", maxBackups)}
	}
}

func (s *Service) newCapture(ctx context.Context) (context.Context, *Capture) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &Capture{service: s, cancel: cancel, sources: make(map[uint64]source), nodes: make(map[uint64]string)}
}

// unavailable makes an error match leader.ErrUnavailable without changing its text.
type unavailable struct{ error }

func (u unavailable) Unwrap() []error { return []error{u.error, leader.ErrUnavailable} }

func byGroup(queues []*topology.Queue) map[uint64][]*topology.Queue {
	groups := make(map[uint64][]*topology.Queue)
	for _, q := range queues {
		groups[q.Group] = append(groups[q.Group], q)
	}
	return groups
}

func idsOf(queues []*topology.Queue) []queue.ID {
	return xslices.Map(queues, func(q *topology.Queue) queue.ID { return q.ID })
}

// inEach runs a step for all groups concurrently. If any groups fail, it returns the error for the lowest group ID.
func inEach(groups map[uint64][]*topology.Queue, step func(group uint64) error) error {
	ids := slices.Sorted(maps.Keys(groups))
	errs := make([]error, len(ids))
	var steps sync.WaitGroup
	for i, id := range ids {
		steps.Go(func() { errs[i] = step(id) })
	}
	steps.Wait()
	for i, err := range errs {
		if err != nil && len(groups[ids[i]]) == 0 {
			return fmt.Errorf("cannot capture queue group %d: %w", ids[i], err)
		}
		if err != nil {
			return fmt.Errorf("cannot capture queue group %d, which holds %v: %w", ids[i], label(groups[ids[i]][0], backup.Queue{}), err)
		}
	}
	return nil
}

// start starts a capture on one of a group's replicas, trying the local replica first. An incomplete replica is tried again after all the
// others, because it may have everything that the backup needs.
func (c *Capture) start(ctx context.Context, id uint64, queues []queue.ID) error {
	s := c.service
	var errs []error
	nodes := s.replicas(id)
	for i, replicas := 0, len(nodes); i < len(nodes); i++ {
		node, onlyIfComplete := nodes[i], i < replicas
		var src source
		var err error
		if node == s.cfg.Self {
			src, err = s.startLocal(ctx, id, queues, onlyIfComplete)
		} else {
			src, err = s.startRemote(ctx, node, id, queues, c.needsSteps, onlyIfComplete)
		}
		if onlyIfComplete && errors.Is(err, errIncomplete) {
			nodes = append(nodes, node)
			continue
		}
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.sources[id], c.nodes[id] = src, s.cfg.NodeName(node)
			return nil
		}
		errs = append(errs, fmt.Errorf("node %s: %w", s.cfg.NodeName(node), err))
		if errors.Is(err, errNoLeader) || errors.Is(err, errLeaderHasNoBackups) { // other replicas would fail the same way
			break
		}
	}
	if len(errs) == 0 {
		return errNoRunningReplica
	}
	return errors.Join(errs...)
}

// replicas lists the running replicas of a group, with the local one first.
func (s *Service) replicas(group uint64) []string {
	nodes := slices.Clone(s.cfg.Replicas(group))
	if i := slices.Index(nodes, s.cfg.Self); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes
}

func (c *Capture) cut(id uint64) error {
	messages, bytes, err := c.sources[id].cut()
	if err != nil {
		return fmt.Errorf("node %s: %w", c.nodes[id], err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages += messages
	c.bytes += bytes
	return nil
}

// Size returns the number of captured messages and the approximate size of their bodies.
func (c *Capture) Size() (messages, bytes uint64) { return c.messages, c.bytes }

// Read emits a backup section for each queue, ordered by group. The section is empty if the queue was declared after the capture began.
// Read may be called only once.
func (c *Capture) Read(queues []*topology.Queue, emit func(backup.Record) error) error {
	groups := make(map[uint64][]*topology.Queue)
	for _, q := range queues {
		id := cmp.Or(c.groups[q.ID], q.Group)
		groups[id] = append(groups[id], q)
	}
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if err := c.readGroup(id, groups[id], emit); err != nil {
			return err
		}
	}
	return nil
}

func (c *Capture) readGroup(id uint64, queues []*topology.Queue, emit func(backup.Record) error) error {
	src := c.sources[id]
	if src == nil {
		for _, q := range queues {
			if err := emit(label(q, backup.Queue{NextSeq: 1, Captured: time.Now()})); err != nil {
				return err
			}
		}
		return nil
	}
	delete(c.sources, id) // free the source's buffers and queue copies
	defer src.close()
	sections := 0
	err := src.read(idsOf(queues), c.copied, func(r backup.Record) error {
		if section, ok := r.(*backup.Queue); ok {
			sections++
			if sections <= len(queues) {
				r = label(queues[sections-1], *section)
			}
		}
		return emit(r)
	})
	if err == nil && sections != len(queues) {
		err = fmt.Errorf("received %d queues instead of %d", sections, len(queues))
	}
	if err != nil {
		return fmt.Errorf("copy queue group %d from node %s: %w", id, c.nodes[id], err)
	}
	return nil
}

// label copies fields from a queue's definition into the queue's backup section.
func label(q *topology.Queue, section backup.Queue) *backup.Queue {
	section.VHost, section.Name, section.Kind, section.Paused = q.VHost, q.Name, backup.KindQueue, q.Paused
	switch {
	case q.Delays != "":
		section.Name, section.Kind = q.Delays, backup.KindDelayed
	case q.Keeps != "":
		section.Name, section.Kind = q.Keeps, backup.KindHistory
	case q.Stream():
		section.Kind = backup.KindStream
	}
	return &section
}

// Close ends the capture and lets log compaction resume. It must be called exactly once.
func (c *Capture) Close() {
	c.release()
	<-c.service.slots
}

func (c *Capture) release() {
	c.cancel()
	for _, src := range c.sources {
		src.close()
	}
}
