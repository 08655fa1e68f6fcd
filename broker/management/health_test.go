package management

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/certs"
)

const ok = `{"status":"ok"}`

// The response bodies match RabbitMQ 4.2, except for the order of the JSON keys.
func TestUnauthenticatedHealthChecks(t *testing.T) {
	w := newWorld(t)
	amqp := []Listener{{Node: "n1", Protocol: "amqp", Port: 5672}}
	well := Health{InService: true, Connections: 1, MostConnections: 2, Listeners: amqp, Members: 3, Online: 3, Target: 3}
	is := func(change func(*Health)) Health { h := well; change(&h); return h }
	for _, c := range []struct {
		health Health
		check  string
		code   int
		want   string
	}{
		{well, "is-in-service", 200, ok},
		{well, "below-node-connection-limit", 200, ok},
		{well, "ready-to-serve-clients", 200, ok},
		{well, "reached-target-cluster-size", 200, ok},
		{is(func(h *Health) { h.InService = false }), "is-in-service", 503, `{"reason":"this rabbit node is not currently available to serve","status":"failed"}`},
		{is(func(h *Health) { h.InService = false }), "ready-to-serve-clients", 503, `{"reason":"the rabbit node is not currently available to serve","status":"failed"}`},
		{is(func(h *Health) { h.Connections = 2 }), "below-node-connection-limit", 503, `{"reason":"node connection limit is reached","status":"failed"}`},
		{is(func(h *Health) { h.Connections = 2 }), "ready-to-serve-clients", 503, `{"connections":2,"reason":"node connection limit is reached","status":"failed"}`},
		{is(func(h *Health) { h.Listeners = nil }), "ready-to-serve-clients", 503, `{"reason":"no active listeners for AMQP/AMQPS","status":"failed"}`},
		{is(func(h *Health) { h.Members, h.Online = 2, 1 }), "reached-target-cluster-size", 503,
			`{"online":1,"reason":"target cluster size not reached: 1 of 3 nodes are online","status":"failed","target":3}`},
		{is(func(h *Health) { h.Online = 1 }), "reached-target-cluster-size", 200, ok}, // the check counts all members, online or not, as in RabbitMQ
	} {
		w.health = c.health
		w.steps([]step{{"GET /api/health/checks/" + c.check, c.code, c.want}})
	}
}

func TestListenerHealthChecks(t *testing.T) {
	w := newWorld(t)
	w.health.Listeners = []Listener{{Protocol: "amqp", Port: 5672}, {Protocol: "amqp", Port: 5673}, {Protocol: "clustering", Port: 7947}}
	w.steps([]step{
		{"GET /api/health/checks/port-listener/5672", 200, `{"port":5672,"status":"ok"}`},
		{"GET /api/health/checks/port-listener/9999", 503, `{"missing":9999,"ports":[5672,5673,7947],"reason":"No active listener","status":"failed"}`},
		{"GET /api/health/checks/port-listener/x", 400, `{"error":"bad_request","reason":"Invalid port"}`},
		{"GET /api/health/checks/protocol-listener/AMQP091", 200, `{"protocols":["amqp","clustering"],"status":"ok"}`},
		{"GET /api/health/checks/protocol-listener/amqp,mqtt,amqps", 503,
			`{"missing":["mqtt","amqp/ssl"],"protocols":["amqp","clustering"],"reason":"No active listener","status":"failed"}`},
	})
}

func TestAlarmHealthChecks(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"GET /api/health/checks/alarms", 200, ok},
		{"GET /api/health/checks/local-alarms", 200, ok},
		{"GET /api/healthchecks/node", 200, ok},
		{"GET /api/healthchecks/node/n2", 503, `{"reason":"nodedown","status":"failed"}`},
		{"GET /api/healthchecks/node/n3", 404, objectNotFound},
	})
	w.node.MemAlarm, w.node.DiskFreeAlarm = true, true
	w.steps([]step{
		{"GET /api/health/checks/alarms", 503, `{"alarms":[{"node":"n1","resource":"memory"},{"node":"n1","resource":"disk space"}],` +
			`"reason":"There are alarms in effect in the cluster","status":"failed"}`},
		{"GET /api/health/checks/local-alarms", 503, `"reason":"There are alarms in effect on the node"`},
		{"GET /api/healthchecks/node/n1", 503, `{"reason":"resource alarm(s) in effect:[memory,disk space]","status":"failed"}`},
	})
}

