package core

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// Conn is the core's interface to a front end's connection.
type Conn interface {
	// Blocked signals that a publish is blocked by a resource alarm or a full storage quota. An empty reason means
	// unblocked. It is called on the client's goroutine, and must not block.
	Blocked(reason string)
	// Flush forwards the acknowledgements that the front end has buffered. It is called on the client's goroutine just
	// before that goroutine waits, and must not block.
	Flush()
	// Attend runs the pending work signaled by Client.Wake, on the client's goroutine. If permissionsChanged is
	// set, the front end rechecks its subscriptions.
	Attend(ctx context.Context, permissionsChanged bool)

	// Interrupt wakes the client's goroutine from a blocked read. It may be called on any goroutine, and must not block.
	Interrupt()
	// Disconnect sends the reason to the client and cancels the context of the client's goroutine. It may be called
	// repeatedly, from any goroutine, after Client.Start. It must not block.
	Disconnect(reason *Error)
	// Status returns the connection's current state. It may be called on any goroutine after Client.Start.
	Status() Status
}

// Status is the state of a front end's connection.
type Status struct {
	Closing bool
	Pending int  // bytes of responses that the client has not read
	Stalled bool // reading is paused because Pending is too high
}

// Client is one connection of any protocol.
type Client struct {
	// Info describes the connection. The front end completes it before Open, and must not change it after Start.
	Info Info

	b    *Broker
	cfg  *Config
	conn Conn

	request    *Request // nil for a connection
	turnedAway bool     // Login or Open has failed
	closed     *Error   // set if Login found the cluster closed

	// Used only by the client's goroutine.
	identity      *auth.Identity
	expiry        *time.Timer // nil if the identity does not expire
	release       func()      // removes the connection from its user's and virtual host's connection counts
	counted       bool        // included in Broker.open
	mover         bool        // the client is a shovel, a federation link or a migration
	ownsQueues    bool        // the client has declared an exclusive queue
	receivedAt    time.Time   // time of the last socket read; the client sent the current request no later than this
	leaseTimedOut time.Time   // when a publish last timed out waiting for the metadata lease
	tallied       []*Session  // sessions with statistics that Flush has yet to report
	settling      []*Consumer // consumers with buffered settlements
	buffer        bufferUse
	readAhead     budget.Share
	quotas        clientQuotas
	footprint     *budget.Account // the memory of the idle connection, its sessions and its consumers

	annotationBytes int // annotation bytes sent since limitAnnotations last waited; used only by the client's goroutine

	cleanupAdmitted bool // set by PaceCleanup, so that Close does not wait for admission again

	// Used by any goroutine.
	deliveries         *inflight.Connection // nil before Start
	ackClock           *inflight.AckClock
	traffic            stats.Connection
	history            stats.History                  // uses stats.ConnectionSchema
	vhostStats         *stats.VHost                   // nil before Start
	protocolStats      *stats.Protocol                // nil before Start
	refused            atomic.Pointer[refusal.Client] // see refusedClient
	channels           atomic.Int32                   // open channels
	started            atomic.Bool
	reading            atomic.Bool // the client's goroutine is in a socket read
	dirty              atomic.Bool // the client has been active since its statistics were last sampled
	flow               flow
	jobs               clientJobs
	permissionsChanged atomic.Bool
	settingsChanged    atomic.Bool
	woken              atomic.Bool
	wake               chan struct{} // signaled by Wake, to interrupt a publish that is waiting for a resource alarm to clear

	mu          sync.Mutex // never held while a front end is called
	sessions    []*Session
	subscribers map[*Subscriber]struct{}

	streamSubscriptions []*StreamSubscription // guarded by mu
	used                usedQueues            // guarded by hostedQueues.mu
}

// NewClient returns a client that is not logged in yet. info must include the protocol and addresses. The ID is
// generated, and the name and connection time are optional. The caller must call Close.
func (b *Broker) NewClient(conn Conn, info Info) *Client {
	var id [16]byte
	rand.Read(id[:])
	info.ID = hex.EncodeToString(id[:])
	if info.Name == "" {
		info.Name = fmt.Sprintf("%v -> %v", info.Peer, info.Local)
	}
	now := time.Now()
	if info.ConnectedAt.IsZero() {
		info.ConnectedAt = now
	}
	c := &Client{Info: info, b: b, cfg: &b.cfg, conn: conn, receivedAt: now, wake: make(chan struct{}, 1)}
	c.flow.queue.First = c.flushSettlements // send acks before blocking: they may free the space that the publish needs
	c.flow.memory.First = c.flow.queue.First
	c.ackClock = inflight.NewAckClock()
	c.flow.queue.Memory, c.flow.queue.Clock = &c.flow.memory, c.ackClock
	c.readAhead = b.cfg.Memory.Share(budget.ReadAhead, c.startedVHost)
	return c
}

