package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// targetTimeout limits the wait for a target's response. After this time, the source queue proceeds with its other dead letters.
const targetTimeout = 2 * time.Second

// errStopped means that the node is shutting down. The next leader resends the message.
var errStopped = errors.New("dead-lettering has stopped")

// errUnroutable means that a message is unroutable but must not be dropped.
var errUnroutable = errors.New("the message is not routed to any queue")

// errNoSource means that a dead letter cannot be requeued.
var errNoSource = errors.New("the queue that dead-lettered the message no longer exists")

// errAvoided means that a target was skipped because it is known to be full or unresponsive.
var errAvoided = errors.New("the dead-letter target is full or not responding")

// errInDoubt means that a target was skipped because it may have been deleted. The retry routes the message again.
var errInDoubt = errors.New("the dead-letter target may have been deleted, and the node that hosts it does not respond")

// Routes is the routing table.
type Routes interface {
	Route(vhost, exchange, key string, also []string, m routing.Message) routing.Result
	RouteDelayed(vhost, exchange, key string, also []string, m routing.Message) routing.Result
}

// Publisher publishes to any queue in the cluster.
type Publisher interface {
	// Publish copies m to each target queue. Calls from one caller stay in order. Publish blocks while too many messages are unconfirmed,
	// or until ctx ends. If Publish returns nil, it calls done exactly once. A nil argument means that all queues have stored m, and an
	// error means that the publish has failed permanently.
	Publish(ctx context.Context, to []queue.ID, m *queue.Message, done func(error)) error
}

// Config holds a Router's dependencies.
type Config struct {
	Routes    Routes
	Publisher Publisher
	// Ready is closed once this node has caught up with the definitions after startup. If Ready is not nil, routing waits for it.
	Ready <-chan struct{}
	// Current returns nil once this node has every definition that was acknowledged before the call. It is called for
	// each message, so it must be cheap. If Current is nil, the definitions are always up to date.
	Current func(ctx context.Context) error
	// InDoubt returns the queues that may have been deleted although Routes still has them. It may be nil.
	InDoubt func() topology.Doubt
	// Name returns the name of a queue, or false if the queue no longer exists.
	Name func(queue.ID) (string, bool)
	// Level returns the cluster's level (broker/level). Nil: the highest.
	Level  func() uint64
	Logger *slog.Logger
	Stats  *stats.Node // counts the messages that loop; may be nil
}

// Router implements leader.Config.DeadLetter for all engines of a node.
type Router struct {
	cfg    Config
	logger *slog.Logger

	mu      sync.Mutex
	stopped bool
	lanes   map[source]*lane
	logged  map[string]struct{} // warnings that logOnce has already logged
	running sync.WaitGroup
}

// source is the key of a lane (a sequential task list): the source queue and the target queue. The target is 0 for routing tasks.
type source struct {
	vhost, name string
	to          queue.ID
}

// lane runs tasks sequentially, to keep a queue's dead letters in order. Each source queue has one routing lane, and one publishing lane
// per target. A blocked or leaderless target therefore does not delay other targets. An idle lane has no goroutine.
type lane struct{ waiting []func() }

// job is one dead letter in flight.
type job struct {
	ctx      context.Context
	settings queue.Settings
	dead     leader.Dead
	done     func(error)
	cycles   bool           // routing left out a target that would form a cycle
	doubt    topology.Doubt // read before routing
}

// drop finishes a dead letter that has no target left. It counts as dropped unless an earlier attempt stored it in some queue.
func (j *job) drop(outcome queue.Counter) {
	if len(j.dead.Safe) == 0 && j.dead.Dropped != nil {
		j.dead.Dropped(outcome)
	}
	j.done(nil)
}

// New returns a Router. Call Run to manage its shutdown.
func New(cfg Config) *Router {
	r := &Router{
		cfg: cfg, logger: cfg.Logger,
		lanes: make(map[source]*lane), logged: make(map[string]struct{}),
	}
	r.logger = cmp.Or(r.logger, slog.Default())
	return r
}

// Run blocks until ctx ends, then waits for the jobs in flight.
func (r *Router) Run(ctx context.Context) error {
	<-ctx.Done()
	r.mu.Lock()
	r.stopped = true
	r.mu.Unlock()
	r.running.Wait()
	return nil
}

// DeadLetter routes and publishes one dead letter according to s. It does not block.
func (r *Router) DeadLetter(ctx context.Context, s queue.Settings, d leader.Dead, done func(error)) {
	j := &job{ctx: ctx, settings: s, dead: d, done: done}
	if !r.enqueue(source{s.VHost, s.Name, 0}, func() { r.send(j) }) {
		done(errStopped)
	}
}

// enqueue adds a task to a lane. It returns false if the Router has stopped.
func (r *Router) enqueue(on source, do func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return false
	}
	l := r.lanes[on]
	if l == nil {
		l = new(lane)
		r.lanes[on] = l
		r.running.Go(func() { r.drain(on, l) })
	}
	l.waiting = append(l.waiting, do)
	return true
}

// drain runs all of a lane's tasks, then removes the empty lane.
func (r *Router) drain(on source, l *lane) {
	for {
		r.mu.Lock()
		if len(l.waiting) == 0 {
			delete(r.lanes, on)
			r.mu.Unlock()
			return
		}
		list := l.waiting
		l.waiting = nil
		r.mu.Unlock()
		for _, do := range list {
			do()
		}
	}
}

// hasDestination reports whether the queue still has a destination for dead letters. The policy that set its dead-letter
// exchange may have been removed.
func hasDestination(s *queue.Settings) bool { return s.DeadLetters || s.Delays != "" }

