package management

import (
	"context"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

func (w *world) define(commands ...topology.Command) {
	w.t.Helper()
	for _, c := range commands {
		if _, err := w.top.Apply(c); err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestDeclareStripsLineBreaksFromNames(t *testing.T) {
	newWorld(t).steps([]step{
		{"PUT /api/queues/%2F/a%0D%0Ab {}", 201, ""},
		{"GET /api/queues/%2F/ab", 200, `"name":"ab"`},
		{"PUT /api/exchanges/%2F/a%0Ab {}", 201, ""},
		{"GET /api/exchanges/%2F/ab", 200, `"name":"ab"`},
		{"PUT /api/queues/%2F/%0A {}", 400, "queue name cannot be empty"},
	})
}

// A definitions import can create names with line breaks. If DELETE stripped line breaks, it would delete the wrong object.
func TestDeleteUsesTheExactName(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"a", "a\n"} {
		w.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name}},
			topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: name, Type: topology.Direct}})
	}
	w.steps([]step{
		{"POST /api/bindings/%2F/e/a%0A/q/a%0A {}", 201, ""},
		{"GET /api/bindings/%2F/e/a/q/a", 200, "[]"},
		{"DELETE /api/queues/%2F/a%0A", 204, ""},
		{"DELETE /api/exchanges/%2F/a%0A", 204, ""},
		{"GET /api/queues/%2F/a%0A", 404, objectNotFound},
		{"GET /api/queues/%2F/a", 200, `"name":"a"`},
		{"GET /api/exchanges/%2F/a", 200, `"name":"a"`},
	})
}

func TestRedeclareKeepsLineBreaksInAnExistingName(t *testing.T) {
	w := newWorld(t)
	w.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "a\n"}},
		topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "a\n", Type: topology.Direct}})
	w.steps([]step{
		{"PUT /api/queues/%2F/a%0A {}", 204, ""},
		{"PUT /api/exchanges/%2F/a%0A {}", 204, ""},
		{"GET /api/queues/%2F/a", 404, objectNotFound},
		{"GET /api/exchanges/%2F/a", 404, objectNotFound},
	})
}

func TestRedeclareNeedsOnlyTheConfigurePermission(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management")
	w.permissions = append(w.permissions, auth.Permission{User: "m", VHost: "/", Configure: ".*"})
	for _, request := range []string{
		`PUT /api/queues/%2F/q {"arguments":{"x-dead-letter-exchange":"other"}}`,
		`PUT /api/exchanges/%2F/x {"arguments":{"alternate-exchange":"other"}}`,
	} {
		if got := w.as("m", request); got.Code != 401 {
			t.Errorf("new: %s: %d %s, want 401", request, got.Code, got.Body)
		}
		w.do(request)
		if got := w.as("m", request); got.Code != 204 {
			t.Errorf("existing: %s: %d %s, want 204", request, got.Code, got.Body)
		}
	}
}

func TestExchangeTypeIsCheckedBeforePermissions(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management")
	w.permissions = append(w.permissions, auth.Permission{User: "m", VHost: "/"})
	if got := w.as("m", `PUT /api/exchanges/%2F/x {"type":"none"}`); got.Code != 400 {
		t.Errorf("got %d %s, want 400", got.Code, got.Body)
	}
}

func TestReservedQueueNamesCanOnlyBeRedeclared(t *testing.T) {
	w := newWorld(t)
	w.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "amq.gen-1"}, ServerNamed: true})
	w.steps([]step{
		{"PUT /api/queues/%2F/amq.gen-1 {}", 204, ""},
		{"PUT /api/queues/%2F/amq.gen-2 {}", 401, "Access refused."},
		{"PUT /api/queues/%2F/amq.rabbitmq.reply-to {}", 401, "Access refused."},
	})
}

func TestStreamDeletionHonorsTheIfEmptyFlag(t *testing.T) {
	newWorld(t).steps([]step{
		{`PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-queue-type":"stream"}}`, 201, ""},
		{"DELETE /api/queues/%2F/s/contents", 400, "NOT_IMPLEMENTED - queue.purge not supported by stream queues queue 's' in vhost '/'"},
		{"DELETE /api/queues/%2F/s?if-empty=true", 400, "not empty"},
		{"DELETE /api/queues/%2F/s", 204, ""},
	})
}

func TestOnlyAdministratorsDeleteExclusiveQueues(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management", "/")
	w.addUser("admin", "administrator", "/")
	w.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "amq.gen-1", Exclusive: true, Owner: "c1"}, ServerNamed: true})
	for _, request := range []string{"DELETE /api/queues/%2F/amq.gen-1/contents", "DELETE /api/queues/%2F/amq.gen-1"} {
		if got := w.as("m", request); got.Code != 400 || !strings.Contains(got.Body.String(), "cannot obtain exclusive access") {
			t.Errorf("user: %s: %d %s, want 400", request, got.Code, got.Body)
		}
		if got := w.as("admin", request); got.Code != 204 {
			t.Errorf("administrator: %s: %d %s, want 204", request, got.Code, got.Body)
		}
	}
	if !strings.Contains(w.log.String(), "what=queue.deleted") {
		t.Errorf("the deletion is not in the audit log:\n%s", &w.log)
	}
}

func TestRelaxedRedeclarationSettingAppliesOverHTTP(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Core.RelaxedRedeclare = true
	w.rewire()
	w.steps([]step{
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum"}}`, 201, ""},
		{`PUT /api/queues/%2F/q {"durable":true}`, 204, ""},
	})
}

// countingQueues counts the declare requests sent to a queue's leader. Each request restarts the queue's x-expires timer.
type countingQueues struct {
	core.Queues
	declares int
}

func (q *countingQueues) Counts(context.Context, queue.ID) (uint64, int, error) {
	q.declares++
	return 0, 0, nil
}

func TestDeclaringAQueueOverHTTPUpdatesChurnStatsAndNotifiesTheLeader(t *testing.T) {
	w, counters, queues := newWorld(t), new(stats.Node), new(countingQueues)
	w.server.cfg.Core = core.Config{Stats: counters, Queues: queues}
	w.rewire()
	const put = `PUT /api/queues/%2F/q {"arguments":{"x-expires":60000}}`
	w.steps([]step{{put, 201, ""}, {put, 204, ""}})
	if queues.declares != 1 {
		t.Errorf("%d declares reached the leader, want 1", queues.declares)
	}
	for churn, want := range map[stats.Churn]uint64{stats.QueueDeclared: 2, stats.ConnectionCreated: 0, stats.ChannelCreated: 0} {
		if got := counters.Churn(churn); got != want {
			t.Errorf("%v is %d, want %d", churn, got, want)
		}
	}
}
