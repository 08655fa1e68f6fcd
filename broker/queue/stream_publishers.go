package queue

import (
	"cmp"
	linked "container/list"
	"slices"
)

// MaxStreamPublishers is the number of named publishers that one stream remembers. A further one evicts the publisher that has been idle
// longest. The stream refuses the evicted publisher's entries until it is declared again, and may then store a resend twice.
const MaxStreamPublishers = 10_000

// publisherRecord is a stream's state for one publisher reference.
type publisherRecord struct {
	NamedValue      // the reference and its highest stored publishing ID
	stored     bool // whether there is such an ID
	Declaration
}

func (r *publisherRecord) store(id uint64) { r.Value, r.stored = id, true }

// publishers holds the record of each named publisher.
type publishers struct {
	byName map[string]*linked.Element
	order  linked.List // of *publisherRecord, least recently used first
}

// get returns a copy of a publisher's record, which is zero if there is none.
func (p *publishers) get(name string) publisherRecord {
	if e := p.byName[name]; e != nil {
		return *e.Value.(*publisherRecord)
	}
	return publisherRecord{}
}

// use returns a publisher's record, or nil, and makes it the most recently used one.
func (p *publishers) use(name []byte) *publisherRecord {
	e := p.order.Back()
	if e == nil || e.Value.(*publisherRecord).Name != string(name) {
		e = p.byName[string(name)]
	}
	if e == nil {
		return nil
	}
	p.order.MoveToBack(e)
	return e.Value.(*publisherRecord)
}

// need is like use, but adds a missing record.
func (p *publishers) need(name string) *publisherRecord {
	if r := p.use([]byte(name)); r != nil {
		return r
	}
	if p.byName == nil {
		p.byName = make(map[string]*linked.Element)
	}
	if len(p.byName) >= MaxStreamPublishers {
		evicted := p.order.Remove(p.order.Front())
		delete(p.byName, evicted.(*publisherRecord).Name)
	}
	r := &publisherRecord{NamedValue: NamedValue{Name: name}}
	p.byName[name] = p.order.PushBack(r)
	return r
}

// byUse lists the publishers that have stored an entry, least recently used first.
func (p *publishers) byUse() (list []NamedValue) {
	for e := p.order.Front(); e != nil; e = e.Next() {
		if r := e.Value.(*publisherRecord); r.stored {
			list = append(list, r.NamedValue)
		}
	}
	return list
}

// Sequence returns the highest publishing ID that is stored for a named publisher.
func (q *Queue) Sequence(reference string) (id uint64, ok bool) {
	r := q.streamOrEmpty().publishers.get(reference)
	return r.Value, r.stored
}

// importSequence sets a publishing ID from a backup or another broker. It skips a declared publisher, which may already be numbering new
// messages from the ID that it has queried. A higher ID would drop those messages as duplicates.
func (q *Queue) importSequence(publisher NamedValue) {
	if q.Declaration(publisher.Name).Generation == 0 {
		q.needStream().publishers.need(publisher.Name).store(publisher.Value)
	}
}

// Publishers lists the named publishers with their highest stored publishing IDs, sorted by name.
func (q *Queue) Publishers() []NamedValue {
	list := q.streamOrEmpty().publishers.byUse()
	slices.SortFunc(list, func(a, b NamedValue) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
