package xmpp

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	maxResources  = 16              // per subscriber
	probeBatch    = 64              // number of subscribers to probe per ping round trip; avoids flooding the server
	retryInterval = 5 * time.Second // after a failed consume or a bounced delivery
)

// subscriber is a subscribed user who is online or has just gone offline.
type subscriber struct {
	jid       stanza.JID // the bare JID, without a resource
	resources map[string]*resource
	feed      *feed
	retryAt   time.Time // zero unless deliveries are paused
	failing   bool      // a failure to consume has been logged
}

// resource is an XMPP resource: one of a subscriber's connected clients.
type resource struct {
	priority int
	// exchanges is the set of exchanges to which this resource has reported itself available. A single flag would not do: a user who
	// unsubscribes from one exchange sends "unavailable" to that exchange, but is still online for the others.
	exchanges map[string]bool
}

func (c *conn) handlePresence(ctx context.Context, env *envelope, e *stanza.Element) error {
	user := env.from.Bare()
	exchange, key, err := parseAddress(env.to)
	err = cmp.Or(c.checkSender(user), err)
	switch {
	case env.kind == "subscribe":
		if err == nil {
			err = c.handleSubscribe(ctx, user, exchange, key)
		}
		if err != nil && toStanzaError(err).Type != "wait" {
			c.send(stanza.New("", "presence", "type", "unsubscribed", "from", env.to.Bare().String(), "to", user.String()).
				Add(stanza.NewText("", "status", toStanzaError(err).Text)))
			return nil
		}
	case err != nil:
		if env.kind != "subscribed" {
			return nil // ignore it without an error, because clients automatically send their presence to all their contacts
		}
	case env.kind == "subscribed":
		err = c.handleSubscribed(ctx, user, exchange, key)
	case env.kind == "unsubscribe" || env.kind == "unsubscribed":
		_, err = c.unbind(ctx, user, exchange, func(bound string) bool { return key == "" || key == bound })
	case env.kind == "probe":
		if len(c.bindings(user, exchange)) > 0 {
			c.sendPresence("", exchange, env.from)
		}
	case env.kind == "":
		priority, _ := strconv.Atoi(strings.TrimSpace(e.ChildText(stanza.NSComponent, "priority"))) // 0 is the default
		err = c.setAvailable(ctx, env.from, exchange, priority)
	case env.kind == "unavailable" || env.kind == "error":
		c.setUnavailable(ctx, env.from, exchange)
	}
	return err
}

// handleSubscribe answers a user's presence subscription request with one of its own. The queue is bound once the user approves.
func (c *conn) handleSubscribe(ctx context.Context, user stanza.JID, exchange, key string) error {
	if err := c.checkSubscription(ctx, user, exchange, key); err != nil {
		return err
	}
	c.send(stanza.New("", "presence", "type", "subscribe", "from", c.address(exchange, key).String(), "to", user.String()))
	return nil
}

func (c *conn) handleSubscribed(ctx context.Context, user stanza.JID, exchange, key string) error {
	if err := c.client.RequireLease(ctx); err != nil {
		return err
	}
	if key != "" || len(c.bindings(user, exchange)) == 0 { // bind, unless a bind command has already created the binding and the user is now only approving it
		if err := c.bind(ctx, user, exchange, key, topology.Arguments{approvedArgument: true}); err != nil {
			return err
		}
	}
	c.sendPresence("subscribed", exchange, user)
	c.sendPresence("", exchange, user)
	c.sendPresence("probe", exchange, user)
	return nil
}

func (c *conn) sendPresence(kind, exchange string, to stanza.JID) {
	c.send(stanza.New("", "presence", "type", kind, "from", c.address(exchange, "").String(), "to", to.String()))
}

func (c *conn) setAvailable(ctx context.Context, from stanza.JID, exchange string, priority int) error {
	user := from.Bare()
	if len(c.bindings(user, exchange)) == 0 {
		return nil
	}
	s := c.online[user]
	if s == nil {
		if len(c.online) >= c.cfg.MaxOnline {
			return errorf("wait", "resource-constraint",
				"%d subscribers are online, which is the limit (xmpp.max_online_subscribers); your messages stay queued", len(c.online))
		}
		s = &subscriber{jid: user, resources: make(map[string]*resource)}
		c.online[user] = s
	}
	r := s.resources[from.Resource]
	if r == nil {
		if len(s.resources) >= maxResources {
			return errorf("wait", "resource-constraint", "%d of your clients are online, which is the limit", maxResources)
		}
		r = &resource{exchanges: make(map[string]bool)}
		s.resources[from.Resource] = r
	}
	r.priority, r.exchanges[exchange] = priority, true
	c.updateFeed(ctx, s)
	return nil
}

