package links

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// ofShovel lets a runtime parameter handler serve a shovel route, by supplying the {component} that shovel paths lack.
func ofShovel(h api.Handler) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		return h(w, r, api.Params{"component": topology.ShovelComponent, "vhost": p["vhost"], "name": p["name"]})
	}
}

func (s *API) listShovels(w http.ResponseWriter, r *http.Request, p api.Params) error {
	keys := s.keys(worker.Shovel, s.Defs.Visible(r.Context(), p))
	return api.Rows[worker.Key, map[string]any]{List: keys, Names: nameOf, Describe: describing(s, showShovel)}.Reply(w, r)
}

// showShovel returns a status in RabbitMQ's format. Unlike RabbitMQ, it always includes the source and destination.
func showShovel(status *worker.Status) map[string]any {
	j := map[string]any{
		"name": status.Key.Name, "vhost": status.Key.VHost, "type": "dynamic", "node": status.Node,
		"state": string(status.State), "timestamp": status.Since.UTC().Format(time.DateTime),
		"forwarded": status.Forwarded, "pending": status.Pending, "remaining": "unlimited", "remaining_unacked": "unlimited",
	}
	maps.Copy(j, status.Info)
	maps.Copy(j, status.Details)
	switch status.State {
	case worker.Running:
		j["state"] = cmp.Or(status.Blocked, "running")
		j["blocked_status"] = j["state"]
	case worker.Failed:
		j["state"] = "terminated"
	}
	if status.Reason != "" {
		j["reason"] = status.Reason
	}
	return j
}

func (s *API) deleteShovel(w http.ResponseWriter, r *http.Request, p api.Params) error {
	x, found := s.Params.Find(p)
	value, _ := x.Value.(map[string]any)
	protected, _ := typed.Bool(value["internal"]) // a missing key means false, and validation refused any other value
	switch {
	case !found && s.Defs.HasVHost(p["vhost"]):
		return api.Done(w, false) // as in RabbitMQ, deleting a missing shovel succeeds
	case protected:
		return api.NewError(http.StatusMethodNotAllowed, "protected", fmt.Sprintf(
			"Cannot delete protected shovel '%s' in virtual host '%s'. Use delete_shovel --force, or clear its parameter.", x.Name, x.VHost))
	default:
		return s.Params.Delete(w, r, p)
	}
}

func (s *API) restartShovel(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return s.restartWorker(w, r, worker.Key{Kind: worker.Shovel, VHost: p["vhost"], Name: p["name"]})
}
