package metrics

import (
	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/stats"
)

// Connection is a client's connection to this node.
type Connection struct {
	Name, VHost   string
	Reads, Writes uint64
	Channels      int
}

// Channel is one of its channels.
type Channel struct {
	Name, VHost                  string
	Consumers, Unacked           int
	Unconfirmed                  uint64
	Uncommitted, UncommittedAcks int64 // of the open transaction
	Prefetch, SharedPrefetch     int   // of each consumer, of all together
	Events                       stats.Tally
}

// perConnection has RabbitMQ's label for connections, which is channel as well.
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
	add("rabbitmq_channel_messages_unconfirmed", "Messages published on the channel and not yet confirmed.", func(c *Channel) float64 { return float64(c.Unconfirmed) })
	add("rabbitmq_channel_messages_uncommitted", "Messages published in the channel's uncommitted transaction.", func(c *Channel) float64 { return float64(c.Uncommitted) })
	add("rabbitmq_channel_acks_uncommitted", "Acknowledgements in the channel's uncommitted transaction.", func(c *Channel) float64 { return float64(c.UncommittedAcks) })
	add("rabbitmq_consumer_prefetch", "Prefetch limit of each consumer on the channel.", func(c *Channel) float64 { return float64(c.Prefetch) })
	add("rabbitmq_channel_prefetch", "Prefetch limit shared by all consumers on the channel.", func(c *Channel) float64 { return float64(c.SharedPrefetch) })
}

// channelEvents is what became of the messages of each channel. RabbitMQ tells them apart by exchange or queue,
// too: to count that would cost something with every message.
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

// attempts adds how often clients tried to log in.
func (f *Families) attempts(a *auth.Attempts) {
	f.tallies("rabbitmq_auth_attempts", a.Protocols(), false)
}

// sources tells these apart by where they come from, if the node does.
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
