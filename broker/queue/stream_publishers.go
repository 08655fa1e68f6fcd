package queue

import (
	"cmp"
	linked "container/list"
	"slices"
)

// MaxStreamPublishers is the number of named publishers that one stream remembers. A further one evicts the publisher that has been idle
// longest. The stream may then store a resend of the evicted publisher twice, but never drops a new message.
const MaxStreamPublishers = 10_000

// publishers holds the highest stored publishing ID of each named publisher.
type publishers struct {
	byName map[string]*linked.Element
	order  linked.List // of *NamedValue, least recently used first
}

// use returns a publisher's record, or nil, and makes it the most recently used one.
func (p *publishers) use(name []byte) *NamedValue {
	e := p.order.Back()
	if e == nil || e.Value.(*NamedValue).Name != string(name) {
		e = p.byName[string(name)]
	}
	if e == nil {
		return nil
	}
	p.order.MoveToBack(e)
	return e.Value.(*NamedValue)
}

// add records a publisher that is not in the table.
func (p *publishers) add(publisher NamedValue) {
	if p.byName == nil {
		p.byName = make(map[string]*linked.Element)
	}
	if len(p.byName) >= MaxStreamPublishers {
		evicted := p.order.Remove(p.order.Front())
		delete(p.byName, evicted.(*NamedValue).Name)
	}
	p.byName[publisher.Name] = p.order.PushBack(&publisher)
}

// byUse lists the publishers, least recently used first.
func (p *publishers) byUse() (list []NamedValue) {
	for e := p.order.Front(); e != nil; e = e.Next() {
		list = append(list, *e.Value.(*NamedValue))
	}
	return list
}

// Sequence returns the highest publishing ID that is stored for a named publisher.
func (q *Queue) Sequence(reference string) (id uint64, ok bool) {
	if e := q.streamOrEmpty().publishers.byName[reference]; e != nil {
		return e.Value.(*NamedValue).Value, true
	}
	return 0, false
}

// Publishers lists the named publishers with their highest stored publishing IDs, sorted by name.
func (q *Queue) Publishers() []NamedValue {
	list := q.streamOrEmpty().publishers.byUse()
	slices.SortFunc(list, func(a, b NamedValue) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
