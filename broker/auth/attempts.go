package auth

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
)

// sourcesMax bounds the sources that are told apart: where more come, counting begins anew.
const sourcesMax = 10_000

// userNameMax is how many bytes of a name are kept: a shortstr's.
const userNameMax = 255

// Attempts counts who tried to log in on this node, since it began or the last Reset. The
// zero value counts by protocol alone.
type Attempts struct {
	Sources bool // tells apart where clients come from and whom they claim to be

	mu        sync.Mutex
	protocols map[Source]Tally
	sources   map[Source]Tally
}

// Source is where attempts come from; Address and User are "" where only protocols count.
type Source struct{ Protocol, Address, User string }

// Tally is what became of attempts.
type Tally struct{ Succeeded, Failed uint64 }

// SourceTally is a Source with its Tally.
type SourceTally struct {
	Source
	Tally
}

// Count adds an attempt. User is "" where it did not come to say who it is.
func (a *Attempts) Count(protocol string, peer net.Addr, user string, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.protocols == nil {
		a.protocols, a.sources = make(map[Source]Tally), make(map[Source]Tally)
	}
	add(a.protocols, Source{Protocol: protocol}, ok)
	// A name may be a part of what holds the password, too, and longer than any user's.
	// It becomes a Prometheus label, so names that would be shown alike are counted together.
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

// Protocols are the sums of each protocol.
func (a *Attempts) Protocols() []SourceTally { return a.sorted(&a.protocols) }

// BySource are those of each source.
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

// Reset begins anew.
func (a *Attempts) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.protocols)
	clear(a.sources)
}
