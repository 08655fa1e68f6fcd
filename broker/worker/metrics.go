package worker

import "github.com/warrenmq/warren/broker/metrics"

// AddMetrics adds the metrics of the workers on this node.
func (s *Supervisor) AddMetrics(f *metrics.Families) {
	type class struct {
		kind  Kind
		state State
	}
	counts, down := make(map[class]float64), 0.0
	for _, r := range s.Reports() {
		counts[class{r.Key.Kind, r.State}]++
		if r.State == Starting || r.State == Failed {
			down++
		}
		labels := []string{"kind", string(r.Key.Kind), "vhost", r.Key.VHost, "name", r.Key.Name}
		f.Gauge("warren_link_state", "1 for the current state of a shovel or federation link on this node.", 1, append(labels, "state", string(r.State))...)
		f.Counter("warren_link_forwarded_messages_total", "Messages that a shovel or federation link has forwarded on this node.", r.Forwarded, labels...)
		f.Counter("warren_link_failures_total", "Failed attempts to run a shovel or federation link on this node.", r.Failures, labels...)
	}
	f.Gauge("warren_links_down", "Shovels and federation links on this node that are neither running nor paused.", down)
	for _, state := range []State{Starting, Running, Failed, Paused} {
		if n := counts[class{Shovel, state}]; n > 0 {
			f.Gauge("rabbitmq_shovel_dynamic", "Dynamic shovels on this node.", n, "status", rabbitMQState(Shovel, state))
		}
		if n := counts[class{Federation, state}]; n > 0 {
			f.Gauge("rabbitmq_federation_links", "Federation links on this node.", n, "status", rabbitMQState(Federation, state))
		}
	}
}

// rabbitMQState returns RabbitMQ's name for a state.
func rabbitMQState(kind Kind, state State) string {
	switch {
	case state != Failed:
		return string(state)
	case kind == Shovel:
		return "terminated"
	}
	return "error"
}
