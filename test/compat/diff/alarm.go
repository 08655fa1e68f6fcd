package diff

import (
	"context"
	"fmt"
	"net/http"
	"slices"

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
	lasts := true
	s.Cleanup(func() {
		if lasts {
			s.limit(what, off, nodes)
		}
	})
	s.limit(what, on, nodes)
	s.Record("%s is short", what)
	return func() {
		s.limit(what, off, nodes)
		lasts = false
		s.Record("%s suffices", what)
	}
}

// limit sets a limit that raises or clears an alarm.
func (s *S) limit(what Short, value string, nodes []int) {
	if s.broker.warren == nil {
		command, _, _ := what.bounds()
		if err := cluster.RabbitMQCtl(s.ctx, "r1", s.broker.Ctl, command, value); err != nil {
			s.stop("%v", err)
		}
		return
	}
	for i := range s.broker.clients {
		if len(nodes) == 0 || slices.Contains(nodes, i+1) {
			if err := s.limitNode(i, what, value); err != nil {
				s.stop("%v", err)
			}
		}
	}
}

// limitNode sets a limit on one Warren node, and waits until every node has acted on the change of its alarms.
func (s *S) limitNode(target int, what Short, value string) error {
	ctx, cancel := context.WithTimeout(s.ctx, waitLimit)
	defer cancel()
	nodes, clients := s.broker.warren.Nodes, s.broker.clients
	var marks []int
	for _, n := range nodes {
		marks = append(marks, n.Log.Mark())
	}
	name := nodes[target].Name
	path := fmt.Sprintf("http://warren/api/warren/nodes/%s/limits/%s", name, what)
	if err := httpcall.JSON(ctx, clients[target], http.MethodPut, path, fmt.Sprintf(`{"value":%q}`, value), nil); err != nil {
		return err
	}
	for i, n := range nodes {
		line := []string{"resource alarms changed on another node", "node=" + name + "@"}
		if i == target {
			line = []string{"resource alarm ", "resource=" + string(what)}
		}
		if _, err := n.Log.Await(ctx, marks[i], line...); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		// A node logs the change while it still holds the lock on its alarms. This request needs the same lock.
		if err := httpcall.JSON(ctx, clients[i], http.MethodGet, "http://warren/api/nodes/"+n.Name, "", nil); err != nil {
			return err
		}
	}
	return nil
}
