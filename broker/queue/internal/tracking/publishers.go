package tracking

import (
	"container/list"
	"encoding/binary"

	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Declaration is the latest declaration of a publisher reference. A stream refuses the reference's entries of any other generation.
type Declaration struct {
	Generation uint64 // 0 if the reference was never declared
	Node       string // the ServerID of the publisher's node, or empty if no publisher has this generation
	Epoch      uint64 // that node's process epoch
}

// Publisher is a stream's state for one publisher reference.
type Publisher struct {
	NamedValue      // the reference and its highest stored publishing ID
	Stored     bool // whether there is such an ID
	Declaration
}

// Store sets the highest stored publishing ID.
func (r *Publisher) Store(id uint64) { r.Value, r.Stored = id, true }

// Publishers holds the record of each named publisher.
type Publishers struct {
	byName map[string]*list.Element
	order  list.List // of *Publisher, least recently used first
}

// Len returns the number of records.
func (p *Publishers) Len() int { return len(p.byName) }

// Get returns a copy of a publisher's record, which is zero if there is none.
func (p *Publishers) Get(name string) Publisher {
	if e := p.byName[name]; e != nil {
		return *e.Value.(*Publisher)
	}
	return Publisher{}
}

// Accepts reports whether a restore may set a publishing ID. An append may also raise one, unless the table is full: it may then have
// evicted the declaration of a publisher that uses the IDs in between for other messages.
func (p *Publishers) Accepts(v NamedValue, appending bool) bool {
	r := p.Get(v.Name)
	return (!appending && !r.Stored) || (appending && p.Len() < MaxPublishers && (!r.Stored || r.Value < v.Value))
}

// Undeclare forgets all declarations.
func (p *Publishers) Undeclare() {
	for _, e := range p.byName {
		e.Value.(*Publisher).Declaration = Declaration{}
	}
}

// Use returns a publisher's record, or nil, and makes it the most recently used one.
func (p *Publishers) Use(name []byte) *Publisher {
	e := p.order.Back()
	if e == nil || e.Value.(*Publisher).Name != string(name) {
		e = p.byName[string(name)]
	}
	if e == nil {
		return nil
	}
	p.order.MoveToBack(e)
	return e.Value.(*Publisher)
}

// Need is like Use, but adds a missing record.
func (p *Publishers) Need(name string) *Publisher {
	if r := p.Use([]byte(name)); r != nil {
		return r
	}
	if len(p.byName) >= MaxPublishers {
		evicted := p.order.Remove(p.order.Front())
		delete(p.byName, evicted.(*Publisher).Name)
	}
	r := &Publisher{NamedValue: NamedValue{Name: name}}
	xmaps.Put(&p.byName, name, p.order.PushBack(r))
	return r
}

// ByUse lists the publishers that have stored an entry, least recently used first.
func (p *Publishers) ByUse() (values []NamedValue) {
	for e := p.order.Front(); e != nil; e = e.Next() {
		if r := e.Value.(*Publisher); r.Stored {
			values = append(values, r.NamedValue)
		}
	}
	return values
}

// Append encodes the table for a snapshot.
func (p *Publishers) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p.byName)))
	for e := p.order.Front(); e != nil; e = e.Next() {
		r := e.Value.(*Publisher)
		dst = varint.AppendBool(binary.AppendUvarint(AppendName(dst, r.Name), r.Value), r.Stored)
		dst = binary.AppendUvarint(AppendName(binary.AppendUvarint(dst, r.Generation), r.Node), r.Epoch)
	}
	return dst
}

// Restore decodes the output of Append into an empty table.
func (p *Publishers) Restore(r *varint.Reader) {
	for i := range r.Count(leastPublisher) {
		v := Publisher{NamedValue{ReadName(r), r.Uvarint()}, r.Bool(), Declaration{r.Uvarint(), ReadName(r), r.Uvarint()}}
		if i >= MaxPublishers || !ValidName(v.Name) || p.byName[v.Name] != nil {
			r.Fail()
			return
		}
		*p.Need(v.Name) = v
	}
}
