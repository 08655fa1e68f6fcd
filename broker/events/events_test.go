package events

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

type collector struct{ keys, texts []string }

func (c *collector) Wanted() bool { return true }

func (c *collector) Publish(key string, f Fields) {
	c.keys, c.texts = append(c.keys, key), append(c.texts, fmt.Sprint(f))
}

type oneNode struct{}

func (oneNode) Nodes() []string                          { return []string{"n1"} }
func (oneNode) Place(*topology.Queue) (string, []string) { return "n1", []string{"n1"} }

func record(t *testing.T, top *topology.Topology, c topology.Command) (got collector) {
	t.Helper()
	var r Recorder
	applied := r.Command(top, c)
	result, err := top.Apply(c)
	if err != nil {
		t.Fatalf("%+v: %v", c, err)
	}
	applied()
	r.Changes(top, result.Changes, oneNode{})
	r.Flush(&got)
	return got
}

func TestDefinitionChangesEmitEvents(t *testing.T) {
	top := topology.New()
	queue := topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 1}}
	setPolicy := func(name, pattern string) topology.Command {
		return topology.SetPolicy{VHost: "v", Policy: policy.Policy{Name: name, Pattern: pattern, ApplyTo: "all", Definition: map[string]any{"max-length": int64(1)}}}
	}
	for _, step := range []struct {
		command topology.Command
		want    string
	}{
		{topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}, "vhost.created" + strings.Repeat(" exchange.created", 7)},
		{queue, "queue.created"},
		{queue, ""},
		{topology.DeclareExchange{Exchange: topology.Exchange{VHost: "v", Name: "x", Type: "x-recent-history", AutoDelete: true}, Group: 1}, "exchange.created"},
		{topology.Bind{Binding: topology.Binding{VHost: "v", Source: "x", Destination: "q"}}, "binding.created"},
		{setPolicy("p", "^q$"), "queue.policy.updated policy.set"},
		{setPolicy("other", "^none$"), "policy.set"},
		{topology.ClearPolicy{VHost: "v", Name: "p"}, "queue.policy.cleared policy.cleared"},
		{topology.DeleteQueue{VHost: "v", Name: "q"}, "binding.deleted queue.deleted exchange.deleted"},
		{topology.SetVHostLimits{VHost: "v", Limits: map[string]int64{"max-queues": 1}}, "vhost.limits.set"},
		{topology.SetParameter{Parameter: topology.Parameter{VHost: "v", Component: "c", Name: "n", Value: true}}, "parameter.set"},
		{topology.DeleteVHost{Name: "v"}, "policy.cleared parameter.cleared vhost.limits.cleared" + strings.Repeat(" exchange.deleted", 7) + " vhost.deleted"},
		{topology.DeleteVHost{Name: "v"}, ""},
	} {
		if got := strings.Join(record(t, top, step.command).keys, " "); got != step.want {
			t.Errorf("%+v: got %q, want %q", step.command, got, step.want)
		}
	}
}

func TestMoveEmitsItsStartAndItsEnd(t *testing.T) {
	top := topology.New()
	top.SetLevel(6)
	record(t, top, topology.DeclareVHost{VHost: topology.VHost{Name: "v"}})
	record(t, top, topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 1}})
	id := top.Queue("v", "q").ID
	for _, step := range []struct {
		command     topology.Command
		want, field string
	}{
		{topology.BeginMove{ID: id, From: 1, To: 1, Pinned: true}, "", ""},
		{topology.BeginMove{ID: id, From: 1, To: 2, Reason: "busy"}, "queue.move.started", "reason:busy"},
		{topology.ReportMove{ID: id, Number: 1, Copied: 1, Total: 2}, "", ""},
		{topology.EndMove{ID: id, Number: 1, Group: 1, Failure: "full"}, "queue.move.failed", "failure:full"},
		{topology.BeginMove{ID: id, From: 1, To: 2}, "queue.move.started", "from_group:1"},
		{topology.EndMove{ID: id, Number: 2, Group: 2}, "queue.move.completed", "to_group:2"},
		{topology.BeginMove{ID: id, From: 2, To: 1}, "queue.move.started", "from_group:2"},
		{topology.EndMove{ID: id, Number: 3, Group: 2, Failure: "canceled by an operator"}, "queue.move.canceled", "to_group:1"},
	} {
		got := record(t, top, step.command)
		if strings.Join(got.keys, " ") != step.want || !strings.Contains(strings.Join(got.texts, " "), step.field) {
			t.Errorf("%+v: got %q with %q, want %q with %q", step.command, got.keys, got.texts, step.want, step.field)
		}
	}
}

func TestUserChangesEmitEvents(t *testing.T) {
	var r Recorder
	var got collector
	first, second := auth.User{Name: "u", PasswordHash: []byte("one"), Tags: []string{"a"}}, auth.User{Name: "u", PasswordHash: []byte("two"), Tags: []string{"a"}}
	r.UserStored(auth.User{}, false, first)
	r.UserStored(first, true, first)
	r.UserStored(first, true, second)
	r.UserStored(second, true, auth.User{Name: "u"})
	r.Flush(&got)
	want := "user.created user.tags.set user.password.changed user.password.cleared user.tags.set"
	if keys := strings.Join(got.keys, " "); keys != want || got.texts[2] != "map[name:u user_who_performed_action:rmq-internal]" {
		t.Errorf("got %q with %q", keys, got.texts)
	}
}

func TestSecretsAreRedacted(t *testing.T) {
	for _, c := range []struct {
		value map[string]any
		kept  string
	}{
		{map[string]any{"src-uri": "amqp://u:hunter2@host:5672/%2F", "src-queue": "q"}, "src-queue:q src-uri:amqp://host:5672/%2F"},
		{map[string]any{"uri": []any{"amqps://host?password=hunter2", "amqp://"}}, "[amqps://host amqp://]"},
		{map[string]any{"uri": "amqps://host?password=a@hunter2"}, redacted},
		{map[string]any{"uri": "amqp://u:12/hunter2@host"}, redacted},
		{map[string]any{"uri": "amqp://u:12#hunter2@host"}, redacted},
		{map[string]any{"uri": "amqp://u:hunter2%zz@host"}, redacted},
		{map[string]any{"uri": "amqp://u:hunter2"}, redacted},
		{map[string]any{"uri": "u:hunter2@host"}, redacted},
		{map[string]any{"note": "see amqp://u:hunter2@host"}, redacted},
		{map[string]any{"a": []any{map[string]any{"Password": "hunter2", "api_key": []any{"hunter2"}}}}, redacted},
	} {
		before := fmt.Sprint(c.value)
		got := record(t, topology.New(), topology.SetParameter{Parameter: topology.Parameter{Name: "p", Value: c.value}}).texts[0]
		if strings.Contains(got+fmt.Sprint(Table(c.value)), "hunter2") || !strings.Contains(got, c.kept) {
			t.Errorf("%v became %s and %s", c.value, got, Table(c.value))
		}
		if after := fmt.Sprint(c.value); after != before {
			t.Errorf("the stored value changed from %s to %s", before, after)
		}
	}
}
