// Package migrate moves the definitions and messages of a running RabbitMQ cluster (the source) to Warren.
//
// The package is a client of both brokers. Prepare inspects the brokers and reports differences in behavior. Run imports the definitions,
// moves each queue's messages over AMQP, and compares the message counts. A message is acknowledged at the source only after Warren has
// confirmed it. An interruption can therefore duplicate messages but cannot lose them. If the source serves the stream protocol, its streams
// are copied over that protocol instead, with their offsets and without duplicates.
package migrate

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/cmd/control"
)

const (
	// rounds is the maximum number of times that each source queue is drained. Later rounds pick up newly arrived messages. The limit
	// ensures that the migration ends even if a publisher never stops.
	rounds = 3
	// cleanupTimeout is the time limit for removing temporary objects. The cleanup runs even after an interruption.
	cleanupTimeout = 15 * time.Second
)

// Endpoint says how to reach one of the two brokers.
type Endpoint struct {
	API            *control.Client
	User, Password string      // HTTP API credentials; empty for the control socket
	AMQP           string      // AMQP URI; if empty, it is derived from the broker's listeners
	TLS            *tls.Config // for AMQP
}

// Config describes a migration.
type Config struct {
	Source, Target Endpoint
	StateFile      string

	VHost           string         // the only virtual host to migrate; "" for all
	Queues          *regexp.Regexp // selects the queues whose messages are moved; nil selects all queues
	SkipDefinitions bool
	SkipMessages    bool
	Parallel        int // number of queues moved concurrently; at least 1
	// IgnoreDeliveryLimit moves a queue even if its messages are close to the source's delivery limit. If that run is interrupted, the
	// source may drop the in-flight messages instead of requeuing them.
	IgnoreDeliveryLimit bool
	// NoAMQP10 reads each message only once, over AMQP 0-9-1. That is faster, but AMQP 1.0 messages can lose fields in the conversion.
	NoAMQP10 bool
	// AcceptMissing lets a migration succeed despite undelivered stream offsets or messages missing in Warren. Both are still reported.
	AcceptMissing bool
	// SourceStream is the source's address for the stream protocol, or NoStreamProtocol. If empty, it is derived from the source's listeners.
	SourceStream string
}

// Migration is a prepared migration.
type Migration struct {
	Plan Plan

	cfg            Config
	source, target *broker
	header         header
	file           []byte // the definitions to import
	jobs           []*job
	maxMessageSize uint64        // Warren's limit
	streams        *streamAccess // nil if no stream is selected

	state        *state
	moved, total atomic.Int64
	blocked      sync.Map // maps each blocked *job to Warren's reason for blocking it
}

// Prepare inspects both brokers and the state file, and fills in the Plan. It changes nothing.
func Prepare(ctx context.Context, cfg Config) (*Migration, error) {
	m := &Migration{cfg: cfg}
	var err error
	if m.source, err = inspect(ctx, cfg.Source, "the source", "--from-amqp"); err != nil {
		return nil, err
	}
	if m.target, err = inspect(ctx, cfg.Target, "Warren", "--to-amqp"); err != nil {
		return nil, err
	}
	switch {
	case !m.target.isWarren():
		return nil, fmt.Errorf("the target at %s is not Warren; --from names the old broker, and --url names Warren", cfg.Target.API.Place())
	case m.source.id == m.target.id:
		return nil, fmt.Errorf("--from %s is the target cluster itself; it must name the broker that you are migrating from", cfg.Source.API.Place())
	case cfg.VHost != "" && m.source.definitions.find("vhosts", "", cfg.VHost) == nil:
		return nil, fmt.Errorf("the source has no virtual host %q", cfg.VHost)
	}
	if m.header, err = readHeader(cfg.StateFile, m.source.id, m.target.id); err != nil {
		return nil, err
	}
	if err := m.plan(ctx); err != nil {
		return nil, err
	}
	return m, nil
}

