package management

import (
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// exchangeAPI serves exchanges.
type exchangeAPI struct {
	defs       api.Catalog
	peers      nodequery.Client
	operations *auditlog.Operations
	queues     *queueAPI
}

func (s *exchangeAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/exchanges /api/exchanges/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: sampled(s.listExchanges), Query: api.Listing + "disable_stats " + api.Sampling, Response: []exchangeJSON{},
		},
		{
			Match: "GET /api/exchanges/{vhost}/{exchange}", Tag: api.Management, VHost: api.VHostAccess,
			Handler: sampled(s.getExchange), Query: "columns " + api.Sampling, Response: exchangeJSON{},
		},
		{
			Match: "PUT /api/exchanges/{vhost}/{exchange}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.putExchange, Creates: true, Body: "type:string durable:boolean auto_delete:boolean internal:boolean arguments:object",
		},
		{
			Match: "DELETE /api/exchanges/{vhost}/{exchange}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, DryRun: api.Sandboxed, Handler: s.deleteExchange, Query: "if-unused",
		},
	}
}

type exchangeJSON struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Internal   bool           `json:"internal"`
	Arguments  map[string]any `json:"arguments"`
	Policy     *string        `json:"policy,omitempty"`

	KeySources    map[string]keySourceJSON `json:"effective_policy_sources,omitempty"`
	Deduplication *deduplicationJSON       `json:"deduplication,omitempty"`

	MessageStats statsMap `json:"message_stats,omitempty"`
	*exchangeDetails
}

// exchangeDetails holds the extra fields that are returned when a single exchange is requested.
type exchangeDetails struct {
	Incoming []any `json:"incoming"` // always empty; RabbitMQ fills it in rates mode "detailed"
	Outgoing []any `json:"outgoing"` // always empty
	*delayedJSON
}

func showExchange(t *topology.Topology, x *topology.Exchange) exchangeJSON {
	user, operator := t.ExchangePolicies(x)
	return exchangeJSON{
		Name: x.Name, VHost: x.VHost, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: message.JSONTable(x.Arguments), Policy: policyName(user), KeySources: keySources(user, operator),
		Deduplication: showDeduplication(x.Deduplication(), t.ExchangeAwaitsOptIn(x)),
	}
}

func (s *exchangeAPI) listExchanges(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	rows := api.Rows[*topology.Exchange, exchangeJSON]{Names: func(x *topology.Exchange) []string { return []string{x.Name} }}
	for _, vhost := range s.defs.Visible(r.Context(), p) {
		s.defs.View(func(t *topology.Topology) { rows.List = append(rows.List, t.Exchanges(vhost)...) })
	}
	rows.Describe = func(ctx context.Context, batch []*topology.Exchange) ([]*exchangeJSON, error) {
		list := make([]*exchangeJSON, len(batch))
		s.defs.View(func(t *topology.Topology) {
			for i, listed := range batch {
				if x := t.Exchange(listed.VHost, listed.Name); x != nil {
					list[i] = new(showExchange(t, x))
				}
			}
		})
		if r.URL.Query().Get("disable_stats") != "true" {
			s.addTraffic(ctx, slices.DeleteFunc(slices.Clone(list), func(x *exchangeJSON) bool { return x == nil }), p["vhost"], sampling)
		}
		return list, nil
	}
	return rows.Reply(w, r)
}

// addTraffic fills in the message statistics of exchanges, summed over all nodes.
func (s *exchangeAPI) addTraffic(ctx context.Context, list []*exchangeJSON, vhost string, sampling stats.Ranges) {
	request := nodequery.Request{Kind: nodequery.Exchanges, Name: vhost, Ranges: sampling}
	request.Exchanges = xslices.Map(list, func(x *exchangeJSON) stats.ExchangeName { return stats.ExchangeName{VHost: x.VHost, Name: x.Name} })
	sums := make(map[stats.ExchangeName]*stats.Figures)
	var reports []observe.Coverage
	for _, a := range s.peers.Query(ctx, request) {
		reports = append(reports, a.Totals.Coverage)
		for i := range a.Exchanges {
			x := &a.Exchanges[i]
			if sum := sums[x.ExchangeName]; sum != nil {
				sum.Add(&x.Sampled)
				continue
			}
			sums[x.ExchangeName] = &x.Sampled
		}
	}
	gaps, _ := observe.Missing(reports, &sampling)
	for i := range list {
		sum := sums[stats.ExchangeName{VHost: list[i].VHost, Name: list[i].Name}]
		if sum == nil {
			sum = new(stats.Figures)
		}
		sum.Add(&gaps)
		list[i].MessageStats = statsOf(stats.ExchangeSchema, sum, &sampling, stats.Rates)
	}
}

func (s *exchangeAPI) getExchange(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	name := spec.ExchangeName(p["exchange"])
	var (
		found  []*exchangeJSON
		hidden []queue.ID
	)
	s.defs.View(func(t *topology.Topology) {
		if x := t.Exchange(p["vhost"], name); x != nil {
			found = []*exchangeJSON{new(showExchange(t, x))}
			if x.DelayQueue != 0 {
				hidden = append(hidden, x.DelayQueue)
			}
		}
	})
	if found == nil {
		return api.ErrMissing
	}
	s.addTraffic(r.Context(), found, p["vhost"], sampling)
	found[0].exchangeDetails = &exchangeDetails{Incoming: []any{}, Outgoing: []any{}, delayedJSON: s.queues.delayed(r.Context(), hidden, sampling)}
	return api.ReplyOne(w, r, found[0])
}

func (s *exchangeAPI) putExchange(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := s.defs.BodyIn(r, p)
	if err != nil {
		return err
	}
	x, reason := spec.Exchange(p["vhost"], p["exchange"], f)
	if reason != "" {
		return api.BadRequest(reason)
	}
	return s.operations.Perform(w, r, x.VHost, func(session *core.Session) (bool, error) {
		created, err := session.DeclareExchange(r.Context(), x)
		if err == nil {
			s.operations.WarnOfArguments(w, arguments.Exchange, x.VHost, x.Name, x.Arguments)
		}
		return created, s.defs.CheckDeclared(r, auth.Resource{VHost: x.VHost, Name: x.Name, Exchange: true}, created, err)
	})
}

func (s *exchangeAPI) deleteExchange(w http.ResponseWriter, r *http.Request, p api.Params) error {
	name, known := spec.ExchangeName(p["exchange"]), false
	s.defs.View(func(t *topology.Topology) { known = t.Exchange(p["vhost"], name) != nil })
	if !known {
		return api.ErrMissing
	}
	return s.operations.Perform(w, r, p["vhost"], func(session *core.Session) (bool, error) {
		return false, session.DeleteExchange(r.Context(), name, r.URL.Query().Get("if-unused") == "true")
	})
}
