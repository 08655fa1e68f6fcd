package management

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// between answers for the bindings from an exchange to a queue, or to an exchange.
type between struct {
	*Server
	toExchange bool
}

func (s between) ends(p params) topology.Binding {
	b := topology.Binding{VHost: p["vhost"], Source: spec.ExchangeName(p["source"]), Destination: p["destination"], ToExchange: s.toExchange}
	if s.toExchange {
		b.Destination = spec.ExchangeName(b.Destination)
	}
	return b
}

// candidates returns the bindings between the two ends, including the implicit one.
func (s between) candidates(p params) (list []*topology.Binding) {
	ends := s.ends(p)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		if ends.Source == "" && !s.toExchange && t.Queue(ends.VHost, ends.Destination) != nil {
			list = append(list, implicit(ends.VHost, ends.Destination))
		}
		list = append(list, t.BindingsTo(ends.VHost, ends.Destination, s.toExchange)...)
	})
	return slices.DeleteFunc(list, func(b *topology.Binding) bool { return b.Source != ends.Source })
}

func (s between) all(_ context.Context, p params) []bindingJSON {
	list := []bindingJSON{}
	for _, b := range s.candidates(p) {
		list = append(list, showBinding(b))
	}
	slices.SortStableFunc(list, func(a, b bindingJSON) int {
		return cmp.Or(cmp.Compare(a.RoutingKey, b.RoutingKey), cmp.Compare(a.PropertiesKey, b.PropertiesKey))
	})
	return list
}

// implicit is the binding that every queue has from the default exchange.
func implicit(vhost, queue string) *topology.Binding {
	return &topology.Binding{VHost: vhost, Destination: queue, RoutingKey: queue}
}

// one finds a binding by the properties key in the path.
func (s between) one(p params) *topology.Binding {
	key := canonical(p["props"])
	for _, b := range slices.Backward(s.candidates(p)) {
		if showBinding(b).PropertiesKey == key {
			return b
		}
	}
	return nil
}

// canonical is a properties key however often a client has escaped it.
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

// escapedKey is a routing key in a properties key, where ~ has a meaning.
func escapedKey(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "~", "%7E") }

func (s between) get(w http.ResponseWriter, _ *http.Request, p params) {
	b := s.one(p)
	if b == nil {
		missing(w)
		return
	}
	reply(w, http.StatusOK, showBinding(b))
}

func (s between) post(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p)
	if !ok {
		return
	}
	b, reason := spec.Binding(s.ends(p), f)
	if reason != "" {
		badRequest(w, reason)
		return
	}
	s.perform(w, r, b.VHost, func(session *core.Session) (bool, error) {
		err := session.Bind(r.Context(), b)
		if err == nil {
			w.Header().Set("Location", escaped(p["destination"])+"/"+escaped(showBinding(&b).PropertiesKey))
		}
		return true, err
	})
}

func (s between) del(w http.ResponseWriter, r *http.Request, p params) {
	b := s.one(p)
	if b == nil {
		missing(w)
		return
	}
	s.perform(w, r, b.VHost, func(session *core.Session) (bool, error) { return false, session.Unbind(r.Context(), *b) })
}

// ofExchange lists the bindings that lead from an exchange, or to one.
func (s *Server) ofExchange(from bool) func(context.Context, params) []bindingJSON {
	return func(_ context.Context, p params) []bindingJSON {
		list, name := []bindingJSON{}, spec.ExchangeName(p["exchange"])
		s.cfg.Definitions.View(func(t *topology.Topology) {
			if !from {
				for _, b := range t.BindingsTo(p["vhost"], name, true) {
					list = append(list, showBinding(b))
				}
				return
			}
			if name == "" {
				list = append(list, implicits(t, p["vhost"])...)
				return
			}
			for _, b := range t.Bindings(p["vhost"]) {
				if b.Source == name {
					list = append(list, showBinding(b))
				}
			}
		})
		return list
	}
}
