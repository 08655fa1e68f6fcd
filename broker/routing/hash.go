package routing

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/topology"
)

// ring implements x-consistent-hash. A jump hash picks a bucket for each message, and each destination owns a range of buckets. The range's
// size is the weight given as the binding key of the destination's first binding. Adding a destination moves keys only to that destination.
// Removing a destination shifts all later ranges.
//
// Destinations are sorted by the serial numbers of their bindings, so every node uses the same order.
type ring struct {
	header, property string                 // which header or property to hash; if both are empty, the routing key is hashed
	bindings         map[uint64]ringBinding // by serial number

	// The first match after a change computes ends, so that loading many bindings computes it only once.
	assigned sync.Once
	ends     []ringEnd
}

type ringBinding struct {
	weight int
	to     target
}

// ringEnd is a destination and the end of its bucket range.
type ringEnd struct {
	to     target
	behind int
}

func newRing(def *topology.Exchange) *ring {
	r := &ring{bindings: make(map[uint64]ringBinding)}
	r.header, _ = def.Arguments[topology.HashHeader].(string)
	r.property, _ = def.Arguments[topology.HashProperty].(string)
	return r
}

func (r *ring) add(b *topology.Binding, to target) {
	r.bindings[b.Serial] = ringBinding{b.Weight(), to}
	r.assigned, r.ends = sync.Once{}, nil
}

func (r *ring) remove(b *topology.Binding, _ target) {
	delete(r.bindings, b.Serial)
	r.assigned, r.ends = sync.Once{}, nil
}

// assignBuckets reassigns the buckets. Only the first binding to each destination counts.
func (r *ring) assignBuckets() {
	seen := make(map[target]struct{}, len(r.bindings))
	r.ends = make([]ringEnd, 0, len(r.bindings))
	buckets := 0
	for _, serial := range slices.Sorted(maps.Keys(r.bindings)) {
		b := r.bindings[serial]
		if _, ok := seen[b.to]; ok {
			continue
		}
		seen[b.to] = struct{}{}
		buckets += b.weight
		r.ends = append(r.ends, ringEnd{b.to, buckets})
	}
}

func (r *ring) match(w *walk) {
	r.assigned.Do(r.assignBuckets)
	if len(r.ends) == 0 {
		return
	}
	bucket := jump(r.hash(w), r.ends[len(r.ends)-1].behind)
	i, _ := slices.BinarySearchFunc(r.ends, bucket, func(e ringEnd, bucket int) int {
		if e.behind <= bucket {
			return -1
		}
		return 1
	})
	w.take(r.ends[i].to)
}

// hash hashes the configured header, property or routing key. All messages that lack the value get the same hash.
func (r *ring) hash(w *walk) uint64 {
	switch {
	case r.header != "":
		return hashValue(w.readHeaders()[r.header])
	case r.property != "":
		value, _ := w.readProperty(r.property)
		return hashString(value)
	}
	return hashString(w.key)
}

// hashValue hashes a header value. Equal integers hash the same regardless of width.
func hashValue(v any) uint64 {
	switch v := v.(type) {
	case string:
		return hashString(v)
	case []byte:
		return hashString(string(v))
	}
	b := topology.Binding{Arguments: topology.Arguments{"": canonical(v)}} // wrap v in a Binding to reuse the canonical encoding of Binding.Identity
	return hashString(b.Identity())
}

// canonical normalizes the type of v, so that equal values hash identically.
func canonical(v any) any {
	if n, ok := topology.Integer(v); ok {
		return n
	}
	if f, ok := v.(float32); ok {
		return float64(f)
	}
	return v
}

// hashString is FNV-1a with a final mixing step. The result is the same in every process.
func hashString(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// jump implements Lamping and Veach's jump consistent hash. When buckets are appended, each key either stays in its bucket or moves to a
// new bucket.
func jump(key uint64, buckets int) int {
	b, j := int64(-1), int64(0)
	for j < int64(buckets) {
		b = j
		key = key*2862933555777941757 + 1
		j = int64(float64(b+1) * (float64(1<<31) / float64(key>>33+1)))
	}
	return int(b)
}

// modulus implements x-modulus-hash: the hash of the routing keys, modulo the number of destinations. Destinations are
// sorted by name.
type modulus struct {
	places []modulusTarget
}

type modulusTarget struct {
	name  string // kind and name
	to    target
	count int // number of bindings
}

func place(b *topology.Binding) string {
	if b.ToExchange {
		return "exchange " + b.Destination
	}
	return "queue " + b.Destination
}

func (m *modulus) find(name string) (int, bool) {
	return slices.BinarySearchFunc(m.places, name, func(p modulusTarget, name string) int { return strings.Compare(p.name, name) })
}

func (m *modulus) add(b *topology.Binding, to target) {
	name := place(b)
	i, ok := m.find(name)
	if ok {
		m.places[i].count++
		return
	}
	m.places = slices.Insert(m.places, i, modulusTarget{name, to, 1})
}

func (m *modulus) remove(b *topology.Binding, _ target) {
	i, ok := m.find(place(b))
	if !ok {
		return
	}
	m.places[i].count--
	if m.places[i].count == 0 {
		m.places = slices.Delete(m.places, i, i+1)
	}
}

func (m *modulus) match(w *walk) {
	if len(m.places) == 0 {
		return
	}
	key := w.key
	if len(w.also) > 0 { // include each key's length to keep the encoding unambiguous
		b := binary.AppendUvarint(nil, uint64(len(key)))
		b = append(b, key...)
		for _, k := range w.also {
			b = append(binary.AppendUvarint(b, uint64(len(k))), k...)
		}
		key = string(b)
	}
	w.take(m.places[hashString(key)%uint64(len(m.places))].to)
}