// Progress describes the current run.
type Progress struct {
	Moved, Total  int64  // Total is 0 until the queues are counted
	Blocked       bool   // whether Warren is blocking publishes because of a resource alarm or an exhausted quota
	BlockedReason string // as Warren reports it
}

// Progress is safe to call during Run.
func (m *Migration) Progress() Progress {
	moved := m.moved.Load()
	p := Progress{Moved: moved, Total: max(m.total.Load(), moved)}
	for _, reason := range m.blocked.Range {
		p.Blocked, p.BlockedReason = true, reason.(string)
	}
	return p
}

// Run performs the migration. Canceling ctx stops the migration without causing duplicates. To resume after an error, start a new migration
// with the same state file.
func (m *Migration) Run(ctx context.Context) (result *Result, err error) {
	if m.state, err = openState(m.cfg.StateFile, m.header); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.state.close()) }()
	defer func() { err = errors.Join(err, m.deleteUser(ctx)) }()
	result = &Result{Queues: []QueueResult{}, NotImported: []definitions.ImportNote{}}
	if !m.cfg.SkipDefinitions {
		if err := m.importDefinitions(ctx, result); err != nil {
			return nil, err
		}
	}
	if m.cfg.SkipMessages {
		return result, nil
	}
	for _, j := range m.jobs {
		if j.record, err = m.state.load(j.queueName); err != nil {
			return nil, err
		}
		if !m.isSampled(j) && j.Pass == nil { // skip a count that may include already moved messages: a periodic sample, or a count after an interrupted pass
			j.expected = expectation{messages: j.Moved + j.listed.totals.all(), shared: j.listed.totals.Unacked.n > 0}
		}
	}
	if err := m.beginFirstCopies(ctx); err != nil {
		return nil, err
	}
	if err := m.createUser(ctx); err != nil {
		return nil, err
	}
	if err := m.moveAll(ctx); err != nil {
		return nil, err
	}
	if err := m.compare(ctx, result); err != nil {
		return nil, err
	}
	return result, nil
}

// moveAll repeatedly counts the messages in all queues and drains the non-empty queues. The last step is always a count.
func (m *Migration) moveAll(ctx context.Context) error {
	reachable := slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return j.problem != "" })
	if len(reachable) > 0 {
		if err := m.each(ctx, reachable[:1], (*mover).checkDistinct); err != nil {
			return err
		}
	}
	for round := 0; ; round++ {
		if err := m.each(ctx, reachable, (*mover).survey); err != nil {
			return err
		}
		waiting := slices.DeleteFunc(slices.Clone(reachable), func(j *job) bool { return j.problem != "" || j.source.messages == 0 })
		if len(waiting) == 0 || round == rounds {
			return nil
		}
		total := m.moved.Load()
		for _, j := range waiting {
			total += j.source.messages
		}
		m.total.Store(total)
		if err := m.each(ctx, waiting, (*mover).move); err != nil {
			return err
		}
	}
}

// fatal marks an error that stops the whole migration. Other errors stop only the affected queue.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

// each calls step for every job. It uses Config.Parallel workers, each with its own connections to the two brokers.
func (m *Migration) each(ctx context.Context, jobs []*job, step func(*mover, context.Context, *job) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var movers sync.WaitGroup
	for range min(m.cfg.Parallel, len(jobs)) {
		movers.Go(func() {
			v := &mover{Migration: m}
			defer v.disconnect()
			for i := int(next.Add(1)) - 1; i < len(jobs) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				err := v.connect(ctx, jobs[i].vhost)
				if err == nil {
					err = step(v, ctx, jobs[i])
				}
				if err == nil {
					continue
				}
				if _, isFatal := errors.AsType[fatal](err); isFatal {
					stop(err)
				} else if lost := v.lost(); lost != nil {
					stop(lost)
				} else if jobs[i].problem == "" {
					jobs[i].problem, jobs[i].cause = err.Error(), err
				}
				v.disconnect()
			}
		})
	}
	movers.Wait()
	return context.Cause(ctx)
}
