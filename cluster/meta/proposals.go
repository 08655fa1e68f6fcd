package meta

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// proposer sends this node's commands to the leader and waits for their outcomes.
type proposer struct {
	cfg        *Config
	fsm        *fsm
	node       *raftNode
	deletions  *deletions
	visibility *visibility
	proposals  *proposals
	appender   *appender
}

// propose submits a command and waits until this node has applied it.
func (pr *proposer) propose(ctx context.Context, c *pb.MetaCommand) outcome {
	ctx, cancel := context.WithTimeout(ctx, pr.cfg.ApplyTimeout)
	defer cancel()
	prop, err := pr.proposals.add(events.Actor(ctx), c)
	if err != nil {
		return outcome{err: err}
	}
	out := pr.await(ctx, prop)
	for _, c := range out.result.Changes { // only the proposer logs, because other nodes may be replaying the entry
		if c.Lost && c.Exchange != nil {
			pr.cfg.Logger.Info("non-durable exchange and its bindings deleted after a restart or node failure", "vhost", c.VHost, "exchange", c.Exchange.Name)
		} else if c.Lost && !c.Queue.Exclusive {
			pr.cfg.Logger.Info("non-durable queue and its bindings deleted after a restart or node failure", "vhost", c.VHost, "queue", c.Queue.Name)
		}
	}
	return out
}

// await waits for the outcome of a proposal. It abandons the proposal if ctx ends first.
func (pr *proposer) await(ctx context.Context, prop *proposal) outcome {
	select {
	case out := <-prop.done:
		return out
	case <-ctx.Done():
	}
	pr.proposals.abandon(prop)
	select {
	case out := <-prop.done: // the proposal completed just as ctx ended
		return out
	default:
	}
	if pr.node.Leader() == "" {
		return outcome{err: fmt.Errorf("%w (%w)", ErrNoQuorum, ctx.Err())}
	}
	return outcome{err: fmt.Errorf("%w: the meta group leader is not responding (%w)", ErrUnavailable, ctx.Err())}
}

// change executes a command and waits until the result is visible on every node (see AwaitVisible). The wait ensures that no node still
// grants a revoked permission.
func (pr *proposer) change(ctx context.Context, c *pb.MetaCommand) error {
	out := pr.propose(ctx, c)
	return cmp.Or(pr.visibility.AwaitVisible(ctx, out.index), out.err)
}

// changeTogether proposes commands in one batch, if they fit, and waits until they are visible on every node. This makes it atomic for two
// nodes to swap groups. If the meta leader saw only half of a swap, it would find one node a group short and assign it another.
func (pr *proposer) changeTogether(ctx context.Context, commands []*pb.MetaCommand) error {
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pr.cfg.ApplyTimeout)
	defer cancel()
	props, err := pr.proposals.addAll(commands)
	var last uint64
	for _, prop := range props {
		out := pr.await(ctx, prop)
		if last = max(last, out.index); err == nil {
			err = out.err
		}
	}
	if err != nil {
		return err
	}
	return pr.visibility.AwaitVisible(ctx, last)
}

// commitDeletions returns when this node has applied the deletions that were announced to it before the call.
func (pr *proposer) commitDeletions(ctx context.Context) error {
	// Any command carries the deletions. This one does nothing else, because no connection has an empty ID.
	return pr.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(topology.DeleteOwned{})}}).err
}

// send passes a batch to the leader, which may be this node.
func (pr *proposer) send(ctx context.Context, b *pb.MetaBatch) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	b.DeletedQueues = pr.deletions.carry()
	leader := pr.node.Leader()
	switch leader {
	case "":
		return ErrNoQuorum
	case pr.cfg.Self.ID:
		return pr.appender.append(ctx, b)
	}
	conn, err := pr.cfg.Conns.Conn(leader)
	if err != nil {
		return err
	}
	go pr.node.cancelWhenDeposed(ctx, cancel, leader)
	resp, err := pb.NewMetaClient(conn).Forward(ctx, &pb.MetaForwardRequest{Batch: b})
	if err == nil && !resp.GetCommitted() {
		err = errNotLeader
	}
	return err
}

// mayApplyAbandoned reports whether the state machine would still accept a command that this process has stopped waiting for.
func (pr *proposer) mayApplyAbandoned() bool {
	number := pr.proposals.abandoned.Load()
	return number != 0 && number >= pr.sessionFloor()
}

// sessionFloor returns the number below which the state machine refuses this process's commands.
func (pr *proposer) sessionFloor() (floor uint64) {
	pr.fsm.view(func(s *state) { floor = s.sessions.floor(process{pr.cfg.Self.ID, pr.cfg.Self.Epoch}) })
	return floor
}

const (
	maxWaiting      = 4096      // maximum commands in flight per node; further commands fail immediately
	maxBatchLength  = 256       // commands in a batch
	maxBatchBytes   = 256 << 10 // size limit of a batch; a single command may exceed it
	maxCommandBytes = 1 << 20
	maxSending      = 4 // maximum batches in flight per node
	retryPause      = 50 * time.Millisecond
	sendTimeout     = 2 * time.Second // timeout of one attempt; resending a batch is safe
)

