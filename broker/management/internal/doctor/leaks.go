package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The thresholds of the finding leak_suspected.
const (
	// HoardSize is the number of idle channels or unread exclusive queues from which those of one connection count.
	HoardSize         = 100
	leakedChannels    = 500
	leakedConnections = 1000
	// LeakedQueues is the number of one user's unused temporary queues that is reported.
	LeakedQueues = 1000
)

// Holder counts what one user keeps open from one host. Its field names are sent between nodes.
type Holder struct {
	VHost, User, Host            string
	Connections, IdleConnections int
	Channels, HoardedChannels    int    // see HoardSize
	Largest                      Client // the connection with the most idle channels, or an idle one
	LargestHoard                 int    // its idle channels
}

// Add adds the counts of the same user and host.
func (h *Holder) Add(other *Holder) {
	if h.Connections == 0 || other.LargestHoard > h.LargestHoard || (h.IdleConnections+h.LargestHoard == 0 && other.IdleConnections > 0) {
		h.Largest, h.LargestHoard = other.Largest, other.LargestHoard
	}
	h.VHost, h.User, h.Host = other.VHost, other.User, other.Host
	h.Connections, h.IdleConnections = h.Connections+other.Connections, h.IdleConnections+other.IdleConnections
	h.Channels, h.HoardedChannels = h.Channels+other.Channels, h.HoardedChannels+other.HoardedChannels
}

// weight is proportional to the memory: a connection needs about as much as 14 channels.
func (h *Holder) weight() int { return 14*h.Connections + h.Channels }

// Holders sums holders by virtual host, user and host.
type Holders map[[3]string]*Holder

// Add adds a holder's counts.
func (all Holders) Add(h *Holder) {
	xmaps.GetOrNew(&all, [3]string{h.VHost, h.User, h.Host}).Add(h)
}

// Largest returns the holders that use the most memory, largest first.
func (all Holders) Largest() []*Holder {
	list := slices.SortedFunc(maps.Values(all), func(a, b *Holder) int {
		return cmp.Or(cmp.Compare(b.weight(), a.weight()), cmp.Compare(a.Largest.Connection, b.Largest.Connection))
	})
	return list[:min(maxPerKind, len(list))]
}

// Declarer counts the queues that one user has declared in a virtual host.
type Declarer struct {
	VHost, User string
	Queues      int
	// Unused counts the exclusive, auto-delete and server-named queues that have no consumer and do not expire. It is 0 below LeakedQueues.
	Unused  int
	Example string   // the name of an unused queue
	Owners  []Client // connections that own at least HoardSize of them
}

// Budget is the part of a node's memory budget that long-lived objects use, in bytes.
type Budget struct {
	Node                            string
	Limit, Definitions, Connections int64
}

// nearlyFull is true a little before the node refuses definitions, which it does at three quarters.
func (b *Budget) nearlyFull() bool { return b.Limit > 0 && b.Definitions+b.Connections >= b.Limit/3*2 }

func (h *Holder) who() string {
	return fmt.Sprintf("User %q at %s", h.User, cmp.Or(h.Host, "an unknown address"))
}

func (d *Declarer) who() string {
	if d.User == "" {
		return "An import or an unknown user"
	}
	return fmt.Sprintf("User %q", d.User)
}

func (f *Facts) leaks() (found []Finding) {
	leak := func(cause, vhost, user, summary string, clients []Client, remedy string, evidence ...string) {
		found = append(found, Finding{
			Kind: "leak_suspected", Severity: Warning, Cause: cause, VHost: vhost, user: user,
			Summary: summary, Evidence: evidence, Clients: busiest(clients), Remedy: remedy,
		})
	}
	for _, h := range f.Holders {
		if h.HoardedChannels >= leakedChannels {
			leak("channel_leak", h.VHost, h.User, fmt.Sprintf("%s seems to leak channels in virtual host %q", h.who(), h.VHost), []Client{h.Largest},
				"Make the application reuse or close its channels. To free them now, pass the connection's name to warrenctl close_connection. "+
					"The user limit max-channels prevents a repeat.",
				fmt.Sprintf("It has %s on %s, and %d of them have no consumer and no recent message.",
					count(h.Channels, "channel"), count(h.Connections, "connection"), h.HoardedChannels),
				fmt.Sprintf("The connection below has %d idle channels.", h.LargestHoard))
		}
		if h.IdleConnections >= leakedConnections {
			leak("connection_leak", h.VHost, h.User, fmt.Sprintf("%s seems to leak connections to virtual host %q", h.who(), h.VHost), []Client{h.Largest},
				"Make the application reuse or close its connections. To free them now, restart it. "+
					"warrenctl close_all_user_connections also frees them, but disconnects all of the user's other clients too. The user limit max-connections prevents a repeat.",
				fmt.Sprintf("It has %s, and %d of them have no consumer and no recent message.", count(h.Connections, "connection"), h.IdleConnections))
		}
	}
	for _, d := range f.Declarers {
		if d.Unused >= LeakedQueues {
			leak("queue_leak", d.VHost, d.User, fmt.Sprintf("%s seems to leak queues in virtual host %q", d.who(), d.VHost), d.Owners,
				"Make the application reuse or delete its temporary queues. A policy with the key expires removes the unused ones, "+
					"and the virtual host limit max-queues prevents a repeat.",
				fmt.Sprintf("It has declared %d exclusive, auto-delete or server-named queues that have no consumer, such as %q.", d.Unused, d.Example))
		}
	}
	return found
}

// fullBudgets reports the nodes whose memory goes to objects rather than messages.
func (f *Facts) fullBudgets() (found []Finding) {
	const named = 3
	for _, b := range f.Budgets {
		if !b.nearlyFull() {
			continue
		}
		x := Finding{
			Kind: "memory_budget_full", Severity: Warning, Node: b.Node, Summary: "Queues, connections and channels fill the memory budget of node " + b.Node,
			Evidence: []string{fmt.Sprintf("Of its %d MiB, definitions use %d MiB, and connections with their channels and consumers use %d MiB. "+
				"The node refuses new ones when the budget is nearly used up.", b.Limit>>20, b.Definitions>>20, b.Connections>>20)},
			Remedy: "Close unused connections and channels, delete unused queues, or give the node more memory.",
		}
		for _, h := range f.Holders[:min(named, len(f.Holders))] {
			if b.Connections >= b.Definitions/4 {
				x.Clients = append(x.Clients, h.Largest)
				x.Evidence = append(x.Evidence, fmt.Sprintf("%s has %s and %s in the cluster.", h.who(), count(h.Connections, "connection"), count(h.Channels, "channel")))
			}
		}
		for _, d := range f.Declarers[:min(named, len(f.Declarers))] {
			if b.Definitions >= b.Connections/4 {
				x.Evidence = append(x.Evidence, fmt.Sprintf("%s has declared %s in virtual host %q.", d.who(), count(d.Queues, "queue"), d.VHost))
			}
		}
		found = append(found, x)
	}
	return found
}

// explainByBudget replaces the advice to remove messages if a node's memory goes to other objects.
func (f *Facts) explainByBudget(x *Finding) {
	full := slices.ContainsFunc(f.Budgets, func(b Budget) bool { return b.Node == x.Node && b.nearlyFull() })
	if full && x.Kind == health.ResourceAlarm && x.Cause == "memory" {
		x.Remedy = "This is probably a result of the node's finding memory_budget_full. Resolve that first."
	}
}
