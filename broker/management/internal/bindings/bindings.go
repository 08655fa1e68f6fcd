// Package bindings serves the bindings of queues and exchanges.
package bindings

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/stabletext"
	"github.com/warrenmq/warren/internal/xslices"
)

// API serves bindings.
type API struct {
	Defs       api.Catalog
	Operations *auditlog.Operations
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	toQueue, toExchange := between{s, false}, between{s, true}
	return []api.Route{
		{
			Match: "GET /api/queues/{vhost}/{queue}/bindings", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: s.queueBindings, Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "GET /api/exchanges/{vhost}/{exchange}/bindings/source", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Result, Handler: s.ofExchange(true), Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "GET /api/exchanges/{vhost}/{exchange}/bindings/destination", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Result, Handler: s.ofExchange(false), Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "GET /api/bindings /api/bindings/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: s.bindings, Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "GET /api/bindings/{vhost}/e/{source}/q/{destination}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Result, Handler: api.ListOf(toQueue.all), Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "POST /api/bindings/{vhost}/e/{source}/q/{destination}", Tag: api.Management, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: toQueue.post, Body: "routing_key:string arguments:object",
		},
		{
			Match: "GET /api/bindings/{vhost}/e/{source}/q/{destination}/{props}", Tag: api.Management, VHost: api.VHostAccess,
			Handler: toQueue.get, Response: bindingJSON{},
		},
		{Match: "DELETE /api/bindings/{vhost}/e/{source}/q/{destination}/{props}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: toQueue.del},
		{
			Match: "GET /api/bindings/{vhost}/e/{source}/e/{destination}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Result, Handler: api.ListOf(toExchange.all), Query: api.Listing, Response: []bindingJSON{},
		},
		{
			Match: "POST /api/bindings/{vhost}/e/{source}/e/{destination}", Tag: api.Management, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: toExchange.post, Body: "routing_key:string arguments:object",
		},
		{
			Match: "GET /api/bindings/{vhost}/e/{source}/e/{destination}/{props}", Tag: api.Management, VHost: api.VHostAccess,
			Handler: toExchange.get, Response: bindingJSON{},
		},
		{Match: "DELETE /api/bindings/{vhost}/e/{source}/e/{destination}/{props}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: toExchange.del},
	}
}

// between serves the bindings from one exchange to one queue or exchange.
type between struct {
	*API
	toExchange bool
}

func (s between) ends(p api.Params) topology.Binding {
	b := topology.Binding{VHost: p["vhost"], Source: spec.ExchangeName(p["source"]), Destination: p["destination"], ToExchange: s.toExchange}
	if s.toExchange {
		b.Destination = spec.ExchangeName(b.Destination)
	}
	return b
}

// candidates returns the bindings from the source to the destination, including any default exchange binding.
func (s between) candidates(p api.Params) (list []*topology.Binding) {
	ends := s.ends(p)
	s.Defs.View(func(t *topology.Topology) {
		if ends.Source == "" && !s.toExchange && t.Queue(ends.VHost, ends.Destination) != nil {
			list = append(list, implicit(ends.VHost, ends.Destination))
		}
		list = append(list, t.BindingsTo(ends.VHost, ends.Destination, s.toExchange)...)
	})
	return slices.DeleteFunc(list, func(b *topology.Binding) bool { return b.Source != ends.Source })
}

func (s between) all(_ context.Context, p api.Params) []bindingJSON {
	list := xslices.Map(s.candidates(p), Show)
	slices.SortStableFunc(list, func(a, b bindingJSON) int {
		return cmp.Or(cmp.Compare(a.RoutingKey, b.RoutingKey), cmp.Compare(a.PropertiesKey, b.PropertiesKey))
	})
	return list
}

// implicit returns a queue's implicit binding from the default exchange.
func implicit(vhost, queue string) *topology.Binding {
	return &topology.Binding{VHost: vhost, Destination: queue, RoutingKey: queue}
}

// one returns the binding identified by the properties key in the URL path.
func (s between) one(p api.Params) *topology.Binding {
	key := canonical(p["props"])
	for _, b := range slices.Backward(s.candidates(p)) {
		if Show(b).PropertiesKey == key {
			return b
		}
	}
	return nil
}

// canonical normalizes the escaping of a binding's properties key (its ID in URLs), because some clients escape the key twice.
func canonical(props string) string {
	key, hash, hashed := strings.Cut(props, "~")
	if plain, err := url.QueryUnescape(key); err == nil {
		key = plain
	}
	key = escapedKey(key)
	if hashed {
		key += "~" + hash
	}
	return key
}

// escapedKey escapes a routing key for use in a binding's properties key. That includes "~", which separates it from the argument hash.
func escapedKey(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "~", "%7E") }

func (s between) get(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	b := s.one(p)
	if b == nil {
		return api.ErrMissing
	}
	return api.Reply(w, Show(b))
}

func (s between) post(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := s.Defs.BodyIn(r, p)
	if err != nil {
		return err
	}
	b, reason := spec.Binding(s.ends(p), f)
	if reason != "" {
		return api.BadRequest(reason)
	}
	return api.InPath(s.Operations.Perform(w, r, b.VHost, func(session *core.Session) (bool, error) {
		err := session.Bind(r.Context(), b)
		if err == nil {
			s.Operations.WarnOfArguments(w, arguments.Binding, b.VHost, b.Destination, b.Arguments)
			w.Header().Set("Location", api.Escaped(p["destination"])+"/"+api.Escaped(Show(&b).PropertiesKey))
		}
		return true, err
	}))
}

func (s between) del(w http.ResponseWriter, r *http.Request, p api.Params) error {
	b := s.one(p)
	if b == nil {
		return api.ErrMissing
	}
	return s.Operations.Perform(w, r, b.VHost, func(session *core.Session) (bool, error) { return false, session.Unbind(r.Context(), *b) })
}

// reply responds with a list of bindings.
func reply(w http.ResponseWriter, r *http.Request, list []*topology.Binding) error {
	return api.Rows[*topology.Binding, bindingJSON]{List: list, Names: namesOf, Describe: api.Each(Show)}.Reply(w, r)
}

func namesOf(b *topology.Binding) []string { return []string{b.Source, b.Destination, b.RoutingKey} }

// ofExchange lists the bindings whose source (if from is true) or destination (if false) is the exchange in the URL path.
func (s *API) ofExchange(from bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		var list []*topology.Binding
		s.Defs.View(func(t *topology.Topology) {
			switch name := spec.ExchangeName(p["exchange"]); {
			case !from:
				list = t.BindingsTo(p["vhost"], name, true)
			case name == "":
				list = implicitBindings(t, p["vhost"])
			default:
				list = t.BindingsFrom(p["vhost"], name)
			}
		})
		return reply(w, r, list)
	}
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

var _ api.Named = (*bindingJSON)(nil)

// Names returns the fields matched by the "name" query parameter.
func (b *bindingJSON) Names() []string { return []string{b.Source, b.Destination, b.RoutingKey} }

// Show converts a binding to its form in listings.
func Show(b *topology.Binding) bindingJSON {
	j := bindingJSON{b.Source, b.VHost, b.Destination, "queue", b.RoutingKey, message.JSONTable(b.Arguments), ""}
	if b.ToExchange {
		j.DestinationType = "exchange"
	}
	j.PropertiesKey = propertiesKey(j.RoutingKey, j.Arguments)
	return j
}

// propertiesKey returns the key that distinguishes bindings with the same source and destination. The key includes a hash of the arguments.
// The hash must be stable, but need not match RabbitMQ's.
func propertiesKey(key string, arguments map[string]any) string {
	switch {
	case len(arguments) == 0 && key == "":
		return "~"
	case len(arguments) == 0:
		return escapedKey(key)
	}
	b, _ := stabletext.JSON(arguments) // cannot fail for the result of JSONTable
	hash := sha256.Sum256(b)
	return escapedKey(key) + "~" + base64.RawURLEncoding.EncodeToString(hash[:6])
}

// implicitBindings returns the bindings from the default exchange to each queue. It omits direct reply-to queues to keep their names
// secret, because anyone who knows such a name can send replies to the queue.
func implicitBindings(t *topology.Topology, vhost string) (list []*topology.Binding) {
	for _, q := range t.Queues(vhost) {
		if !topology.IsReplyQueue(q.Name) {
			list = append(list, implicit(vhost, q.Name))
		}
	}
	return list
}

// row is a stored binding, or the queue of an implicit one, which is built only when it is needed.
type row struct {
	stored *topology.Binding
	queue  *topology.Queue
}

func (x row) binding() *topology.Binding {
	if x.stored != nil {
		return x.stored
	}
	return implicit(x.queue.VHost, x.queue.Name)
}

// rowsOf lists the bindings of a virtual host, with the implicit ones first; see implicitBindings.
func rowsOf(t *topology.Topology, vhost string) []row {
	queues, stored := t.Queues(vhost), t.Bindings(vhost)
	rows := make([]row, 0, len(queues)+len(stored))
	for _, q := range queues {
		if !topology.IsReplyQueue(q.Name) {
			rows = append(rows, row{queue: q})
		}
	}
	for _, b := range stored {
		rows = append(rows, row{stored: b})
	}
	return rows
}

// bindings lists the bindings of the visible virtual hosts.
func (s *API) bindings(w http.ResponseWriter, r *http.Request, p api.Params) error {
	vhosts := s.Defs.Visible(r.Context(), p)
	lists := make([][]row, len(vhosts))
	for i, vhost := range vhosts {
		s.Defs.View(func(t *topology.Topology) { lists[i] = rowsOf(t, vhost) })
	}
	return api.Rows[row, bindingJSON]{
		List:     slices.Concat(lists...),
		Names:    func(x row) []string { return namesOf(x.binding()) },
		Describe: api.Each(func(x row) bindingJSON { return Show(x.binding()) }),
	}.Reply(w, r)
}

func (s *API) queueBindings(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.Defs.FindQueue(p)
	if err != nil {
		return err
	}
	list := []*topology.Binding{implicit(q.VHost, q.Name)}
	s.Defs.View(func(t *topology.Topology) { list = append(list, t.BindingsTo(q.VHost, q.Name, false)...) })
	return reply(w, r, list)
}
