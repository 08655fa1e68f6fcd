package management

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// queueIndex caches all queue names in sorted order, so that serving one page of the queue list does not need to sort them all.
type queueIndex struct {
	mu     sync.Mutex
	list   []queueName // immutable once returned
	count  int         // the topology's queue count when list was built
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

// names returns the queues to list, sorted by virtual host and name. It reuses the cached list while the last queue ID and the queue count
// are unchanged. That detects every change: a new queue raises the last ID, and a deletion without a new queue lowers the count.
func (x *queueIndex) names(t *topology.Topology) []queueName {
	x.mu.Lock()
	defer x.mu.Unlock()
	count, lastID := t.QueueCount(), t.LastID()
	if x.list != nil && count == x.count && lastID == x.lastID {
		return x.list
	}
	if lastID < x.lastID || uint64(lastID-x.lastID) > uint64(count) { // rebuild the index if the IDs went backward, or if looking up every new ID would cost more than a rebuild
		x.list, x.count, x.lastID = allNames(t), count, lastID
		return x.list
	}
	added := make([]queueName, 0, lastID-x.lastID)
	for id := x.lastID + 1; id <= lastID; id++ {
		if q := t.QueueByID(id); q != nil && !q.Hidden() && !topology.IsReplyQueue(q.Name) {
			added = append(added, nameOfQueue(q))
		}
	}
	slices.SortFunc(added, queueName.compare)
	x.list, x.count, x.lastID = merge(t, x.list, added), count, lastID
	return x.list
}

func allNames(t *topology.Topology) []queueName {
	list := make([]queueName, 0, t.QueueCount())
	for _, vhost := range t.VHosts() {
		for _, q := range t.Queues(vhost) {
			if !topology.IsReplyQueue(q.Name) { // RabbitMQ does not list these as queues
				list = append(list, nameOfQueue(q))
			}
		}
	}
	return list
}

// merge combines the two sorted lists, dropping queues that have been deleted.
func merge(t *topology.Topology, old, added []queueName) []queueName {
	list := make([]queueName, 0, len(old)+len(added))
	for _, q := range old {
		if t.QueueByID(q.id) == nil {
			continue
		}
		for len(added) > 0 && added[0].compare(q) < 0 {
			list, added = append(list, added[0]), added[1:]
		}
		list = append(list, q)
	}
	return append(list, added...)
}

// within returns the queues in the given virtual hosts. vhosts must be sorted. The result may alias the input slice.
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

// inVHost returns the subslice with the queues of a virtual host.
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
