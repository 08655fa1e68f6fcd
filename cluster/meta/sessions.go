package meta

import (
	"slices"
	"strings"

	pb "github.com/warrenmq/warren/proto"
)

// sessions is the deduplication table (Raft thesis, section 6.3). For each proposing node, it records the numbers of the applied commands,
// so that a retry is not applied twice. Commands below the node's "floor" number were already applied or abandoned, so they are refused
// without a record. The limit on a node's in-flight commands therefore also bounds its records.
type sessions map[string]*session

type session struct {
	epoch uint64
	floor uint64
	done  map[uint64]struct{} // numbers of the applied commands, from floor upward

	lastMQTT uint64 // number of the last applied MQTT command; see applyMQTT
}

// enter updates the deduplication state of the node that proposed a batch, and reports whether the batch may be applied. It rejects batches
// from an earlier process of that node.
func (o sessions) enter(b *pb.MetaBatch) (*session, bool) {
	rec := o[b.GetOrigin()]
	switch {
	case rec == nil || rec.epoch < b.GetEpoch():
		rec = &session{epoch: b.GetEpoch(), done: make(map[uint64]struct{})}
		o[b.GetOrigin()] = rec
	case rec.epoch > b.GetEpoch():
		return nil, false
	}
	if b.GetFloor() > rec.floor {
		rec.floor = b.GetFloor()
		for number := range rec.done {
			if number < rec.floor {
				delete(rec.done, number)
			}
		}
	}
	return rec, true
}

// first marks a command as applied. It returns false if the command must be skipped, because it was already applied or abandoned.
func (o *session) first(number uint64) bool {
	if _, done := o.done[number]; done || number < o.floor {
		return false
	}
	o.done[number] = struct{}{}
	return true
}

// floor returns the number below which the commands of a process are refused, or 0 if it has no session.
func (o sessions) floor(p process) uint64 {
	rec := o[p.id]
	if rec == nil || rec.epoch != p.epoch {
		return 0
	}
	return rec.floor
}

func (o sessions) applied(id string, epoch, number uint64) bool {
	rec := o[id]
	if rec == nil || rec.epoch != epoch {
		return false
	}
	_, done := rec.done[number]
	return done
}

func (o sessions) toProto() []*pb.MetaOrigin {
	list := make([]*pb.MetaOrigin, 0, len(o))
	for id, rec := range o {
		done := make([]uint64, 0, len(rec.done))
		for number := range rec.done {
			done = append(done, number)
		}
		slices.Sort(done)
		list = append(list, &pb.MetaOrigin{Id: id, Epoch: rec.epoch, Floor: rec.floor, Done: done, LastMqtt: rec.lastMQTT})
	}
	slices.SortFunc(list, func(a, b *pb.MetaOrigin) int { return strings.Compare(a.GetId(), b.GetId()) })
	return list
}

func sessionsFromProto(list []*pb.MetaOrigin) sessions {
	o := make(sessions, len(list))
	for _, p := range list {
		rec := &session{epoch: p.GetEpoch(), floor: p.GetFloor(), lastMQTT: p.GetLastMqtt(), done: make(map[uint64]struct{}, len(p.GetDone()))}
		for _, number := range p.GetDone() {
			rec.done[number] = struct{}{}
		}
		o[p.GetId()] = rec
	}
	return o
}
