package management

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// queueIndex has the names of all queues in order, so that a page of a long list costs no
// more than the page.
type queueIndex struct {
	mu     sync.Mutex
	list   []queueName // not changed once it was given out
	count  int         // of the definitions that list was made of
	lastID queue.ID
}

type queueName struct {
	vhost, name string
	id          queue.ID
}

func nameOfQueue(q *topology.Queue) queueName { return queueName{q.VHost, q.Name, q.ID} }

func (a queueName) compare(b queueName) int {
	if a.vhost != b.vhost {
		return strings.Compare(a.vhost, b.vhost)
	}
	return strings.Compare(a.name, b.name)
}

// names are the queues that operators know of, by vhost and name. A queue that came has a new
// number, and one that went is missing in the count: so whatever changed shows in these two.
func (x *queueIndex) names(t *topology.Topology) []queueName {
	x.mu.Lock()
	defer x.mu.Unlock()
	count, lastID := t.QueueCount(), t.LastID()
	if x.list != nil && count == x.count && lastID == x.lastID {
		return x.list
	}
	if lastID < x.lastID || uint64(lastID-x.lastID) > uint64(count) { // most are new
		x.list, x.count, x.lastID = allNames(t), count, lastID
		return x.list
	}
	came := make([]queueName, 0, lastID-x.lastID)
	for id := x.lastID + 1; id <= lastID; id++ {
		if q := t.QueueByID(id); q != nil && !q.Hidden() && !topology.IsReplyQueue(q.Name) {
			came = append(came, nameOfQueue(q))
		}
	}
	slices.SortFunc(came, queueName.compare)
	x.list, x.count, x.lastID = merge(t, x.list, came), count, lastID
	return x.list
}

func allNames(t *topology.Topology) []queueName {
	list := make([]queueName, 0, t.QueueCount())
	for _, vhost := range t.VHosts() {
		for _, q := range t.Queues(vhost) {
			if !topology.IsReplyQueue(q.Name) { // no queue to RabbitMQ
				list = append(list, nameOfQueue(q))
			}
		}
	}
	return list
}

// merge leaves out of old what is gone, and puts in what came.
func merge(t *topology.Topology, old, came []queueName) []queueName {
	list := make([]queueName, 0, len(old)+len(came))
	for _, q := range old {
		if t.QueueByID(q.id) == nil {
			continue
		}
		for len(came) > 0 && came[0].compare(q) < 0 {
			list, came = append(list, came[0]), came[1:]
		}
		list = append(list, q)
	}
	return append(list, came...)
}

// within are those of some vhosts, which are in order. They are copied unless they are all, or of one.
func within(all []queueName, vhosts []string) []queueName {
	parts, length := make([][]queueName, len(vhosts)), 0
	for i, vhost := range vhosts {
		parts[i] = inVHost(all, vhost)
		length += len(parts[i])
	}
	switch {
	case length == len(all):
		return all
	case len(parts) == 1:
		return parts[0]
	}
	return slices.Concat(parts...)
}

// inVHost cuts out those of a vhost.
func inVHost(list []queueName, vhost string) []queueName {
	first, _ := slices.BinarySearchFunc(list, vhost, func(q queueName, v string) int { return cmp.Compare(q.vhost, v) })
	n, _ := slices.BinarySearchFunc(list[first:], vhost, func(q queueName, v string) int {
		if q.vhost == v {
			return -1
		}
		return 1
	})
	return list[first : first+n]
}
