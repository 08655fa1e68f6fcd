package flow

import (
	"bytes"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
)

// This file encodes fields in a fixed order. Numbers are uvarints. Strings and lists have a length prefix. The constants below are minimum
// encoded sizes. A decoder uses them to validate a list's length before allocating memory.
const (
	keyBytes     = 3
	sessionBytes = 16 + 3
	claimBytes   = 2*16 + 4
)

// Encode encodes the changes.
func (cs Changes) Encode() []byte { return AppendChanges(nil, cs) }

// AppendChanges appends the encoding of the changes.
func AppendChanges(dst []byte, cs Changes) []byte {
	return varint.AppendList(dst, cs, (*Change).append)
}

// Encode encodes the page.
func (p Page) Encode() []byte { return varint.AppendList(p.Next[:], p.Records, (*Record).append) }

// ReadPage decodes the output of Page.Encode.
func ReadPage(r *varint.Reader) Page {
	return Page{Next: readProducerID(r), Records: varint.ReadList(r, sessionBytes, readRecord)}
}

// AppendResults appends the encoding of the results.
func AppendResults(dst []byte, results []Result) []byte {
	return varint.AppendList(dst, results, (*Result).append)
}

// ReadResults decodes the output of AppendResults.
func ReadResults(r *varint.Reader) []Result { return varint.ReadList(r, 3, readResult) }

// ReadChanges decodes a nonempty list of changes.
func ReadChanges(r *varint.Reader) Changes {
	changes := varint.ReadList(r, sessionBytes, readChange)
	if len(changes) == 0 {
		r.Fail()
	}
	return changes
}

func (c *Change) append(dst []byte) []byte {
	dst = varint.AppendUvarints(c.Session.append(append(dst, byte(c.Action))), c.Number, uint64(c.Queue), c.Seq)
	return varint.AppendList(varint.AppendList(dst, c.Remove, (*FlowKey).append), c.Add, (*Flow).append)
}

func readChange(r *varint.Reader) Change {
	return Change{
		Action: varint.ReadEnum(r, UnclaimMessage), Session: readSession(r),
		Number: r.Uvarint(), Queue: ident.ID(r.Uvarint()), Seq: r.Uvarint(),
		Remove: varint.ReadList(r, keyBytes, readKey), Add: varint.ReadList(r, keyBytes, readFlow),
	}
}

func (v *Result) append(dst []byte) []byte {
	dst = appendOptional(append(dst, byte(v.Status)), v.Record, (*Record).append)
	return appendOptional(dst, v.Claim, (*Claim).append)
}

func readResult(r *varint.Reader) Result {
	return Result{Status: varint.ReadEnum(r, Limited), Record: readOptional(r, readRecord), Claim: readOptional(r, readClaim)}
}

func (k *FlowKey) append(dst []byte) []byte {
	return varint.AppendUvarints(append(dst, byte(k.Kind)), uint64(k.Queue), k.ID)
}

func readKey(r *varint.Reader) FlowKey {
	return FlowKey{Kind: varint.ReadEnum(r, Digest), Queue: ident.ID(r.Uvarint()), ID: r.Uvarint()}
}

func (f *Flow) append(dst []byte) []byte {
	dst = varint.AppendUvarints(f.FlowKey.append(dst), f.Value)
	if f.Kind == Replay {
		dst = varint.AppendString(dst, f.Data)
	}
	return dst
}

func readFlow(r *varint.Reader) Flow {
	f := Flow{FlowKey: readKey(r), Value: r.Uvarint()}
	if f.Kind == Replay {
		f.Data = string(r.Bytes())
	}
	return f
}

func (s *FlowSession) append(dst []byte) []byte {
	dst = varint.AppendUvarints(append(dst, s.Producer[:]...), s.Generation)
	return varint.AppendString(varint.AppendString(dst, s.VHost), s.ClientID)
}

func readSession(r *varint.Reader) FlowSession {
	return FlowSession{Producer: readProducerID(r), Generation: r.Uvarint(), VHost: string(r.Bytes()), ClientID: string(r.Bytes())}
}

// hasStaleBelow is set in an encoded record's epoch if StaleBelow follows NextNumber.
const hasStaleBelow = 1 << 62