// Logger returns a logger for lines about the connection. Any goroutine may call it after Start.
func (c *Client) Logger() *slog.Logger {
	if name := c.Info.ClientName(); name != "" {
		return c.cfg.Logger.With("connection", c.Info.Name, "client", name)
	}
	return c.cfg.Logger.With("connection", c.Info.Name)
}

// Login checks the client's credentials. If they are rejected, the error matches auth.ErrRefused, and the front end
// waits for Config.LoginPenalty before closing the connection.
func (c *Client) Login(ctx context.Context, a auth.Attempt) error {
	if c.skipLogin() {
		return nil
	}
	id, err := c.cfg.Authenticator.Login(ctx, a)
	if c.turnedAway = err != nil; err == nil {
		c.SetIdentity(id)
	} else {
		c.countFailedLogin(err)
	}
	if c.reportsEvents() {
		c.cfg.Events.Login(&c.Info, a, err)
	}
	return err
}

// SetIdentity is an alternative to Login for an already authenticated client.
func (c *Client) SetIdentity(id *auth.Identity) { c.identity, c.Info.User = id, id.Name }

// Identity returns the identity of a client that is logged in.
func (c *Client) Identity() *auth.Identity { return c.identity }

// Open admits the client to a virtual host after checking the user's access and the connection limits. Call it at most once.
func (c *Client) Open(ctx context.Context, vhost string) error {
	if closed := cmp.Or(c.closed, c.closedError()); closed != nil {
		c.turnedAway = true
		return closed
	}
	err := c.open(ctx, vhost)
	if err != nil {
		c.turnedAway = true
		c.countFailedOpen(err)
	}
	return err
}

func (c *Client) open(ctx context.Context, vhost string) error {
	c.Info.VHost = vhost
	c.counted = !c.Info.Internal
	if c.counted && c.b.open.Add(1) > int64(c.cfg.MaxConnections) {
		return errcode.ConnectionLimit.Wrap(errorf(NotAllowed, "connection refused: node connection limit (%d) is reached", c.cfg.MaxConnections))
	}
	if c.cfg.Admission != nil {
		ctx, cancel := c.CallContext(ctx)
		defer cancel()
		release, err := c.cfg.Admission.Admit(ctx, c.Info)
		if err != nil {
			return err
		}
		c.release = release
	}
	err := c.identity.VHostAccess(vhost)
	if err == nil {
		c.footprint, err = openFootprint(c.cfg.Memory, &c.Info)
	}
	return err
}

// Start makes an open client visible to operators. All later calls must use the returned context, or one derived from it.
func (c *Client) Start(ctx context.Context) context.Context {
	c.vhostStats = c.cfg.Stats.VHosts.Of(c.Info.VHost)
	c.protocolStats = c.cfg.Stats.ForProtocol(c.Info.ProtocolLabel)
	c.quotas.Publisher = c.cfg.Quotas.Publisher(c.Info.VHost, c.Info.User)
	c.mover = c.Info.isMover()
	c.deliveries = inflight.NewConnection(c.cfg.Memory, c.Info.VHost)
	c.deliveries.OnStall(c.ackClock, c.WriteTimeout(), func() { c.Disconnect(errDeliveriesStalled) })
	c.started.Store(true)
	if !c.Info.Internal {
		c.cfg.Stats.AddChurn(stats.ConnectionCreated, 1)
		c.protocolStats.Connections.Add(1)
		c.b.mu.Lock()
		c.b.clients[c.Info.Name], c.b.byID[c.Info.ID] = c, c
		c.b.mu.Unlock()
		if closed := c.closedError(); closed != nil { // the cluster has closed or the node has paused since Open
			c.Disconnect(closed)
		}
	}
	if c.reportsEvents() {
		c.cfg.Events.ConnectionOpened(new(*c.infoWithProperties()))
	}
	c.watchExpiry()
	return c.flow.queue.Context(ctx)
}

// AckTime returns the time on the clock that measures acknowledgement timeouts. That clock starts with the connection, and is paused while
// the client's goroutine waits for memory or admission. Any goroutine may call AckTime.
func (c *Client) AckTime() time.Duration { return c.ackClock.Now() }

// linkTimeoutFactor extends the write timeout for this node's own shovels and federation links. They stop reading while they wait for
// memory, and closing their source would duplicate the messages in flight. The timeout still frees the memory of a blocked link.
const linkTimeoutFactor = 10

