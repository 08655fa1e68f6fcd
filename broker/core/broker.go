package core

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// Broker holds the state shared by the clients of one node. Any goroutine may call its methods.
type Broker struct {
	cfg Config

	open       atomic.Int64   // number of open connections
	heldGets   atomic.Int64   // number of unacknowledged messages in all HeldGets
	buffers    *budget.Budget // Config.Memory, or a budget that enforces only Config.AssemblyTotal
	windows    windows
	dirty      dirtySet
	flows      flowMonitor
	channels   channelCounts
	consumers  consumerIndex
	publishers publisherIndex
	jobs       jobSettlements
	revoked    *changeSet  // users whose permissions have changed
	orphans    chan string // IDs of closed connections whose exclusive queues could not be deleted yet

	refusedPublishes, quotaBlocks, slowCloses, ignoredDueTimes, missedMessages auth.Refusals

	changedSettings  *changeSet // virtual hosts whose queue settings have changed
	argumentWarnings argumentWarnings
	namedPublishers  namedPublishers
	hosted           hostedQueues
	paused           atomic.Pointer[Error] // the refusal of new clients; nil unless Pause is in effect

	mu      sync.Mutex
	clients map[string]*Client // by name
	byID    map[string]*Client
}

const (
	maxOrphans  = 10_000
	orphanRetry = time.Second
)

// New returns a Broker. Its clients may be served once Run has been started.
func New(cfg Config) (*Broker, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	cfg.Logger = cfg.Logger.With("category", "connection")
	buffers := cmp.Or(cfg.Memory, budget.New(math.MaxInt64))
	buffers.LimitBuffers(int64(cfg.AssemblyTotal))
	return &Broker{
		buffers:  buffers,
		cfg:      cfg,
		windows:  newWindows(&cfg),
		flows:    flowMonitor{wake: make(chan struct{}, 1)},
		channels: channelCounts{byUser: make(map[string]int)},
		revoked:  newChangeSet(),
		orphans:  make(chan string, maxOrphans),
		clients:  make(map[string]*Client),
		byID:     make(map[string]*Client),

		changedSettings: newChangeSet(),
		hosted:          hostedQueues{home: cfg.Home, live: make(map[queue.ID]*topology.Queue)},
	}, nil
}

// Config returns the configuration with its defaults filled in. It must not be changed.
func (b *Broker) Config() *Config { return &b.cfg }

// Run does the broker's background work until ctx ends. It should keep running until the protocol front ends have stopped.
func (b *Broker) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { b.deleteOrphans(ctx) })
	running.Go(func() { b.revoked.run(ctx, b, watchPermissions) })
	running.Go(func() { b.changedSettings.run(ctx, b, watchSettings) })
	b.flows.run(ctx)
	running.Wait()
	return nil
}

// Open returns the number of open connections.
func (b *Broker) Open() int { return int(b.open.Load()) }

// MaxOpen returns the limit on open connections.
func (b *Broker) MaxOpen() int { return b.cfg.MaxConnections }

// Close closes the named connection at an operator's request. It reports whether the connection was found.
func (b *Broker) Close(name, reason string) bool {
	b.mu.Lock()
	c := b.clients[name]
	b.mu.Unlock()
	if c != nil {
		c.Disconnect(&Error{Kind: Forced, Text: reason})
	}
	return c != nil
}

// named returns the open connection with the given name. If name is "", it returns all connections, unsorted.
func (b *Broker) named(name string) []*Client {
	b.mu.Lock()
	defer b.mu.Unlock()
	if name == "" {
		return slices.AppendSeq(make([]*Client, 0, len(b.clients)), maps.Values(b.clients))
	}
	if c := b.clients[name]; c != nil {
		return []*Client{c}
	}
	return nil
}

func (b *Broker) deleteOwned(ctx context.Context, owner string) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.CallTimeout)
	defer cancel()
	_, err := b.cfg.Definitions.Apply(ctx, topology.DeleteOwned{Owner: owner})
	return err
}

// deleteLater leaves the exclusive queues of a closed connection to deleteOrphans. It returns false if too many are waiting.
func (b *Broker) deleteLater(owner string) bool {
	select {
	case b.orphans <- owner:
		return true
	default:
		return false
	}
}

// deleteOrphans retries the failed deletions of exclusive queues for closed connections. If ctx ends first, the remaining queues are
// deleted later, with the node's other transient queues.
func (b *Broker) deleteOrphans(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case owner := <-b.orphans:
			for ctx.Err() == nil && b.deleteOwned(ctx, owner) != nil {
				wait.Sleep(ctx, orphanRetry)
			}
		}
	}
}
