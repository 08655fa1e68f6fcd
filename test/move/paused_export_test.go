//go:build long

package move

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// RabbitMQ must accept a Warren export with paused shovels and federation links. It has no paused state, so it starts the shovel.
func TestRabbitMQImportsAnExportWithPausedLinks(t *testing.T) {
	r := RabbitMQ(t, "rabbitmq_federation", "rabbitmq_shovel", "rabbitmq_shovel_management")
	w := Warren(t, cluster.Options{})
	w.Do("POST", "definitions?links=paused", `{"parameters":[
		{"vhost":"/","component":"shovel","name":"s","value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}},
		{"vhost":"/","component":"federation-upstream","name":"u","value":{"uri":"amqp:///other"}}]}`)
	var export json.RawMessage
	w.Get("definitions", &export)
	if strings.Count(string(export), `"paused":true`) != 2 {
		t.Fatalf("the export does not mark both links as paused: %s", export)
	}
	r.Do("POST", "definitions", string(export))
	r.Get("parameters/federation-upstream/%2F/u", new(any))
	Eventually(t, func() error {
		var shovels []struct{ Name, State string }
		r.Get("shovels", &shovels)
		if len(shovels) != 1 || shovels[0].State != "running" {
			return fmt.Errorf("RabbitMQ's shovels are %+v", shovels)
		}
		return nil
	})
}
