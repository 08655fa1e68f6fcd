package node_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// The first virtual host is created while the cluster forms. Its settings may need cluster level 2, so that level must already be active.
func TestInitialDefinitionsCanUseLevel2Features(t *testing.T) {
	t.Parallel()
	counting := policy.Policy{Name: "p", Pattern: "(?x) ^ q", Definition: map[string]any{"delivery-count-semantics": "4.2"}}
	n := live.Start(t, node.Config{
		First:     node.First{QueueType: "stream"},
		NewVHosts: node.NewVHosts{Policies: []node.VHostPolicy{{Policy: counting}}},
	}, "n")[0]
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	var q struct {
		Type           string
		OperatorPolicy string `json:"operator_policy"`
	}
	if err := control.NewClient(n.Dir).Get(t.Context(), control.Path("queues", "/", "q"), &q); err != nil || q.Type != "stream" || q.OperatorPolicy != "p" {
		t.Errorf("%+v, %v; want a stream with the operator policy p", q, err)
	}
}
