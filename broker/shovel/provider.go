package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/linkscope"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
)

// disconnectTimeout limits the wait for the source connection to close. The consumer is already closed, so giving up early loses no acks.
const disconnectTimeout = 200 * time.Millisecond

// Provider runs shovels for the worker supervisor.
type Provider struct {
	Client      amqpclient.Config
	ClusterName func() string
	Predeclared bool          // the default of src-predeclared and dest-predeclared
	Level       func() uint64 // returns the cluster level; if nil, the highest level is assumed

	Clock func() time.Time // returns the cluster time; if nil, the system clock is used

	Reverts *revert.Record // is for Warren's own use, and may be nil
}

func (p *Provider) now() time.Time {
	if p.Clock == nil {
		return time.Now()
	}
	return p.Clock()
}

var _ linkscope.Lister[worker.Spec] = (*Provider)(nil)

// Specs lists all shovels, including malformed ones.
func (p *Provider) Specs(t *topology.Topology) (specs []worker.Spec) {
	for _, x := range t.Parameters() {
		if x.Component == topology.ShovelComponent {
			specs = append(specs, specOf(t, x))
		}
	}
	return specs
}

// SpecsIn is like Specs, for the shovels in a scope. It is for Warren's own use.
func (p *Provider) SpecsIn(t *topology.Topology, scope linkscope.Scope) (specs []worker.Spec) {
	for _, x := range scope.Parameters(t, topology.ShovelComponent) {
		specs = append(specs, specOf(t, x))
	}
	return specs
}

func specOf(t *topology.Topology, x topology.Parameter) worker.Spec {
	spec := worker.Spec{Key: worker.Key{Kind: worker.Shovel, VHost: x.VHost, Name: x.Name}, Parameter: x.Name, Info: map[string]any{}}
	d, err := Parse(x.Name, x.Value)
	if err != nil {
		spec.Err = errors.New("invalid definition: " + strings.ReplaceAll(err.Error(), "\n", "; "))
		return spec
	}
	spec.Definition, spec.ReconnectDelay = d, d.reconnectDelay
	spec.Sticky = d.sticky()
	link, _ := t.Link(x.VHost, x.Component, x.Name)
	d.revision = link.Revision
	if d.usesJSON(t.Level()) {
		spec.KeepCheckpointPrefix = checkpointPrefix
	}
	d.source.describe(spec.Info)
	d.destination.describe(spec.Info)
	return spec
}

// attempt is one execution of a shovel. An attempt lasts as long as its source connection.
type attempt struct {
	*Definition
	provider *Provider
	key      worker.Key
	handle   *worker.Handle

	clusterName     string
	progress        *progress
	warnedOfHeaders bool

	// Only the forwarding goroutine writes the fields below, so that goroutine may read them without the lock.
	mu                        sync.Mutex
	sourceURI, destinationURI string
	stats                     forward.Stats
}

// Run connects a shovel and forwards messages until ctx ends, the source fails or the shovel has finished.
func (p *Provider) Run(ctx context.Context, spec worker.Spec, h *worker.Handle) error {
	a := &attempt{Definition: spec.Definition.(*Definition), provider: p, key: spec.Key, handle: h, clusterName: p.ClusterName()}
	var err error
	if a.progress, err = loadProgress(ctx, a); err != nil {
		return err
	}
	if a.source.protocol == amqp10 {
		return a.forward(ctx, a.subscribe10)
	}
	conn, err := dial(ctx, a, &a.source, &a.sourceURI, amqpclient.Dial)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), disconnectTimeout)
		defer cancel()
		forward.Disconnect(ctx, conn)
	}()
	queue, err := a.sourceQueue(ctx, conn)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	a.progress.measure(conn, queue)
	return a.forward(ctx, a.subscribe091(conn, queue.Queue))
}

func (a *attempt) forward(ctx context.Context, from subscribe) error {
	to := forward.ToDialed(a.connectDestination, a.destination.queue != nil)
	if a.destination.protocol == amqp10 {
		to = forward.ToSender(a.connectSender, *a.destination.address)
	}
	cfg := forward.Config{
		AckMode: a.ackMode, Prefetch: a.prefetch, MessageRate: a.messageRate, ByteRate: a.byteRate, KeepUnroutable: a.keepUnroutable,
		ReconnectDelay: a.reconnectDelay, UrgentCauses: []error{worker.ErrFenced, worker.ErrShutdown},
		Rewrite: a.rewrite, Report: a.report, Memory: a.provider.Client.Memory, MemoryVHost: a.key.VHost,
	}
	a.handle.Observe(a.observe)
	return a.progress.run(ctx, from, to, cfg)
}

