package doctor

import "slices"

type queueName struct{ vhost, name string }

type queueIndex map[queueName]*Queue

// get returns an empty Queue if there are no facts about the queue.
func (x queueIndex) get(vhost, name string) *Queue {
	if q := x[queueName{vhost, name}]; q != nil {
		return q
	}
	return new(Queue)
}

// outcomeFindings applies the rules for messages, clients and links. It leaves out a finding that is only a symptom of another one.
// It returns separately the findings that need more history than their queue has.
func (f *Facts) outcomeFindings() (found, unproven []Finding) {
	queues, byQueue := make(queueIndex), make(map[queueName]consumers)
	var consumed []queueName
	for _, c := range f.Consumers {
		name := queueName{c.VHost, c.Queue}
		if byQueue[name] == nil {
			consumed = append(consumed, name)
		}
		byQueue[name] = append(byQueue[name], c)
	}
	var flows []Finding
	for i := range f.Queues {
		q := &f.Queues[i]
		name := queueName{q.VHost, q.Name}
		queues[name] = q
		for _, x := range q.flowFindings(byQueue[name].busy()) {
			if q.knows(x.history) {
				flows = append(flows, x)
			} else {
				unproven = append(unproven, x)
			}
		}
		flows = append(flows, q.discards()...)
	}
	links, flows := linkFindings(f.Links, flows)
	explainByTimeouts(flows, f.Refusals)
	found = slices.Concat(links, refusalFindings(f.Refusals, queues), missingTargets(f.Targets, f.Queues), flows)
	for _, u := range f.Unroutable {
		found = append(found, u.finding())
	}
	for _, o := range f.Overtaken {
		found = append(found, o.finding())
	}

	type subject struct {
		queueName
		kind string
	}
	reported := make(map[subject]bool)
	for _, x := range found {
		reported[subject{queueName{x.VHost, x.Queue}, x.Kind}] = true
	}
	for _, name := range consumed {
		loops := reported[subject{name, "redelivery_loop"}] || reported[subject{name, "dead_letter_loop"}]
		for _, x := range byQueue[name].findings() {
			if !reported[subject{name, x.Kind}] && !(loops && x.Kind == "consumer_rejecting") {
				found, reported[subject{name, x.Kind}] = append(found, x), true
			}
		}
	}
	return slices.DeleteFunc(found, func(x Finding) bool {
		source := queueName{x.VHost, queues.get(x.VHost, x.Queue).DeadLettersOf}
		return x.Kind == "dead_letters_accumulating" && reported[subject{source, "consumer_rejecting"}]
	}), unproven
}

// linkFindings reports the links, and returns the findings about queues that remain. A shovel's finding replaces those about the backlog of
// its source queue.
func linkFindings(links []Link, flows []Finding) (found, rest []Finding) {
	for _, l := range links {
		var backlog []string
		flows = slices.DeleteFunc(flows, func(x Finding) bool {
			symptom := x.Kind == "no_consumers" || (l.Cause != LinkPaused && (x.Kind == "queue_growing" || x.Kind == "consumers_not_acknowledging"))
			if symptom = symptom && l.Shovel && x.VHost == l.VHost && x.Queue == l.Queue; symptom {
				backlog = x.Evidence
			}
			return symptom
		})
		if l.Cause != LinkPaused || backlog != nil {
			found = append(found, l.finding(backlog))
		}
	}
	return found, flows
}
