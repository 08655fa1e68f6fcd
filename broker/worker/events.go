package worker

import (
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/events"
)

// Event keys, fields and state names match RabbitMQ's. Warren adds the "paused" state and the "leftovers" field.

func publishStatus(p events.Publisher, spec *Spec, state State, reason string) {
	if !p.Wanted() {
		return
	}
	fields := eventFields(spec)
	fields["status"] = rabbitMQState(spec.Key.Kind, state)
	if spec.Key.Kind == Shovel {
		fields["type"] = "dynamic"
		if state == Failed {
			fields["reason"] = reason
		}
		p.Publish("shovel.worker.status", fields)
		return
	}
	fields["timestamp"] = time.Now().Format(time.DateTime)
	if state == Failed {
		fields["error"] = reason
	}
	p.Publish("federation.link.status", fields)
}

func publishRemoved(p events.Publisher, spec *Spec, leftovers string) {
	if !p.Wanted() {
		return
	}
	key, fields := "federation.link.removed", eventFields(spec)
	if spec.Key.Kind == Shovel {
		key, fields = "shovel.worker.removed", events.Fields{"name": spec.Key.Name, "vhost": spec.Key.VHost}
	}
	if leftovers != "" {
		fields["leftovers"] = leftovers
	}
	p.Publish(key, fields)
}

func eventFields(spec *Spec) events.Fields {
	fields := events.Fields{"vhost": spec.Key.VHost}
	maps.Copy(fields, spec.Info)
	if spec.Key.Kind == Shovel {
		fields["name"] = spec.Key.Name
	}
	return fields
}