func TestQuorumHealthChecks(t *testing.T) {
	w := newWorld(t)
	for _, c := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "a.1", Durable: true, Group: 1}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "gone", Home: "n1@1"}}, // a transient queue has no quorum to lose
	} {
		if _, err := w.top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	const (
		critical = "/api/health/checks/node-is-quorum-critical"
		leaders  = "/api/health/checks/quorum-queues-without-elected-leaders/"
		queue    = `"queues":[{"readable_name":"queue 'a.1' in vhost '/'","name":"a.1","virtual_host":"/","type":"rabbit_classic_queue"}`
	)
	w.health.Members = 1
	w.steps([]step{{"GET " + critical, 200, `{"reason":"single node cluster","status":"ok"}`}})
	w.health.Members = 3
	w.sight = LocalView{Node: "n1", Groups: []GroupMember{{Group: 1, Leading: true}}}
	w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n1"}}, {ID: 2, Replicas: []string{"n1"}}} // the second group has no queues
	w.steps([]step{{"GET " + critical, 200, ok}, {"GET " + leaders + "all-vhosts/", 200, ok}})
	w.groups[1].Replicas = []string{"n1", "n2", "n3"} // only n1 responds
	w.steps([]step{{"GET " + critical, 503, `"queues":[{"readable_name":"queue group 2","name":"queue group 2","virtual_host":"(not applicable)","type":"process"}]`}})
	w.groups = w.groups[:1]
	w.groups[0].Replicas = []string{"n1", "n2", "n3"}
	w.steps([]step{{"GET " + critical, 503, queue}, {"GET " + leaders + "vhost/%2F/", 503, queue}}) // the leader has lost its majority
	w.sight.Groups[0].Leading = false
	w.health.MetadataAtEdge = true
	w.steps([]step{
		{"GET " + critical, 503, `{"readable_name":"rabbitmq_metadata","name":"rabbitmq_metadata","virtual_host":"(not applicable)","type":"process"}`},
		{"GET " + leaders + "all-vhosts/", 503, `{` + queue + `],"reason":"Detected quorum queues without an elected leader","status":"failed"}`},
		{"GET " + leaders + "vhost/%2F/pattern/%5Ea", 503, queue},
		{"PUT /api/vhosts/other", 201, ""},
		{"GET " + leaders + "vhost/other/pattern/%5Ea", 200, ok},
		{"GET " + leaders + "all-vhosts/pattern/%5Eb", 200, ok},
		{"GET " + leaders + "all-vhosts/pattern/%28", 400, `"error":"bad_request"`},
	})

	w.health.MetadataReady = true
	w.addUser("outsider", "management")
	w.addUser("insider", "management", "/")
	w.addUser("monitor", "monitoring")
	for _, path := range []string{critical, leaders + "all-vhosts", leaders + "vhost/%2F", leaders + "vhost/%2F/pattern/%5Ea"} {
		for user, wantName := range map[string]bool{"outsider": false, "insider": true, "monitor": false} {
			if got := w.as(user, "GET "+path); got.Code != 503 || strings.Contains(got.Body.String(), "a.1") != wantName {
				t.Errorf("%s as %s: %d %s", path, user, got.Code, got.Body)
			}
		}
	}
	if got := w.as("outsider", "GET "+leaders+"all-vhosts/pattern/%5Eb"); got.Code != 503 {
		t.Errorf("status %d reveals that a hidden queue does not match the pattern", got.Code)
	}
	if got := w.as("monitor", "GET "+leaders+"all-vhosts/pattern/%5Eb"); got.Code != 200 {
		t.Errorf("status %d: the pattern of a monitoring user was not applied", got.Code)
	}
}

func TestMetadataHealthChecks(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"GET /api/health/checks/metadata-store/initialized", 503, `{"reason":"Metadata store has not yet reported as initialized","status":"failed"}`},
		{"GET /api/aliveness-test/%2F", 200, ok},
		{"GET /api/aliveness-test/none", 404, objectNotFound},
		{"GET /api/health/checks/virtual-hosts", 200, ok},
	})
	w.health.MetadataReady = true
	w.steps([]step{
		{"GET /api/health/checks/metadata-store/initialized", 200, ok},
		{"GET /api/health/checks/metadata-store/initialized/with-data", 200, ok},
		{"DELETE /api/vhosts/%2F", 204, ""},
		{"GET /api/health/checks/metadata-store/initialized/with-data", 503, `reports to have no virtual hosts`},
	})
}

func TestCertificateExpirationCheck(t *testing.T) {
	w := newWorld(t)
	now := time.Now()
	inUse := []certs.Status{
		{Use: "amqp/ssl", Files: certs.Files{Cert: "cert.pem"}, Items: []certs.Item{{Kind: certs.Certificate, NotAfter: now.Add(20 * day)}}},
		{Use: "amqp/ssl", Items: []certs.Item{{Kind: certs.RevocationList, NotAfter: now.Add(day)}}},
		{Use: "auth_ldap", Files: certs.Files{CA: "ca.pem"}, Items: []certs.Item{
			{Kind: certs.Authority, NotAfter: now.Add(50 * day)}, {Kind: certs.Authority, NotAfter: now, Idle: true},
		}},
	}
	w.health.Certificates = func() []certs.Status { return inUse }
	const check = "GET /api/health/checks/certificate-expiration/"
	w.health.Listeners = []Listener{{Node: "n1", Protocol: "amqp", Port: 5672}, {Node: "n1", Protocol: "amqp/ssl", IPAddress: "::", Port: 5671, CertFile: "cert.pem"}}
	w.steps([]step{
		{check + "2/weeks", 200, ok},
		{check + "1/MONTHS", 503, `"certfile_expires_on":["` + now.Add(20*day).UTC().Format("2006-01-02 15:04:05") + `"],"cacertfile_expires_on":[]}`},
		{check + "2/months", 503, `{"node":"n1","protocol":"auth_ldap","interface":"","port":0,"certfile":"","cacertfile":"ca.pem"`},
		{check + "1/moons", 400, "Time unit not recognised. Supported units: days, weeks, months, years."},
		{check + "x/days", 400, "Invalid expiration value."},
		{check + "1000/years", 400, "Invalid expiration value."},
	})
	inUse[0].Items[0].NotBefore = now.Add(time.Hour)
	w.steps([]step{{check + "1/days", 503, "Certificate is not yet valid"}})
	inUse[0].Items, inUse[0].Error = nil, "no such file"
	if code, body := w.do(check + "1/days"); code != 503 || !strings.Contains(body, "no such file") {
		t.Errorf("a certificate that is not there: %d %s", code, body)
	}
}