// send publishes a dead letter to the targets that do not have it yet.
func (r *Router) send(j *job) {
	if j.dead.To == nil && !hasDestination(&j.settings) { // drop it here: with no dead-letter exchange set, routing would take the empty name for the default exchange
		j.drop(queue.DeadLetterNoTarget)
		return
	}
	if err := r.ready(j.ctx); err != nil {
		j.done(err)
		return
	}
	if r.cfg.InDoubt != nil {
		j.doubt = r.cfg.InDoubt()
	}
	m, now, later, delay, err := r.route(j)
	if err == nil && j.dead.To == nil && len(now)+len(later) > 0 {
		if err := r.readable(m); err != nil {
			r.logOnce("dead-lettering of a message is postponed until all nodes are upgraded", "vhost", j.settings.VHost, "queue", j.settings.Name, "error", err.Error())
			j.done(err) // the source queue retries
			return
		}
	}
	if j.dead.To != nil && (err != nil || len(now)+len(later) == 0) { // an operator's move could not be routed; fail the move instead of dropping the message
		if err == nil && j.dead.To.Back {
			err = errNoSource
		}
		j.done(fmt.Errorf("%w: %w", leader.ErrNotMoved, cmp.Or(err, errUnroutable)))
		return
	}
	if errors.Is(err, errRenamed) {
		j.done(err)
		return
	}
	if err != nil {
		r.logger.Error("cannot add death headers; dead-lettered message dropped", "vhost", j.settings.VHost, "queue", j.settings.Name, "error", err)
		j.drop(queue.DeadLetterCorrupt)
		return
	}
	if len(now)+len(later) == 0 && j.settings.DeadLettersWait && len(j.dead.Safe) == 0 {
		j.done(errUnroutable) // with at-least-once, the source queue keeps the message and retries, in case a binding is added
		return
	}
	now, later = j.missing(now), j.missing(later)
	m.Moves, m.Passed, m.Hops = j.dead.Moves, true, min(m.Hops+1, queue.MaxHops)
	if len(now)+len(later) == 0 {
		reason := queue.DeadLetterNoTarget
		if j.cycles {
			reason = queue.DeadLetterCycle
		}
		j.drop(reason)
		return
	}
	// Publish to each target separately, because a combined publish does not report which queue rejected the message.
	wait := &outcome{job: j, left: slices.Concat(now, later)}
	for _, id := range now {
		r.publish(wait, id, m)
	}
	delayed := *m
	delayed.TTL = delay
	for _, id := range later {
		r.publish(wait, id, &delayed)
	}
	if j.dead.To == nil {
		wait.startTimeout()
	}
}

// ready waits until the routing table is current. A stale table could find some targets but miss others.
func (r *Router) ready(ctx context.Context) error {
	if r.cfg.Ready != nil {
		wait.On(ctx, r.cfg.Ready)
	}
	if ctx.Err() != nil || r.cfg.Current == nil {
		return ctx.Err()
	}
	return r.cfg.Current(ctx)
}

// missing returns the targets that have not stored the message yet.
func (j *job) missing(to []queue.ID) []queue.ID {
	return slices.DeleteFunc(slices.Clone(to), func(id queue.ID) bool { return slices.Contains(j.dead.Safe, id) })
}

func (r *Router) publish(wait *outcome, id queue.ID, m *queue.Message) {
	if wait.job.doubt[id] {
		wait.record(id, errInDoubt)
		return
	}
	if avoid := wait.job.dead.Avoid; avoid != nil && avoid(id) {
		wait.record(id, errAvoided)
		return
	}
	from := &wait.job.settings
	running := r.enqueue(source{from.VHost, from.Name, id}, func() {
		err := r.cfg.Publisher.Publish(wait.job.ctx, []queue.ID{id}, m, func(err error) { wait.record(id, err) })
		if err != nil {
			wait.record(id, err)
		}
	})
	if !running {
		wait.record(id, errStopped)
	}
}

// outcome collects the results of publishing one dead letter to its targets.
type outcome struct {
	job *job

	mu     sync.Mutex
	left   []queue.ID // targets that have not responded
	silent bool       // the source queue was notified of unresponsive targets
	timer  *time.Timer
	safe   []queue.ID
	full   queue.ID // a target that rejected the message
	err    error    // that target's error
}

// startTimeout starts a timer for targetTimeout. When the timer fires, it reports the unresponsive targets to the source queue.
func (o *outcome) startTimeout() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.left) > 0 {
		o.timer = time.AfterFunc(targetTimeout, o.onTimeout)
	}
}

func (o *outcome) onTimeout() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.left) > 0 {
		o.silent = true
		o.job.dead.Message = queue.Message{} // free the message, because the wait may be long
		o.job.done(&leader.Silent{Targets: slices.Clone(o.left), Safe: slices.Concat(o.job.dead.Safe, o.safe)})
	}
}

func (o *outcome) record(id queue.ID, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.safe = append(o.safe, id)
	} else {
		o.full, o.err = id, err
	}
	at := slices.Index(o.left, id)
	o.left = slices.Delete(o.left, at, at+1)
	switch {
	case len(o.left) > 0 && o.silent:
		o.job.done(&leader.Silent{Targets: slices.Clone(o.left), Safe: slices.Concat(o.job.dead.Safe, o.safe)})
		return
	case len(o.left) > 0:
		return
	case o.timer != nil:
		o.timer.Stop()
	}
	switch d := &o.job.dead; {
	case o.err == nil:
		o.job.done(nil)
	case o.job.ctx.Err() != nil:
		o.job.done(o.err)
	default: // leave the retry to the source queue, so that other dead letters are not held up here
		o.job.done(&leader.Full{Target: o.full, Safe: append(slices.Clip(d.Safe), o.safe...), Err: o.err})
	}
}
