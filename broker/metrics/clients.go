package metrics

import (
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/stats"
)

// Connection is a client's connection to this node.
type Connection struct {
	Name, VHost   string
	Reads, Writes uint64
	Channels      int
}

// Channel is a channel of a client connection.
type Channel struct {
	Name, VHost                  string
	Consumers, Unacked           int
	Unconfirmed                  uint64
	Uncommitted, UncommittedAcks int64 // publishes and acknowledgements in the open transaction
	Prefetch, SharedPrefetch     int   // prefetch limits: per consumer, and for the whole channel
	Events                       stats.Tally
}

// perConnection adds the per-connection metrics. As in RabbitMQ, the label that identifies a connection is named "channel".
func (s *scrape) perConnection() {
	add := func(name, help string, value func(*Connection) float64) {
		addColumn(s, s.connections, func(line []byte, c *Connection) []byte { return appendLabel(line, "channel", c.Name) }, name, help, value)
	}
	add("rabbitmq_connection_incoming_packets_total", "Socket reads on the connection.", func(c *Connection) float64 { return float64(c.Reads) })
	add("rabbitmq_connection_outgoing_packets_total", "Socket writes on the connection.", func(c *Connection) float64 { return float64(c.Writes) })
	add("rabbitmq_connection_channels", "Open channels on the connection.", func(c *Connection) float64 { return float64(c.Channels) })
}

func (s *scrape) channelLengths() {
	add := func(name, help string, value func(*Channel) float64) {
		addColumn(s, s.channels, func(line []byte, c *Channel) []byte { return appendLabel(line, "channel", c.Name) }, name, help, value)
	}
	add("rabbitmq_channel_consumers", "Consumers on the channel.", func(c *Channel) float64 { return float64(c.Consumers) })
	add("rabbitmq_channel_messages_unacked", "Messages delivered on the channel and not yet acknowledged.", func(c *Channel) float64 { return float64(c.Unacked) })
	add("rabbitmq_channel_messages_unconfirmed", "Messages published on the channel and not yet confirmed.",
		func(c *Channel) float64 { return float64(c.Unconfirmed) })
	add("rabbitmq_channel_messages_uncommitted", "Messages published in the channel's uncommitted transaction.",
		func(c *Channel) float64 { return float64(c.Uncommitted) })
	add("rabbitmq_channel_acks_uncommitted", "Acknowledgements in the channel's uncommitted transaction.",
		func(c *Channel) float64 { return float64(c.UncommittedAcks) })
	add("rabbitmq_consumer_prefetch", "Prefetch limit of each consumer on the channel.", func(c *Channel) float64 { return float64(c.Prefetch) })
	add("rabbitmq_channel_prefetch", "Prefetch limit shared by all consumers on the channel.", func(c *Channel) float64 { return float64(c.SharedPrefetch) })
}

// channelEvents adds the message counters of each channel. It omits RabbitMQ's exchange and queue labels, because tracking
// them would add work for every message.
func (s *scrape) channelEvents(list []event) {
	for _, e := range list {
		if len(e.aggregated) == 0 {
			continue
		}
		addColumn(s, s.channels, func(line []byte, c *Channel) []byte {
			return appendLabel(appendLabel(line, "channel", c.Name), "vhost", c.VHost)
		}, "rabbitmq_"+e.aggregated[0]+"_total", e.help, func(c *Channel) float64 { return float64(c.Events[e.event]) })
	}
}

// attempts adds the login attempt counters.
func (f *Families) attempts(a *auth.Attempts) {
	f.tallies("rabbitmq_auth_attempts", a.Protocols(), false)
}

// sources adds the login attempts by client address and user name, if the node tracks them.
func (s *scrape) sources() {
	s.tallies("rabbitmq_auth_attempts_detailed", s.s.cfg.Attempts.BySource(), true)
}

func (f *Families) tallies(name string, list []auth.SourceTally, sources bool) {
	for _, t := range list {
		labels := []string{"protocol", t.Protocol}
		if sources {
			labels = append(labels, "remote_address", t.Address, "username", t.User)
		}
		f.Counter(name+"_total", "Authentication attempts.", t.Succeeded+t.Failed, labels...)
		f.Counter(name+"_succeeded_total", "Successful authentication attempts.", t.Succeeded, labels...)
		f.Counter(name+"_failed_total", "Failed authentication attempts.", t.Failed, labels...)
	}
}

func (f *Families) refusals(r *refusal.Record) {
	add := func(kind refusal.Kind, name, help string) {
		r.Totals(kind, func(reason refusal.Reason, n uint64) { f.Counter(name, help, n, "reason", string(reason)) })
	}
	add(refusal.Publish, "warren_publishes_refused_total", "Published messages that were refused or matched no binding, by reason.")
	add(refusal.Request, "warren_requests_refused_total", "Logins, connections and other client requests that were refused, by reason.")
	add(refusal.Delivery, "warren_deliveries_skipped_total", "Messages that a stream consumer or a subscriber without a queue did not get, by reason.")
}
