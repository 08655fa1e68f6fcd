package management

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

type exchangeJSON struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Internal   bool           `json:"internal"`
	Arguments  map[string]any `json:"arguments"`
	Policy     *string        `json:"policy,omitempty"`

	Deduplication *deduplicationJSON `json:"deduplication,omitempty"`

	MessageStats statsMap `json:"message_stats,omitempty"`
	*exchangeDetails
}

// exchangeDetails are for who looks at one exchange.
type exchangeDetails struct {
	Incoming []any `json:"incoming"` // by channel: of RabbitMQ's rates mode "detailed" alone
	Outgoing []any `json:"outgoing"` // by queue: likewise
	*delayedJSON
}

func showExchange(t *topology.Topology, x *topology.Exchange) exchangeJSON {
	user, _ := t.ExchangePolicies(x)
	return exchangeJSON{
		Name: x.Name, VHost: x.VHost, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: message.JSONTable(x.Arguments), Policy: policyName(user),
		Deduplication: showDeduplication(x.Deduplication(), t.ExchangeAwaitsOptIn(x)),
	}
}

func (s *Server) exchanges(ctx context.Context, p params) []exchangeJSON {
	list := []exchangeJSON{}
	vhosts := s.visible(ctx, p)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, x := range t.Exchanges(vhost) {
				list = append(list, showExchange(t, x))
			}
		}
	})
	return list
}

func (s *Server) listExchanges(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := s.rangesOfList(w, r, p)
	if !ok {
		return
	}
	list := s.exchanges(r.Context(), p)
	if r.URL.Query().Get("disable_stats") != "true" {
		s.addTraffic(r.Context(), list, p["vhost"], asked)
	}
	replyList(w, r, list)
}

// addTraffic adds up what went through exchanges on all nodes.
func (s *Server) addTraffic(ctx context.Context, list []exchangeJSON, vhost string, asked stats.Ranges) {
	sums := make(map[stats.ExchangeName]*stats.Figures)
	for _, a := range s.nodeClient().Query(ctx, nodequery.Request{Kind: nodequery.Exchanges, Name: vhost, Ranges: asked}) {
		for i := range a.Exchanges {
			x := &a.Exchanges[i]
			if sum := sums[x.ExchangeName]; sum != nil {
				sum.Add(&x.Sampled)
				continue
			}
			sums[x.ExchangeName] = &x.Sampled
		}
	}
	for i := range list {
		sum := sums[stats.ExchangeName{VHost: list[i].VHost, Name: list[i].Name}]
		if sum == nil {
			sum = new(stats.Figures)
		}
		list[i].MessageStats = statsOf(stats.ExchangeSchema, sum, &asked, stats.Rates)
	}
}

func (s *Server) getExchange(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	name := spec.ExchangeName(p["exchange"])
	var (
		found  []exchangeJSON
		hidden []queue.ID
	)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		if x := t.Exchange(p["vhost"], name); x != nil {
			found = []exchangeJSON{showExchange(t, x)}
			if x.DelayQueue != 0 {
				hidden = append(hidden, x.DelayQueue)
			}
		}
	})
	if found == nil {
		missing(w)
		return
	}
	s.addTraffic(r.Context(), found, p["vhost"], asked)
	found[0].exchangeDetails = &exchangeDetails{Incoming: []any{}, Outgoing: []any{}, delayedJSON: s.delayed(r.Context(), hidden, asked)}
	replyOne(w, r, found[0])
}

type bindingJSON struct {
	Source          string         `json:"source"`
	VHost           string         `json:"vhost"`
	Destination     string         `json:"destination"`
	DestinationType string         `json:"destination_type"`
	RoutingKey      string         `json:"routing_key"`
	Arguments       map[string]any `json:"arguments"`
	PropertiesKey   string         `json:"properties_key"`
}

// names: a binding has none of its own.
func (b *bindingJSON) names() []string { return []string{b.Source, b.Destination, b.RoutingKey} }

func showBinding(b *topology.Binding) bindingJSON {
	j := bindingJSON{b.Source, b.VHost, b.Destination, "queue", b.RoutingKey, message.JSONTable(b.Arguments), ""}
	if b.ToExchange {
		j.DestinationType = "exchange"
	}
	j.PropertiesKey = propertiesKey(j.RoutingKey, j.Arguments)
	return j
}

// propertiesKey names a binding among those of its two ends. The hash only has to be stable.
func propertiesKey(key string, arguments map[string]any) string {
	switch {
	case len(arguments) == 0 && key == "":
		return "~"
	case len(arguments) == 0:
		return escapedKey(key)
	}
	b, _ := json.Marshal(arguments) // values of table: they can be said
	hash := sha256.Sum256(b)
	return escapedKey(key) + "~" + base64.RawURLEncoding.EncodeToString(hash[:6])
}

// implicits are the bindings from the default exchange to each queue. Who knows the name of one for direct replies may answer.
func implicits(t *topology.Topology, vhost string) (list []bindingJSON) {
	for _, q := range t.Queues(vhost) {
		if !topology.IsReplyQueue(q.Name) {
			list = append(list, showBinding(implicit(vhost, q.Name)))
		}
	}
	return list
}

// bindings are those of the vhost that the path names, or of all; of each vhost
// the implicit ones, from the default exchange to every queue, come first.
func (s *Server) bindings(ctx context.Context, p params) []bindingJSON {
	list := []bindingJSON{}
	vhosts := s.visible(ctx, p)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			list = append(list, implicits(t, vhost)...)
			for _, b := range t.Bindings(vhost) {
				list = append(list, showBinding(b))
			}
		}
	})
	return list
}

func (s *Server) queueBindings(w http.ResponseWriter, r *http.Request, p params) {
	q, _, ok := s.findQueue(w, p)
	if !ok {
		return
	}
	list := []bindingJSON{showBinding(implicit(q.VHost, q.Name))}
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, b := range t.BindingsTo(q.VHost, q.Name, false) {
			list = append(list, showBinding(b))
		}
	})
	replyList(w, r, list)
}
