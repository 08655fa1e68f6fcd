package management

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
)

func (s *Server) shovelRoutes() {
	h := s.handle
	h(get, "/api/shovels", monitor, scoped(s, s.shovels))
	h(get, "/api/shovels/{vhost}", monitor, scoped(s, s.shovels))
	// RabbitMQ lets monitoring users do these too, although they reveal passwords and change the cluster.
	h(get, "/api/shovels/vhost/{vhost}/{name}", policymaker, ofShovel(s.getParameter))
	h(del, "/api/shovels/vhost/{vhost}/{name}", policymaker, ofShovel(s.deleteShovel))
	h(del, "/api/shovels/vhost/{vhost}/{name}/restart", policymaker, s.restartShovel)
}

// ofShovel adapts a handler of runtime parameters to a path that names no component.
func ofShovel(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		h(w, r, params{"component": topology.ShovelComponent, "vhost": p["vhost"], "name": p["name"]})
	}
}

func (s *Server) shovels(ctx context.Context, p params) []map[string]any {
	list := []map[string]any{}
	for _, status := range s.workerStatuses(ctx, worker.Shovel, s.visible(ctx, p)) {
		list = append(list, showShovel(&status))
	}
	return list
}

// showShovel returns a status in RabbitMQ's shape. Unlike RabbitMQ, it names the ends in every state.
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

func (s *Server) deleteShovel(w http.ResponseWriter, r *http.Request, p params) {
	x, found := s.findParameter(p)
	value, _ := x.Value.(map[string]any)
	switch {
	case !found && s.hasVHost(p["vhost"]):
		done(w, false) // as in RabbitMQ
	case value["internal"] == true:
		reply(w, http.StatusMethodNotAllowed, problem{"protected", fmt.Sprintf(
			"Cannot delete protected shovel '%s' in virtual host '%s'. Use delete_shovel --force, or clear its parameter.", x.Name, x.VHost)})
	default:
		s.deleteParameter(w, r, p)
	}
}

func (s *Server) restartShovel(w http.ResponseWriter, r *http.Request, p params) {
	s.restartWorker(w, r, worker.Key{Kind: worker.Shovel, VHost: p["vhost"], Name: p["name"]})
}

// checkShovelAccess returns why the caller may not set a parameter, or "". A URI without a host needs no
// credentials, so the caller must have access to its virtual host.
func (s *Server) checkShovelAccess(c *Caller, x topology.Parameter) (reason string) {
	if x.Component != topology.ShovelComponent || c.operator {
		return ""
	}
	d, err := shovel.Parse(x.Name, x.Value)
	if err != nil {
		return err.Error()
	}
	for _, vhost := range d.LocalVHosts() {
		if !s.hasVHost(vhost) || !c.visits(vhost) {
			return fmt.Sprintf("Validation failed\n\nuser %q may not connect to vhost %q\n", c.name(), vhost)
		}
	}
	return ""
}
