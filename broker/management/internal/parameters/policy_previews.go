package parameters

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/policyeffect"
	"github.com/warrenmq/warren/broker/topology"
)

// PolicyPreviews serves the effect that a PUT or a DELETE of Policies would have. A preview has a route of its own, because an older node
// might ignore a query parameter and make the change.
type PolicyPreviews struct {
	Policies *Policies
	Backlogs func(context.Context) policyeffect.Counter
	Memory   api.Memory
}

// Routes returns the route table. It derives each route from the one that makes the change, so that the Gate runs the same checks.
func (s *PolicyPreviews) Routes() []api.Route {
	set, del := s.Policies.changeRoutes()
	set.Match, set.Handler, set.Creates = "POST "+s.Policies.onePath()+"/preview", s.previewSet, false
	del.Match, del.Handler = "POST "+s.Policies.onePath()+"/delete-preview", s.previewDelete
	set.Response, del.Response, set.DryRun, del.DryRun = policyeffect.PolicyPreview{}, policyeffect.PolicyPreview{}, api.AccessOnly, api.AccessOnly
	return []api.Route{set, del}
}

func (s *PolicyPreviews) previewSet(w http.ResponseWriter, r *http.Request, p api.Params) error {
	x, err := s.Policies.parse(r, p)
	if err != nil {
		return err
	}
	// Empty definitions at the cluster's level run the state machine's own checks.
	scratch := topology.New()
	s.Policies.Defs.View(func(t *topology.Topology) { scratch.SetLevel(t.Level()) })
	if _, err := scratch.Apply(topology.SetPolicy{VHost: "/", Operator: s.Policies.Operator, Policy: x}); err != nil {
		return err
	}
	change := policyeffect.Change{VHost: p["vhost"], Name: x.Name, Operator: s.Policies.Operator, Policy: &x}
	return s.reply(w, r, change, s.Policies.keyWarnings(p["vhost"], x.Definition))
}

func (s *PolicyPreviews) previewDelete(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if _, ok := s.Policies.one(p); !ok {
		return api.ErrMissing
	}
	return s.reply(w, r, policyeffect.Change{VHost: p["vhost"], Name: p["name"], Operator: s.Policies.Operator}, nil)
}

func (s *PolicyPreviews) reply(w http.ResponseWriter, r *http.Request, c policyeffect.Change, warnings []string) error {
	ctx := api.LiftLimits(w, r) // a long scan must not hold up the real changes that wait for admission
	limited, cancel := context.WithTimeout(ctx, policyeffect.QueryTime)
	defer cancel()
	account, err := s.Memory.Reserve(limited, s.Memory.Budget.QueryBytes())
	if err != nil {
		return err
	}
	preview, err := policyeffect.Preview(ctx, s.Policies.Defs, c, s.Backlogs(limited))
	account.Close() // before the response, which has no write deadline
	if err != nil {
		return err
	}
	preview.Warnings = append(preview.Warnings, warnings...)
	return api.Reply(w, preview)
}