// proposals tracks this node's pending commands. A command is resent until this node applies it or the caller abandons it.
type proposals struct {
	origin string
	epoch  uint64
	wake   chan struct{} // signals unsent commands

	abandoned atomic.Uint64 // the highest number of an abandoned command; changed under mu

	mu      sync.Mutex
	last    uint64
	waiting map[uint64]*proposal
	unsent  []*proposal

	appliedAt time.Time // when a pending command was last applied
	clients   int       // number of commands that were pending then
}

type proposal struct {
	command *pb.MetaCommand
	actor   string // the user reported in the command's events
	bytes   int
	done    chan outcome // buffered; receives one value
}

func newProposals(origin string, epoch uint64) *proposals {
	return &proposals{origin: origin, epoch: epoch, wake: make(chan struct{}, 1), waiting: make(map[uint64]*proposal)}
}

func (p *proposals) add(actor string, c *pb.MetaCommand) (*proposal, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	prop, err := p.enqueue(c)
	if err == nil {
		prop.actor = actor
	}
	return prop, err
}

// addAll queues the commands atomically, so that they are batched together. On error it returns the proposals queued so far.
func (p *proposals) addAll(commands []*pb.MetaCommand) (props []*proposal, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range commands {
		prop, err := p.enqueue(c)
		if err != nil {
			return props, err
		}
		props = append(props, prop)
	}
	return props, nil
}

// enqueue adds a command. The caller holds mu.
func (p *proposals) enqueue(c *pb.MetaCommand) (*proposal, error) {
	size := proto.Size(c)
	if size > maxCommandBytes {
		return nil, fmt.Errorf("the metadata change is %d bytes, which exceeds the limit of %d", size, maxCommandBytes)
	}
	if len(p.waiting) >= maxWaiting {
		return nil, fmt.Errorf("%w: %d changes are already pending", ErrUnavailable, maxWaiting)
	}
	p.last++
	c.Number = p.last
	prop := &proposal{command: c, bytes: size, done: make(chan outcome, 1)}
	p.waiting[c.Number] = prop
	p.unsent = append(p.unsent, prop)
	p.signal()
	return prop, nil
}

func (p *proposals) abandon(prop *proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, prop.command.GetNumber())
	p.abandoned.Store(max(p.abandoned.Load(), prop.command.GetNumber()))
}

// finish delivers the results of the commands that this process proposed.
func (p *proposals) finish(results []commandResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pending, now := len(p.waiting), time.Now()
	for _, a := range results {
		if a.origin != p.origin || a.epoch != p.epoch {
			continue
		}
		if prop := p.waiting[a.number]; prop != nil {
			p.clients, p.appliedAt = pending, now
			delete(p.waiting, a.number)
			prop.done <- a.outcome
		}
	}
}

// restored is called after a snapshot is installed. It fails every pending command that the snapshot includes. Those commands were applied,
// but this node never saw their log entries, so it has no results to return.
func (p *proposals) restored(o sessions) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for number, prop := range p.waiting {
		if o.applied(p.origin, p.epoch, number) {
			delete(p.waiting, number)
			prop.done <- outcome{err: fmt.Errorf("%w: the change was applied, but its result is unknown", ErrUnavailable)}
		}
	}
}

// run sends queued commands until ctx is canceled. The send function returns nil once a batch is committed. Proposers are
// woken when this node applies the batch.
func (p *proposals) run(ctx context.Context, send func(context.Context, *pb.MetaBatch) error) {
	var sends sync.WaitGroup
	defer sends.Wait()
	slots := make(chan struct{}, maxSending)
	for wait.On(ctx, p.wake) {
		select {
		case slots <- struct{}{}: // wait for a send slot first, so that more commands can join the batch
		case <-ctx.Done():
			return
		}
		p.gather()
		props, batch := p.take()
		if batch == nil {
			<-slots
			continue
		}
		sends.Go(func() {
			defer func() { <-slots }()
			if err := send(ctx, batch); err != nil {
				wait.Sleep(ctx, retryPause)
				p.again(props)
			}
		})
	}
}

// take builds a batch from the unsent commands.
func (p *proposals) take() ([]*proposal, *pb.MetaBatch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var props []*proposal
	size := 0
	for len(p.unsent) > 0 && len(props) < maxBatchLength {
		next := p.unsent[0]
		if p.waiting[next.command.GetNumber()] == next {
			size += next.bytes
			if len(props) > 0 && size > maxBatchBytes {
				break
			}
			props = append(props, next)
		}
		p.unsent = p.unsent[1:]
	}
	if len(p.unsent) > 0 {
		p.signal()
	}
	if len(props) == 0 {
		return nil, nil
	}
	batch := &pb.MetaBatch{Origin: p.origin, Epoch: p.epoch, Floor: p.last}
	for number := range p.waiting {
		batch.Floor = min(batch.Floor, number)
	}
	batch.Commands = xslices.Map(props, func(prop *proposal) *pb.MetaCommand { return prop.command })
	return props, batch
}

func (p *proposals) again(props []*proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsent = append(props, p.unsent...)
	p.signal()
}

func (p *proposals) signal() { wait.Signal(p.wake) }

// actor returns the user who requested a command. It returns "" if there is no such user or the proposer has stopped waiting.
func (p *proposals) actor(number uint64) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if prop := p.waiting[number]; prop != nil {
		return prop.actor
	}
	return ""
}
