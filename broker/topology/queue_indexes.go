package topology

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/queue"
)

// queueIndexes holds the indexes that span all vhosts.
type queueIndexes struct {
	byID   map[queue.ID]*Queue
	paused map[queue.ID]*Queue
	moving map[queue.ID]*Queue
	owned  index // exclusive queues by owning connection
	homes  index // transient queues by home node
	groups index // replicated queues by their group

	resizing map[queue.ID]*Queue // queues with a value in Replicas
	apart    index               // pinned and separated queues, by the group that they are in or are moving to
}

func newQueueIndexes() queueIndexes {
	type byID = map[queue.ID]*Queue
	return queueIndexes{byID{}, byID{}, byID{}, index{}, index{}, index{}, byID{}, index{}}
}

func (x *queueIndexes) index(q *Queue) {
	x.byID[q.ID] = q
	if q.Paused {
		x.paused[q.ID] = q
	}
	if q.move != nil && q.move.Active {
		x.moving[q.ID] = q
	}
	if q.Replicas > 0 {
		x.resizing[q.ID] = q
	}
	x.apart.add(apartKey(q), q)
	x.owned.add(q.Owner, q)
	x.homes.add(q.Home, q)
	x.groups.add(groupKey(q.Group), q)
}

func (x *queueIndexes) unindex(q *Queue) {
	delete(x.byID, q.ID)
	delete(x.paused, q.ID)
	delete(x.moving, q.ID)
	delete(x.resizing, q.ID)
	x.apart.remove(apartKey(q), q)
	x.owned.remove(q.Owner, q)
	x.homes.remove(q.Home, q)
	x.groups.remove(groupKey(q.Group), q)
}

func (x *queueIndexes) cloneIndexes() *queueIndexes {
	return &queueIndexes{maps.Clone(x.byID), maps.Clone(x.paused), maps.Clone(x.moving), x.owned.clone(), x.homes.clone(), x.groups.clone(),
		maps.Clone(x.resizing), x.apart.clone()}
}

// Reserved reports whether a queue was pinned to the group or separated into it. Other queues should avoid such a group.
func (x *queueIndexes) Reserved(group uint64) bool { return len(x.apart[groupKey(group)]) > 0 }

func apartKey(q *Queue) string {
	switch m := q.Move(); {
	case !m.Pinned && !m.Separated():
		return ""
	case m.Active:
		return groupKey(m.To)
	}
	return groupKey(q.Group)
}

// index groups queues by a string key.
type index map[string]map[queue.ID]*Queue

func (i index) add(name string, q *Queue) {
	if name == "" {
		return
	}
	if i[name] == nil {
		i[name] = make(map[queue.ID]*Queue)
	}
	i[name][q.ID] = q
}

func (i index) remove(name string, q *Queue) {
	delete(i[name], q.ID)
	if len(i[name]) == 0 {
		delete(i, name)
	}
}

func (i index) clone() index {
	c := make(index, len(i))
	for name, queues := range i {
		c[name] = maps.Clone(queues)
	}
	return c
}

// sorted lists the queues under name in the order of their ids.
func (i index) sorted(name string) []*Queue {
	return slices.SortedFunc(maps.Values(i[name]), func(a, b *Queue) int {
		return cmp.Compare(a.ID, b.ID)
	})
}

// groupKey returns the index key of a group, or "" for group 0.
func groupKey(group uint64) string {
	if group == 0 {
		return ""
	}
	return strconv.FormatUint(group, 10)
}
