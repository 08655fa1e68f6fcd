package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// MaxClients limits the publishers and the consumers that one finding names.
const MaxClients = 10

// Client is a connection that takes part in a finding.
type Client struct {
	Connection string   `json:"connection"`
	Name       string   `json:"name,omitempty"` // the name that the client chose
	User       string   `json:"user"`
	Node       string   `json:"node"`
	Rate       *float64 `json:"rate,omitempty"` // messages per second on the client's channel, over all queues; nil if unknown
	Prefetch   int      `json:"prefetch,omitempty"`
	Reason     string   `json:"reason,omitempty"` // why the client is blocked
}

func (c *Client) rate() float64 { return *cmp.Or(c.Rate, new(0.0)) }

// BusiestFirst orders clients by their rates, as findings list them.
func BusiestFirst(a, b Client) int {
	return cmp.Or(cmp.Compare(b.rate(), a.rate()), cmp.Compare(a.Connection, b.Connection))
}

// busiest returns the clients with the highest rates.
func busiest(clients []Client) []Client {
	sorted := slices.SortedFunc(slices.Values(clients), BusiestFirst)
	return sorted[:min(MaxClients, len(sorted))]
}

func blockedPublishers(blocked []Client) (found []Finding) {
	byReason := make(map[string][]Client)
	for _, c := range blocked {
		byReason[c.Reason] = append(byReason[c.Reason], c)
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		found = append(found, Finding{
			Kind: "publishers_blocked", Severity: Critical, Summary: "Publishers are blocked: " + reason,
			Evidence: []string{"The broker has stopped reading from " + count(len(byReason[reason]), "connection") + "."}, Publishers: busiest(byReason[reason]),
			Remedy: "Resolve the finding about the alarm. If the reason names a quota, raise that limit of the virtual host or user, or store less.",
		})
	}
	return found
}

func starvedConsumers(starved []Client) []Finding {
	if len(starved) == 0 {
		return nil
	}
	return []Finding{{
		Kind: "consumers_wait_for_memory", Severity: Warning, Summary: "Consumers are waiting for memory",
		Evidence: []string{"The next message for " + count(len(starved), "consumer") + " does not fit in the node's memory budget."}, Consumers: busiest(starved),
		Remedy: "Disconnect the clients that have stopped reading or hold too many unacknowledged messages, set a prefetch limit, or add memory.",
	}}
}

// Unroutable counts the recent messages of an exchange that reached no queue. Nodes of release 0.3.0 count by virtual host, over the Window.
type Unroutable struct {
	VHost, Exchange   string
	Dropped, Returned uint64
	Period            time.Duration // 0 means the Window
	RoutingKey        string        // of a recent message, if the caller may see it
	Publishers        []Client
}

func (u *Unroutable) finding() Finding {
	f := Finding{
		Kind: "unroutable_messages", Severity: Warning, VHost: u.VHost, Exchange: u.Exchange, Publishers: busiest(u.Publishers),
		Summary: fmt.Sprintf("Messages in virtual host %q match no binding", u.VHost),
		Remedy:  "Check the exchange and routing key with warrenctl explain_route. Add the missing binding, or an alternate exchange.",
	}
	period := Window
	if u.Period > 0 {
		period = seconds(u.Period) + 1
	}
	f.Evidence = []string{fmt.Sprintf("In the last %d s, the broker dropped %s and returned %d.", period, count(u.Dropped, "message"), u.Returned)}
	if u.Exchange != "" {
		f.Summary += fmt.Sprintf(" of exchange %q", u.Exchange)
	}
	if u.RoutingKey != "" {
		f.Evidence = append(f.Evidence, fmt.Sprintf("One had the routing key %q.", u.RoutingKey))
	}
	return f
}
