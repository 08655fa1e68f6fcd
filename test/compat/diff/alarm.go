package diff

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// Short is a resource that can raise an alarm.
type Short string

// Resources that can raise an alarm.
const (
	Memory Short = "memory"
	Disk   Short = "disk"
)

// told is how long to sleep so that an alarm reaches all Warren nodes. The test cannot poll instead, because a node does not expose which
// alarms of other nodes it knows about.
const told = 1200 * time.Millisecond

// bounds returns the rabbitmqctl command that controls the alarm, with the argument that raises the alarm (on) and the one that clears it
// (off). Warren accepts the same arguments.
func (w Short) bounds() (command, on, off string) {
	if w == Memory {
		return "set_vm_memory_high_watermark", "0.0000001", "0.6"
	}
	return "set_disk_free_limit", "1000000000000000", "50000000"
}

// Alarm raises a resource alarm on the given nodes, or on all nodes by default. On RabbitMQ, it uses the only node. The alarm lasts until
// end() is called or the scenario finishes. Scenario.Alone must be set.
func (s *S) Alarm(what Short, nodes ...int) (end func()) {
	_, on, off := what.bounds()
	s.limit(what, on, nodes)
	if s.broker.warren != nil {
		s.Pause(told)
	}
	s.Record("%s is short", what)
	lasts := true
	s.Cleanup(func() {
		if lasts {
			s.limit(what, off, nodes)
		}
	})
	return func() {
		s.limit(what, off, nodes)
		lasts = false
		s.Record("%s suffices", what)
	}
}

func (s *S) limit(what Short, value string, nodes []int) {
	if s.broker.warren == nil {
		command, _, _ := what.bounds()
		if err := cluster.RabbitMQCtl(s.ctx, "r1", s.broker.Ctl, command, value); err != nil {
			s.stop("%v", err)
		}
		return
	}
	for i, client := range s.broker.clients {
		if len(nodes) > 0 && !slices.Contains(nodes, i+1) {
			continue
		}
		path := fmt.Sprintf("http://warren/api/warren/nodes/n%d/limits/%s", i+1, what)
		if err := httpcall.JSON(s.ctx, client, http.MethodPut, path, fmt.Sprintf(`{"value":%q}`, value), nil); err != nil {
			s.stop("%v", err)
		}
	}
}
