package follower

import (
	"path"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// hop is a queue, an exchange, or one routing key of a direct exchange.
type hop struct {
	queue         queue.ID
	exchange, key string
	keyed         bool
}

// AddFeeders adds the queues that can pass a message on to one of the given queues, in any number of steps. It follows dead letters and
// delayed messages through every binding that could match. It also adds each shovel's source, wherever that shovel leads.
func AddFeeders(t *topology.Topology, queues map[queue.ID]bool) {
	shoveled := make(map[string]bool)
	for _, p := range t.Parameters() {
		if fields, is := p.Value.(map[string]any); is && p.Component == topology.ShovelComponent {
			name, _ := fields["src-queue"].(string)
			address, _ := fields["src-address"].(string)
			shoveled[name], shoveled[path.Base(address)] = true, true
		}
	}
	for _, vhost := range t.VHosts() {
		feeders := feedersIn(t, vhost)
		var open []hop
		for h := range feeders {
			if q := t.QueueByID(h.queue); q != nil && (queues[q.ID] || shoveled[q.Name]) {
				open = append(open, h)
			}
		}
		for len(open) > 0 {
			h := open[0]
			open = append(open[1:], feeders[h]...)
			if delete(feeders, h); h.queue != 0 {
				queues[h.queue] = true
			}
		}
	}
}

// feedersIn returns the hops from which a message can reach each hop of a virtual host. Every queue has an entry.
func feedersIn(t *topology.Topology, vhost string) map[hop][]hop {
	feeders := make(map[hop][]hop)
	link := func(from, to hop) { feeders[to] = append(feeders[to], from) }
	route := func(exchange, key string, keyed bool) hop {
		if x := t.Exchange(vhost, exchange); exchange != "" && x != nil {
			_, hasAlternate := x.AlternateExchange()
			keyed = keyed && x.Type == "direct" && !hasAlternate
		}
		if !keyed {
			return hop{exchange: exchange}
		}
		return hop{exchange: exchange, key: key, keyed: true}
	}
	bind := func(exchange, key string, to hop) {
		link(route(exchange, key, true), to)
		link(hop{exchange: exchange}, to)
	}
	for _, q := range t.Queues(vhost) {
		bind("", q.Name, hop{queue: q.ID})
		if s := t.Settings(q); s.DeadLetters {
			link(hop{queue: q.ID}, route(s.DeadLetterExchange, s.DeadLetterKey, s.HasDeadLetterKey))
		}
	}
	for _, x := range t.Exchanges(vhost) {
		if alternate, has := x.AlternateExchange(); has {
			link(hop{exchange: x.Name}, hop{exchange: alternate})
		}
		if hidden := x.DelayQueue | x.HistoryQueue; hidden != 0 {
			link(hop{exchange: x.Name}, hop{queue: hidden})
		}
		if x.DelayQueue != 0 {
			link(hop{queue: x.DelayQueue}, hop{exchange: x.Name})
		}
		for b := range t.EachBindingFrom(vhost, x.Name) {
			if b.ToExchange {
				bind(x.Name, b.RoutingKey, hop{exchange: b.Destination})
			} else if q := t.Queue(vhost, b.Destination); q != nil {
				bind(x.Name, b.RoutingKey, hop{queue: q.ID})
			}
		}
	}
	return feeders
}
