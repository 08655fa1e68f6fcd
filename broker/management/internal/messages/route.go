package messages

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/explain"
	"github.com/warrenmq/warren/broker/management/spec"
)

// RouteExplainer reports where a message would be routed.
type RouteExplainer struct {
	defs api.Catalog
	turn chan struct{} // held while a report is built, so that the limits of one report also limit the node's memory and CPU time
}

// NewRouteExplainer returns a RouteExplainer that reads defs.
func NewRouteExplainer(defs api.Catalog) *RouteExplainer {
	return &RouteExplainer{defs: defs, turn: make(chan struct{}, 1)}
}

// Routes returns the route table. The access rules are those for listing bindings.
func (s *RouteExplainer) Routes() []api.Route {
	return []api.Route{{
		Match: "GET /api/warren/exchanges/{vhost}/{exchange}/route", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
		Cost: api.Total, Handler: s.explainRoute, Query: "routing_key properties", Response: explain.Report{},
	}}
}

func (s *RouteExplainer) explainRoute(w http.ResponseWriter, r *http.Request, p api.Params) error {
	query := r.URL.Query()
	properties, err := queryProperties(query.Get("properties"))
	if err != nil {
		return err
	}
	report, err := s.report(r, explain.Message{
		VHost: p["vhost"], Exchange: spec.ExchangeName(p["exchange"]), RoutingKey: query.Get("routing_key"), Properties: properties,
	})
	if err != nil {
		return err
	}
	if first := report.Steps[0]; first.Missing {
		detail := strings.Join(append([]string{"The exchange does not exist, so the publish would fail."}, first.Notes...), " ")
		problem := api.Problem{Error: "not_found", Reason: "exchange_not_found"}
		return api.InPath(&api.Error{Status: http.StatusNotFound, Body: api.DetailedProblem{Problem: problem, Detail: detail}})
	}
	return api.Reply(w, report)
}

func (s *RouteExplainer) report(r *http.Request, m explain.Message) (*explain.Report, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-r.Context().Done():
		return nil, api.Unavailable(fmt.Errorf("the node is busy explaining other routes; try again: %w", r.Context().Err()))
	}
	report, err := explain.Explain(s.defs.View, m)
	if err != nil {
		return nil, api.BadRequest(err.Error())
	}
	return report, nil
}

// queryProperties encodes message properties that are given as a JSON object. It refuses an unknown property, which is probably a header.
func queryProperties(text string) ([]byte, error) {
	if text == "" {
		return readProperties(nil)
	}
	if len(text) > explain.MaxPropertyBytes {
		return nil, api.BadRequest(fmt.Sprintf("properties of %d bytes are larger than the maximum of %d", len(text), explain.MaxPropertyBytes))
	}
	if err := spec.CheckUnicode([]byte(text)); err != nil {
		return nil, api.BadRequest("invalid properties: " + err.Error())
	}
	object, reason := spec.ParseObject([]byte(text))
	if reason != "" {
		return nil, api.BadRequest("properties must be a JSON object: " + reason)
	}
	for _, name := range api.SortedKeys(object) {
		if !slices.Contains(strings.Fields(propertyNames), name) {
			return nil, api.BadRequest(fmt.Sprintf(`%q is not a message property; put headers in "headers". The properties are: %s`, name, propertyNames))
		}
	}
	return readProperties(map[string]any(object))
}