func (v *Record) append(dst []byte) []byte {
	if v.StaleBelow == 0 {
		dst = varint.AppendUvarints(v.FlowSession.append(dst), v.Epoch, v.NextNumber)
	} else {
		dst = varint.AppendUvarints(v.FlowSession.append(dst), v.Epoch|hasStaleBelow, v.NextNumber, v.StaleBelow)
	}
	return varint.AppendList(dst, v.Flows, (*Flow).append)
}

func readRecord(r *varint.Reader) Record {
	v := Record{FlowSession: readSession(r), Epoch: r.Uvarint(), NextNumber: r.Uvarint()}
	if v.Epoch&hasStaleBelow != 0 {
		if v.Epoch, v.StaleBelow = v.Epoch&^hasStaleBelow, r.Uvarint(); v.StaleBelow == 0 {
			r.Fail()
		}
	}
	v.Flows = varint.ReadList(r, keyBytes, readFlow)
	for i := 1; i < len(v.Flows); i++ {
		if compare(v.Flows[i-1], v.Flows[i]) >= 0 {
			r.Fail()
		}
	}
	return v
}

func (c *Claim) append(dst []byte) []byte {
	dst = append(varint.AppendString(varint.AppendUvarints(dst, c.Seq), c.ClientID), c.Session[:]...)
	return varint.AppendUvarints(append(dst, c.Stamp.Producer[:]...), c.Stamp.Number, c.Stamp.Floor)
}

func readClaim(r *varint.Reader) Claim {
	return Claim{
		Seq: r.Uvarint(), ClientID: string(r.Bytes()), Session: readProducerID(r),
		Stamp: ident.Stamp{Producer: readProducerID(r), Number: r.Uvarint(), Floor: r.Uvarint()},
	}
}

// Append encodes the records for a snapshot.
func (t *Records) Append(dst []byte) []byte {
	dst = varint.AppendUvarints(dst, uint64(t.Len()))
	for r := range t.from(ident.ProducerID{}) {
		exported := r.export()
		dst = varint.AppendUvarints(exported.append(dst), r.updates)
	}
	return dst
}

// Restore decodes the output of Append into an empty table.
func (t *Records) Restore(r *varint.Reader) {
	var lastProducer []byte
	for range r.Count(sessionBytes) {
		v := readRecord(r)
		if bytes.Compare(v.Producer[:], lastProducer) <= 0 {
			r.Fail()
			return
		}
		restored := &record{FlowSession: v.FlowSession, epoch: v.Epoch, nextNumber: v.NextNumber, staleBelow: v.StaleBelow, updates: r.Uvarint()}
		restored.add(v.Flows)
		t.put(restored)
		t.bytes += restored.memory()
		lastProducer = restored.Producer[:]
	}
}

// Append encodes the claims for a snapshot.
func (t Claims) Append(dst []byte) []byte {
	dst = varint.AppendUvarints(dst, uint64(len(t)))
	for _, id := range slices.Sorted(maps.Keys(t)) {
		qc := t[id]
		dst = append(varint.AppendUvarints(dst, uint64(id), qc.epoch, qc.issued), qc.producer[:]...)
		dst = varint.AppendList(dst, qc.open, (*Claim).append)
	}
	return dst
}

// Restore decodes the output of Append into an empty table.
func (t Claims) Restore(r *varint.Reader) {
	var lastQueue ident.ID
	for range r.Count(len(ident.ProducerID{})) {
		id := ident.ID(r.Uvarint())
		if id <= lastQueue {
			r.Fail()
			return
		}
		t[id] = &queueClaims{
			epoch: r.Uvarint(), issued: r.Uvarint(), producer: readProducerID(r), open: varint.ReadList(r, claimBytes, readClaim),
		}
		lastQueue = id
	}
}

func readProducerID(r *varint.Reader) (id ident.ProducerID) {
	copy(id[:], r.Take(uint64(len(id))))
	return id
}

func appendOptional[T any](dst []byte, v *T, element func(*T, []byte) []byte) []byte {
	if v == nil {
		return append(dst, 0)
	}
	return element(v, append(dst, 1))
}

func readOptional[T any](r *varint.Reader, element func(*varint.Reader) T) *T {
	if !r.Bool() {
		return nil
	}
	return new(element(r))
}