// dial tries the URIs of e in random order and records the successful URI.
func dial[C any](ctx context.Context, a *attempt, e *end, connected *string,
	connect func(context.Context, amqpclient.URI, amqpclient.Config) (*C, error)) (*C, error) {
	cfg := a.provider.Client
	cfg.Name, cfg.MemoryVHost, cfg.AppendTimes = "Shovel "+a.key.Name, a.key.VHost, e == &a.source
	var failures []string
	for _, i := range rand.Perm(len(e.uris)) {
		uri := e.uris[i]
		cfg.TrustUserID = uri.User() == ""
		conn, err := connect(ctx, uri, cfg)
		if err == nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			*connected = uri.String()
			return conn, nil
		}
		failures = append(failures, err.Error())
	}
	return nil, errors.New(strings.Join(failures, "; "))
}

func (a *attempt) ensureQueue(ctx context.Context, conn *amqpclient.Conn, e *end) (*wire.QueueDeclareOk, error) {
	predeclared := *cmp.Or(e.predeclared, &a.provider.Predeclared)
	return forward.EnsureQueue(ctx, conn, *e.queue, !predeclared, e.queueArguments)
}

// sourceQueue returns the queue to consume from. If the source is an exchange, the queue is exclusive to conn.
func (a *attempt) sourceQueue(ctx context.Context, conn *amqpclient.Conn) (*wire.QueueDeclareOk, error) {
	e := &a.source
	if e.queue != nil {
		return a.ensureQueue(ctx, conn, e)
	}
	queue, err := forward.Call[*wire.QueueDeclareOk](ctx, conn, &wire.QueueDeclare{Exclusive: true})
	if err == nil {
		_, err = forward.Call[*wire.QueueBindOk](ctx, conn, &wire.QueueBind{Queue: queue.Queue, Exchange: *e.exchange, RoutingKey: *e.key})
	}
	return queue, err
}

// connectDestination connects to the destination and checks the target queue or exchange. A missing target thus fails the attempt before
// the shovel has consumed any messages.
func (a *attempt) connectDestination(ctx context.Context) (*amqpclient.Conn, error) {
	e := &a.destination
	conn, err := dial(ctx, a, e, &a.destinationURI, amqpclient.Dial)
	if err != nil {
		return nil, err
	}
	if e.queue != nil {
		_, err = a.ensureQueue(ctx, conn, e)
	} else if e.exchange != nil && *e.exchange != "" {
		_, err = forward.Call[*wire.ExchangeDeclareOk](ctx, conn, &wire.ExchangeDeclare{Exchange: *e.exchange, Passive: true})
	}
	if err != nil {
		forward.Disconnect(ctx, conn)
		return nil, err
	}
	return conn, nil
}

func (a *attempt) report(s forward.Stats) {
	a.mu.Lock()
	before := a.stats
	a.stats = s
	a.mu.Unlock()
	a.handle.Running()
	if s.State == forward.Reconnecting && s.Reason != before.Reason {
		a.handle.Logger().Warn("shovel lost its destination; reconnecting", "error", s.Reason)
	} else if s.State != forward.Reconnecting && before.State == forward.Reconnecting {
		a.handle.Logger().Info("shovel reconnected to its destination")
	}
	if before.Dropped == 0 && s.Dropped > 0 {
		a.handle.Logger().Warn("shovel is dropping unroutable messages; bind a queue at the destination, or set on-unroutable to keep")
	}
}

func (a *attempt) observe() worker.Stats {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.stats
	stats := worker.Stats{Forwarded: uint64(s.Forwarded), Pending: uint64(s.Pending), Details: map[string]any{"src_uri": a.sourceURI, "dropped": s.Dropped}}
	if a.destinationURI != "" {
		stats.Details["dest_uri"] = a.destinationURI
	}
	if a.deleteAfter != never {
		remaining := max(0, a.progress.remaining-s.Acked)
		stats.Details["remaining"], stats.Details["remaining_unacked"] = remaining, max(0, remaining-int64(s.Pending))
	}
	switch s.State {
	case forward.Blocked:
		stats.Blocked, stats.Details["reason"] = "blocked", s.Reason
	case forward.Retrying:
		stats.Blocked, stats.Details["reason"] = "flow", s.Reason
	case forward.Reconnecting:
		stats.Failure = s.Reason
	}
	return stats
}

// acked returns the number of messages that this attempt has settled at the source.
func (a *attempt) acked() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stats.Acked
}
