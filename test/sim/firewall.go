package sim

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// link is a one-way network path. Its fields are machine indexes.
type link struct{ from, to int }

func (c *Cluster) linksFrom(i int) (links []link) {
	for j := range c.Machines {
		if j != i {
			links = append(links, link{i, j})
		}
	}
	return links
}

func (c *Cluster) linksTo(i int) (links []link) {
	for _, l := range c.linksFrom(i) {
		links = append(links, link{l.to, l.from})
	}
	return links
}

// dropGossip drops gossip on the links and leaves the other traffic alone.
func (c *Cluster) dropGossip(links []link) (restore func()) {
	count := func(change int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, l := range links {
			c.cutGossip(l.from, l.to, change)
		}
	}
	count(1)
	return func() { count(-1) }
}

// reject resets and refuses connections between running nodes, so that a live node looks like a dead process. The fault kind "proxy"
// affects only one node's peer port and not gossip, like the restart of a proxy in front of that port.
func (c *Cluster) reject(f Fault) {
	m := c.Machines[f.On]
	var links []link
	switch f.Kind {
	case "reject":
		links = append(c.linksFrom(f.On), c.linksTo(f.On)...)
	case "rejectout":
		links = c.linksFrom(f.On)
	case "rejectin", "proxy":
		links = c.linksTo(f.On)
	case "rejectbridge":
		links = []link{{f.On, c.other(f.On)}, {c.other(f.On), f.On}}
	}
	c.logger.Info("-- "+f.Kind+" begins", "node", m.Name)
	defer c.logger.Info("-- "+f.Kind+" ends", "node", m.Name)
	for _, l := range links {
		defer c.network.Refuse(c.Machines[l.from].host, c.Machines[l.to].host)()
	}
	if f.Kind != "proxy" {
		defer c.dropGossip(links)()
	}
	if f.Kind == "reject" {
		defer c.isolated.begin(m)()
	}
	time.Sleep(f.For)
}

// both returns the links and their opposite directions.
func both(links []link) []link {
	all := slices.Clone(links)
	for _, l := range links {
		all = append(all, link{l.to, l.from})
	}
	return all
}

// block applies a firewall rule to the connections that are opened along the links.
func (c *Cluster) block(links []link, r memconn.Rule) (end func()) {
	return c.onLinks(links, func(from, to string) func() {
		r.From, r.To = from, to
		c.logger.Info("-- firewall", "from", from, "to", to, "port", r.Port, "refuse", r.Refuse, "only_new", r.OnlyNew)
		return c.network.Block(r)
	})
}

// impair damages the packets that travel along the links.
func (c *Cluster) impair(links []link, i memconn.Impairment) (end func()) {
	return c.onLinks(links, func(from, to string) func() {
		i.From, i.To = from, to
		c.logger.Info("-- packets are dropped", "from", from, "to", to, "max_bytes", i.MaxBytes, "loss", i.Loss)
		return c.network.Impair(i)
	})
}

func (c *Cluster) onLinks(links []link, begin func(from, to string) (end func())) (end func()) {
	var ends []func()
	for _, l := range links {
		ends = append(ends, begin(c.Machines[l.from].host, c.Machines[l.to].host))
	}
	return func() {
		c.logger.Info("-- the network is repaired")
		for _, end := range ends {
			end()
		}
	}
}
