package restore

import "github.com/warrenmq/warren/broker/restore"

// maxPasses limits the passes over the backup file. Each queue in a dead-letter chain needs its own pass, and a common setup for delaying
// messages chains 28 queues.
const maxPasses = 32

// loadOrder decides which pass over the backup file loads each queue. A restored queue may immediately forward dead letters or delayed
// messages. Its target queues are loaded in an earlier pass, so that forwarded messages arrive after the targets' own restored messages.
type loadOrder struct {
	model  *model
	filled map[restore.Name]bool   // the queues that have records to load
	pass   map[restore.Name]int    // pass number by queue; set to 0 while a queue is being visited, so that recursion stops at a cycle
	after  map[deadLetterRoute]int // caches, for each dead-letter route, the first pass after all of the route's target queues are loaded
}

// loadPasses groups the queues by the pass over the backup file that loads them.
func loadPasses(m *model, queues []restore.Queue) (passes [][]restore.Queue) {
	o := loadOrder{m, make(map[restore.Name]bool), make(map[restore.Name]int), make(map[deadLetterRoute]int)}
	for _, q := range queues {
		o.filled[q.Name] = q.Records() > 0
	}
	// Queues should be loaded after their dead-letter targets, but in a cycle that is guaranteed only for the first queue visited. So start
	// with the queues that have a TTL or a delay, because they forward messages even without a consumer.
	// Dead letters that enter such a queue before it is loaded can overtake its backlog.
	for _, q := range queues {
		if q.Exchange || m.settings(q.Name).MessageTTL.Set {
			o.passOf(q.Name)
		}
	}
	for _, q := range queues {
		pass := min(o.passOf(q.Name), maxPasses-1)
		for len(passes) <= pass {
			passes = append(passes, nil)
		}
		passes[pass] = append(passes[pass], q)
	}
	return passes
}

func (o loadOrder) passOf(n restore.Name) int {
	if pass, visited := o.pass[n]; visited {
		return pass
	}
	o.pass[n] = 0
	if n.Exchange {
		o.pass[n] = o.passAfter(deadLetterRoute{exchange: n})
	} else {
		o.pass[n] = o.passAfter(routeOf(n.VHost, o.model.settings(n)))
	}
	return o.pass[n]
}

func (o loadOrder) passAfter(route deadLetterRoute) int {
	pass, visited := o.after[route]
	if visited {
		return pass
	}
	o.after[route] = 0
	for _, target := range route.targets(o.model) {
		pass = max(pass, o.passOf(target))
		if o.filled[target] {
			pass = max(pass, o.passOf(target)+1)
		}
	}
	o.after[route] = pass
	return pass
}
