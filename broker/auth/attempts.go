package auth

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
)

// sourcesMax limits the tracked sources (combinations of protocol, address and user). At the limit, all per-source counts are reset.
const sourcesMax = 10_000

// userNameMax is the maximum length of an AMQP short string. Longer user names are truncated.
const userNameMax = 255

// Attempts counts login attempts on this node since startup or the last Reset. The zero value counts by protocol only.
type Attempts struct {
	Sources bool // also count by client address and user name

	mu        sync.Mutex
	protocols map[Source]Tally
	sources   map[Source]Tally
}

// Source identifies the origin of login attempts. Address and User are "" in per-protocol totals.
type Source struct{ Protocol, Address, User string }

// Tally counts login attempts by outcome.
type Tally struct{ Succeeded, Failed uint64 }

// SourceTally holds the numbers of successful and failed logins from one source.
type SourceTally struct {
	Source
	Tally
}

// Count records a login attempt. user is "" if the attempt failed before the client sent a name.
func (a *Attempts) Count(protocol string, peer net.Addr, user string, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.protocols == nil {
		a.protocols, a.sources = make(map[Source]Tally), make(map[Source]Tally)
	}
	add(a.protocols, Source{Protocol: protocol}, ok)
	// The user name becomes a Prometheus label, so it is truncated and made valid UTF-8. Do this before counting, or two names with the
	// same label would produce duplicate series. Clone the name so that it cannot keep a buffer with the password in memory.
	user = strings.ToValidUTF8(user[:min(len(user), userNameMax)], "\uFFFD")
	source := Source{protocol, (Credentials{Peer: peer}).Address(), strings.Clone(user)}
	if !a.Sources || (source.Address == "" && user == "") {
		return
	}
	if len(a.sources) >= sourcesMax {
		clear(a.sources)
	}
	add(a.sources, source, ok)
}

func add(to map[Source]Tally, s Source, ok bool) {
	t := to[s]
	if ok {
		t.Succeeded++
	} else {
		t.Failed++
	}
	to[s] = t
}

// Protocols returns the totals for each protocol.
func (a *Attempts) Protocols() []SourceTally { return a.sorted(&a.protocols) }

// BySource returns the totals for each combination of protocol, client address and user name.
func (a *Attempts) BySource() []SourceTally { return a.sorted(&a.sources) }

func (a *Attempts) sorted(from *map[Source]Tally) []SourceTally {
	a.mu.Lock()
	list := make([]SourceTally, 0, len(*from))
	for s, t := range *from {
		list = append(list, SourceTally{s, t})
	}
	a.mu.Unlock()
	slices.SortFunc(list, func(a, b SourceTally) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Address, b.Address), cmp.Compare(a.User, b.User))
	})
	return list
}

// Reset clears all counts.
func (a *Attempts) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.protocols)
	clear(a.sources)
}
