package management

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

const closedReason = "this cluster is a standby; connect to the primary east"

func (w *world) closeCluster(localUsers ...string) {
	w.health.Pair = health.Pair{Role: "standby", State: "following", LagKnown: true, Refusal: closedReason}
	w.server.cfg.Closed = func() (string, []string) { return closedReason, localUsers }
	w.rewire()
}

// servedWhileClosed matches the routes other than GET that a closed cluster serves.
var servedWhileClosed = regexp.MustCompile(`^/api/(` + strings.Join([]string{
	`standby.*`, `login`, `warren/authenticate`, `auth/attempts/{node}(/source)?`, `reset(/{node})?`,
	`connections/({name}|username/{user})`, `stream/connections/{vhost}/{name}`,
	`warren/nodes/{node}(/(maintenance|removal|replaced|suspension|gc|collection|log/level|log/rotation|limits/memory|limits/disk))?`,
	`warren/groups/{group}/leader`, `warren/recovery/{group}`, `warren/replicas/grow`, `warren/rebalance`, `rebalance/queues`,
	`warren/object-store/claim`, `warren/warnings`, `warren/streams/{vhost}/{queue}/unavailable/give-up`,
	`queues/quorum/({vhost}/{queue}/(leader|replicas/add|replicas/delete)|replicas/on/{node}/(grow|shrink))`,
}, "|") + `)$`)

func TestClosedClusterServesOnlyReadsAndItsOwnAdministration(t *testing.T) {
	w := tenantWorld(t)
	w.addCaller("admin", "administrator", foreign)
	w.closeCluster("admin")
	for _, e := range w.server.gate.Endpoints() {
		want := !servedWhileClosed.MatchString(e.Pattern)
		if e.Method == http.MethodGet {
			want = e.Pattern == "/api/aliveness-test/{vhost}" || e.Pattern == "/api/warren/vhosts/{vhost}/amqp"
		}
		code, body := w.call("admin", e.Method, w.foreignPath(e, foreign), exampleBody(e))
		if refused := code == http.StatusConflict && strings.Contains(body, closedReason); refused != want {
			t.Errorf("%s %s: %d %s; want a refusal: %t", e.Method, e.Pattern, code, body, want)
		}
	}
}

func TestClosedClusterChangesItsLocalUsersAndFailsTheChecksOfBalancers(t *testing.T) {
	w := tenantWorld(t)
	w.health = Health{InService: true, MetadataReady: true, MostConnections: 1, Listeners: []Listener{{Protocol: "amqp"}}}
	w.node.StandbyLagAlarm = true
	w.closeCluster("local")
	w.steps([]step{
		{`PUT /api/users/local {"password":"p","tags":""}`, 201, ""},
		{`PUT /api/permissions/own/local {"configure":"","read":"","write":""}`, 201, ""},
		{`PUT /api/users/copied {"password":"p","tags":""}`, 409, closedReason},
		{`GET /api/health/checks/is-in-service`, 503, closedReason},
		{`GET /api/health/checks/ready-to-serve-clients`, 503, `"cause":"cluster_closed"`},
		{`GET /api/health/checks/alarms`, 503, `"resource":"standby lag"`},
		{`GET /api/overview`, 200, `"closed_reason":"` + closedReason},
	})
}