// WriteTimeout returns how long the client may accept no data before it is disconnected.
func (c *Client) WriteTimeout() time.Duration {
	if c.Info.Peer != nil && c.Info.Peer.Network() == "in-process" { // see package inprocess
		return linkTimeoutFactor * c.cfg.WriteTimeout
	}
	return c.cfg.WriteTimeout
}

// CallContext limits one call to the cluster to Config.CallTimeout. Any goroutine may call it.
func (c *Client) CallContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.cfg.CallTimeout)
}

// Disconnect logs the reason and makes the front end close the connection. Any goroutine may call it after Start.
func (c *Client) Disconnect(reason *Error) {
	c.Logger().Warn("connection closed by the broker", "user", c.Info.User, "error", reason)
	c.conn.Disconnect(reason)
}

// Wake makes the client's goroutine call Attend, even while it is blocked by a resource alarm. Any goroutine may call Wake.
func (c *Client) Wake() {
	c.woken.Store(true)
	wait.Signal(c.wake)
	c.conn.Interrupt()
}

// Woken reports whether Wake was called since the last TakeWake.
func (c *Client) Woken() bool { return c.woken.Load() }

// TakeWake reports whether Wake was called since the last TakeWake, and clears that flag. If so, the caller must call Attend.
func (c *Client) TakeWake() bool { return c.woken.Swap(false) }

// Attend runs the pending work signaled by Wake.
func (c *Client) Attend(ctx context.Context) {
	c.flushSettlements()
	c.unreserveEndedCommits()
	if c.settingsChanged.Swap(false) {
		c.refreshSettings()
	}
	changed := c.permissionsChanged.Swap(false)
	if changed {
		c.CheckConsumers(ctx)
	}
	c.conn.Attend(ctx, changed)
}

// CheckConsumers cancels each Consumer that has lost a read permission (see Subscriber.CheckAccess). Attend calls it after a permission
// change, and a front end calls it after Renew.
func (c *Client) CheckConsumers(ctx context.Context) {
	for _, s := range c.listSessions() {
		s.checkConsumers(ctx)
	}
}

// Flush forwards buffered acknowledgements and statistics. The front end calls it before each socket read.
func (c *Client) Flush() {
	c.flushSettlements()
	c.flushCounts()
}

func (c *Client) flushSettlements() {
	c.conn.Flush()
	for _, k := range c.settling {
		k.flush()
	}
	clear(c.settling)
	c.settling = c.settling[:0]
}

// requestTime returns an upper bound on the time at which the client sent the current request.
func (c *Client) requestTime() time.Time {
	if c.Info.Internal {
		return time.Now()
	}
	return c.receivedAt
}

func (c *Client) listSessions() []*Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.sessions)
}

// DeleteExclusiveQueues deletes the client's exclusive queues without waiting for Close. Call it before confirming the close to the client,
// so that the client can redeclare them at once. If the deletion fails, the broker retries in the background.
func (c *Client) DeleteExclusiveQueues() {
	if !c.ownsQueues {
		return
	}
	c.ownsQueues = false
	if c.b.Paused() && c.b.deleteLater(c.Info.ID) {
		return
	}
	if err := c.deleteOwned(); err != nil && !c.b.deleteLater(c.Info.ID) {
		c.Logger().Error("cannot delete the exclusive queues of a closed connection", "owner", c.Info.ID, "error", err)
	}
}

// Close closes the remaining sessions, deletes the exclusive queues, and frees the client's share of all limits.
// It must be called once.
func (c *Client) Close() {
	for _, s := range c.listSessions() {
		s.Close()
	}
	c.b.consumers.removeAll(c)
	c.DeleteExclusiveQueues()
	c.stopExpiry()
	c.buffer.close()
	c.readAhead.Close()
	if c.started.Load() && !c.Info.Internal {
		c.cfg.Stats.AddChurn(stats.ConnectionClosed, 1)
		c.protocolStats.Connections.Add(-1)
		c.b.mu.Lock()
		if c.b.clients[c.Info.Name] == c {
			delete(c.b.clients, c.Info.Name)
		}
		delete(c.b.byID, c.Info.ID)
		c.b.mu.Unlock()
		if c.reportsEvents() {
			c.cfg.Events.ConnectionClosed(new(*c.infoWithProperties()))
		}
	}
	c.deliveries.Close()
	c.footprint.Close()
	if c.release != nil {
		c.release()
	}
	if c.counted {
		c.b.open.Add(-1)
	}
}
