package management

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestPausingAShovelFromAnExchangeWarns(t *testing.T) {
	for source, warns := range map[string]bool{
		`"src-queue":"a"`:                                   false,
		`"src-exchange":"amq.topic"`:                        true,
		`"src-protocol":"amqp10","src-address":"/queues/a"`: false,
		`"src-protocol":"amqp10","src-address":"/topic/a"`:  true,
	} {
		w := newWorld(t)
		w.top.SetLevel(level.Third)
		w.warnings(`PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp://h","dest-uri":"amqp://","dest-queue":"b",` + source + `}}`)
		if got := w.warnings(`PUT /api/shovels/vhost/%2F/s/pause `); strings.Contains(got, "misses") != warns {
			t.Errorf("%s: the warning is %q", source, got)
		}
	}
}
