// Package refusal counts the messages and requests that a node has refused or skipped, and keeps the recent ones for warrenctl doctor.
//
// Only failure paths call this package. The record lives in the memory of one node, and its size is limited.
//
// # Locks
//
// Record.mu may be taken under any lock.
package refusal

import (
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/xmaps"
)

// Window is the time after its latest refusal for which an Entry stays in the record.
const Window = time.Minute

// ackTimeoutWindow replaces Window for an AckTimeout, which happens once and then explains why a queue has no consumers.
const ackTimeoutWindow = 15 * time.Minute

const (
	// Beyond these numbers of entries, a refusal is counted under its kind, reason and virtual host alone. One cause therefore cannot hide
	// the names of another.
	maxPerCause = 64
	maxEntries  = 4096

	maxClients = 4
	maxText    = 300
)

// Key identifies refusals that are counted together. Fields that do not apply are empty.
type Key struct {
	Kind   Kind
	Reason Reason
	// VHost must exist. It is empty for a client that has not reached a virtual host.
	VHost           string
	Queue, Exchange string
	Name            string // a stream consumer's name, or an MQTT client ID
	User            string
}

func (k *Key) cause() Key { return Key{Kind: k.Kind, Reason: k.Reason, VHost: k.VHost} }

// Client is a connection that was refused.
type Client struct {
	Connection string
	Name       string // the name that the client chose
	Host       string
}

// HostOf returns the host of an address, which may be nil.
func HostOf(a net.Addr) string {
	if a == nil {
		return ""
	}
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return a.String()
}

// Entry is a series of refusals without a pause of a whole Window. Nodes exchange its fields.
type Entry struct {
	Key
	Count      uint64
	Began, Age time.Duration // the time since the first and the latest refusal
	Detail     string        // of the latest refusal: its error text, or the routing key of an unroutable message
	Clients    []Client      // the latest ones with different names or hosts
}

type series struct {
	count       uint64
	first, last time.Time
	detail      string
	clients     []Client
}

// Record holds a node's refusals. The zero value is ready to use, and any goroutine may call its methods while holding any lock.
type Record struct {
	mu      sync.Mutex
	totals  map[Key]uint64 // by kind and reason
	recent  map[Key]*series
	causes  map[Key]int // the number of entries of each cause
	sweptAt time.Time
}

// Add counts n refusals. It copies the strings that it keeps. The client may be zero.
func (r *Record) Add(k Key, n uint64, detail string, c Client) {
	now := time.Now()
	k.Queue, k.Exchange, k.Name, k.User = cut(k.Queue), cut(k.Exchange), cut(k.Name), cut(k.User)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.totals == nil {
		r.totals, r.recent, r.causes = make(map[Key]uint64), make(map[Key]*series), make(map[Key]int)
	}
	r.totals[Key{Kind: k.Kind, Reason: k.Reason}] += n
	s := r.seriesOf(k, now)
	if now.Sub(s.last) >= Window {
		*s = series{first: now}
	}
	s.count, s.last = s.count+n, now
	if detail = cut(detail); detail != s.detail {
		s.detail = strings.Clone(detail)
	}
	if c.Name = cut(c.Name); c != (Client{}) && !slices.Contains(s.clients, c) {
		s.clients = slices.DeleteFunc(s.clients, func(old Client) bool { return old.Name == c.Name && old.Host == c.Host })
		s.clients = slices.Delete(s.clients, 0, max(len(s.clients)+1-maxClients, 0))
		s.clients = append(s.clients, Client{c.Connection, strings.Clone(c.Name), c.Host})
	}
}

func cut(text string) string { return text[:min(len(text), maxText)] }

func (r *Record) seriesOf(k Key, now time.Time) *series {
	if s := r.recent[k]; s != nil {
		return s
	}
	if now.Sub(r.sweptAt) >= time.Second {
		r.sweep(now)
	}
	cause := k.cause()
	if r.causes[cause] >= maxPerCause || len(r.recent) >= maxEntries {
		k = cause
	}
	s := r.recent[k]
	if s == nil {
		k.Queue, k.Exchange, k.Name, k.User = strings.Clone(k.Queue), strings.Clone(k.Exchange), strings.Clone(k.Name), strings.Clone(k.User)
		s = new(series)
		r.recent[k] = s
		r.causes[cause]++
	}
	return s
}

func (r *Record) sweep(now time.Time) {
	r.sweptAt = now
	r.drop(func(k Key, s *series) bool {
		if k.Reason == AckTimeout {
			return now.Sub(s.last) >= ackTimeoutWindow
		}
		return now.Sub(s.last) >= Window
	})
}

func (r *Record) drop(matches func(Key, *series) bool) {
	for k, s := range r.recent {
		if !matches(k, s) {
			continue
		}
		delete(r.recent, k)
		xmaps.Add(&r.causes, k.cause(), -1)
	}
}

// Forget drops the entries of a virtual host, so that a later one with the same name does not show them.
func (r *Record) Forget(vhost string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drop(func(k Key, _ *series) bool { return k.VHost == vhost })
}

// Recent returns the entries, in no particular order.
func (r *Record) Recent() []Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.sweep(now)
	list := make([]Entry, 0, len(r.recent))
	for k, s := range r.recent {
		list = append(list, Entry{k, s.count, now.Sub(s.first), now.Sub(s.last), s.detail, slices.Clone(s.clients)})
	}
	return list
}

// Totals yields the refusals of a kind since the node started, sorted by reason. It includes the usual reasons that have not occurred.
func (r *Record) Totals(kind Kind, yield func(Reason, uint64)) {
	totals := make(map[Reason]uint64)
	for _, reason := range usualReasons[kind] {
		totals[reason] = 0
	}
	r.mu.Lock()
	for k, n := range r.totals {
		if k.Kind == kind {
			totals[k.Reason] = n
		}
	}
	r.mu.Unlock()
	for _, reason := range slices.Sorted(maps.Keys(totals)) {
		yield(reason, totals[reason])
	}
}