// setUnavailable marks a resource as unavailable for an exchange. A bare JID selects all of the user's resources.
func (c *conn) setUnavailable(ctx context.Context, from stanza.JID, exchange string) {
	s := c.online[from.Bare()]
	if s == nil {
		return
	}
	maps.DeleteFunc(s.resources, func(name string, r *resource) bool {
		if from.Resource == "" || from.Resource == name {
			delete(r.exchanges, exchange)
		}
		return len(r.exchanges) == 0
	})
	c.updateFeed(ctx, s)
}

// handleBounce handles a delivery that the server could not route. The message stays in the queue, and deliveries to the subscriber pause.
func (c *conn) handleBounce(env *envelope) {
	s := c.online[env.from.Bare()]
	number, ours := strings.CutPrefix(env.id, c.ids)
	tag, err := strconv.ParseUint(number, 10, 64)
	if s == nil || s.feed == nil || !ours || err != nil {
		return
	}
	if s.feed.consumer.IsUnacked(tag) {
		s.feed.bounced[tag] = true
	}
	clear(s.resources) // the cached presence may be stale, so the retry sends a new probe
	s.retryAt = time.Now().Add(retryInterval)
	c.stopFeed(s)
}

// updateFeed starts, redirects or stops a subscriber's deliveries, and forgets a subscriber who is offline.
func (c *conn) updateFeed(ctx context.Context, s *subscriber) {
	switch {
	case s.feed != nil && s.feed.to.Load() == nil: // the old consumer is stopping; start no new one until its messages are requeued, to keep them in order
	case s.feed != nil && len(s.resources) == 0:
		c.stopFeed(s)
	case s.feed != nil:
		s.feed.to.Store(s.preferred())
	case c.closing || !s.retryAt.IsZero():
	case len(s.resources) == 0 || c.subscriptionQueue(s.jid) == nil:
		delete(c.online, s.jid)
	default:
		err := c.startFeed(ctx, s)
		if err != nil {
			s.retryAt = time.Now().Add(retryInterval)
			if !s.failing {
				c.client.Logger().Warn("cannot consume for an XMPP subscriber; retrying", "queue", s.jid, "error", err)
			}
		}
		s.failing = err != nil
	}
}

// preferred returns the full JID of the highest-priority resource. On a tie, the name that sorts first wins.
func (s *subscriber) preferred() *stanza.JID {
	to := s.jid
	to.Resource = slices.MaxFunc(slices.Sorted(maps.Keys(s.resources)), func(a, b string) int {
		return cmp.Compare(s.resources[a].priority, s.resources[b].priority)
	})
	return &to
}

func (c *conn) startFeed(ctx context.Context, s *subscriber) (err error) {
	f := &feed{c: c, owner: s, bounced: make(map[uint64]bool)}
	f.to.Store(s.preferred())
	options := core.ConsumeOptions{Tag: "xmpp:" + core.RandomName(), Prefetch: prefetch}
	options.Bindings = func() []*topology.Binding { return c.allBindings(s.jid) }
	if f.consumer, err = c.session.Consume(ctx, s.jid.String(), options, f); err != nil {
		return err
	}
	if !c.isSubscription(f.consumer.Queue) { // the gateway's queue has been replaced by an unrelated queue with the same name
		f.consumer.Close(leader.Unseen)
		return errForeignQueue(s.jid)
	}
	s.feed = f
	f.consumer.Start()
	return nil
}

func (c *conn) stopFeed(s *subscriber) {
	if s.feed != nil && s.feed.to.Swap(nil) != nil {
		c.pings.stopped = append(c.pings.stopped, s.feed)
	}
}

// retrySubscribers resumes the subscribers whose pause is over.
func (c *conn) retrySubscribers(ctx context.Context) {
	now := time.Now()
	for _, s := range c.online {
		if s.retryAt.IsZero() || now.Before(s.retryAt) {
			continue
		}
		s.retryAt = (time.Time{})
		if len(s.resources) == 0 {
			c.unprobed = append(c.unprobed, s.jid)
		}
		c.updateFeed(ctx, s)
		if time.Since(now) > tickInterval {
			return // updateFeed can block on leaderless queues; defer the other subscribers so that incoming stanzas get handled
		}
	}
}

// probeSome requests presence from the next batch of subscribers. It sends one request per subscriber and exchange.
func (c *conn) probeSome() {
	batch := c.unprobed[:min(len(c.unprobed), probeBatch)]
	c.unprobed = c.unprobed[len(batch):]
	for _, user := range batch {
		approved := make(map[string]bool)
		for _, b := range c.allBindings(user) {
			approved[b.Source] = approved[b.Source] || b.Arguments[approvedArgument] == true
		}
		for _, exchange := range slices.Sorted(maps.Keys(approved)) {
			if approved[exchange] {
				c.sendPresence("", exchange, user)
				c.sendPresence("probe", exchange, user)
			} else { // not approved yet, so ask again; a probe would get the reply "unsubscribed", which deletes the queue
				c.sendPresence("subscribe", exchange, user)
			}
		}
	}
}
