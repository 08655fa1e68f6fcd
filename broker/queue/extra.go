package queue

// extra is what only few runs have: messages settled between unsettled ones, returns, and what
// messages brought along. Bit and number i belong to sequence number base+i; base stays when
// the run is shortened.
//
// Runs that are next to each other and alike share one, which has no number that belongs to a
// certain message. So a message that was published alone, with a time to live, costs no more
// than one without.
type extra struct {
	base     uint64
	settled  bitmap         // nil when none is
	returned column[uint32] // how often
	details  *details       // nil when there are none
	death    *death         // of dead letters only; never changed once they are listed
	shared   bool           // nothing of it may be changed
}

// details are what fewer runs have.
type details struct {
	failed     column[uint32] // failed or interrupted deliveries; see Queue.failures
	ttls       column[uint64] // nanoseconds + 1; 0: none
	priorities column[uint16] // as the messages name them: see Message.named
	sizes      column[uint32] // of the bodies, where the run's bytes do not say enough
	owner      uint64         // an Owner, of all messages of the run
}

// death is how all messages of a run of dead letters died.
type death struct {
	reason  Reason
	refused bool   // the queue never had them
	at      int64  // Unix nanoseconds
	shift   uint64 // sequence numbers less numbers of the dead letters
}

func (d *death) like(e *death) bool { return d == e || (d != nil && e != nil && *d == *e) }

var none details

// detail is never nil, and not to be changed.
func (x *extra) detail() *details {
	if x == nil || x.details == nil {
		return &none
	}
	return x.details
}

// lowest is the priority 0 in a column, where 0 is none.
const lowest = 256

// named is the priority that a message names, in the encoding of details.
func (m *Message) named() uint16 {
	if m.Priority == 0 && m.HasPriority {
		return lowest
	}
	return uint16(m.Priority)
}

// kinds counts runs by what their messages brought along.
type kinds struct {
	timed  int // with a time to live
	plain  int // without priorities
	zero   int // whose messages all name priority 0, as some clients always do
	ranked int // with other priorities
}

func (k *kinds) count(x *extra, n int) {
	d := x.detail()
	if d.ttls != nil {
		k.timed += n
	}
	switch p := d.priorities; {
	case p == nil:
		k.plain += n
	case len(p) == 1 && p[0] == lowest:
		k.zero += n
	default:
		k.ranked += n
	}
}

// like says whether a run with x may be one with a run that has y, or share y with it.
func (x *extra) like(y *extra) bool {
	switch {
	case x == y:
		return x == nil || x.shared
	case x == nil || y == nil:
		return false
	}
	d, e := x.detail(), y.detail()
	return x.settled == nil && y.settled == nil && x.returned.like(y.returned) && x.death.like(y.death) &&
		d.failed.like(e.failed) && d.ttls.like(e.ttls) && d.priorities.like(e.priorities) && d.sizes.like(e.sizes) && d.owner == e.owner
}

// own is a copy of a shared extra, for the run that begins at base.
func (x *extra) own(base uint64) *extra {
	o := &extra{base: base, death: x.death, returned: append(column[uint32](nil), x.returned...)}
	if x.details != nil {
		d := *x.details // columns but failed are never changed
		d.failed = append(column[uint32](nil), d.failed...)
		o.details = &d
	}
	return o
}
