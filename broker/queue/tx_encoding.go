package queue

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/xmaps"
)

// A Tx command is encoded as follows. Counts are u32.
//
//	tx          tag, number u64, step u8, incarnation u64, epoch u64, floor u64, refusal,
//	            finished: count, each u64; targets; settlements
//	refusal     reason u8, queue u64
//	targets     count, each: group u64, epoch u64, home as uv length and bytes
//	settlements count, each: queue u64, outcome u8, returned u32, bytes u64, ranges
//
// From level 3, a snapshot has these lists after its level, each in ascending order:
//
//	coordinators count, each: incarnation u64, epoch u64, floor u64,
//	             records: count, each: number u64, refusal (zero if committed)
//	decisions    count, each: id, targets
//	prepared     count, each: id, targets, index u64, owner u64, settlements,
//	             sections: count, each: queues as count and u64 each, messages u32, bytes u64
//	id           incarnation u64, epoch u64, number u64
const (
	leastTxTarget     = 8 + 8 + 1
	leastTxSettlement = 8 + 1 + 4 + 8 + 4
	txIDBytes         = 3 * 8
	txRecordBytes     = 8 + 1 + 8
)

func appendU64s(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	return dst
}

func appendCount32(dst []byte, n int) []byte { return binary.LittleEndian.AppendUint32(dst, uint32(n)) }

func (r *reader) u64s() (list []uint64) {
	for range r.Count32(8) {
		list = append(list, r.Uint64())
	}
	return list
}

func (c *Tx) append(dst []byte) []byte {
	dst = append(appendTag(dst, tagTx, ID(c.ID.Number)), byte(c.Step))
	dst = c.Refusal.append(appendU64s(dst, c.ID.Coordinator.Incarnation, c.ID.Coordinator.Epoch, c.Floor))
	dst = appendU64s(appendCount32(dst, len(c.Finished)), c.Finished...)
	return appendTxSettlements(appendTxTargets(dst, c.Peers...), c.Settlements)
}

func (r *reader) tx(number uint64) Tx {
	c := Tx{Step: TxStep(r.Byte()), ID: TxID{Session{r.Uint64(), r.Uint64()}, number}, Floor: r.Uint64(), Refusal: r.txRefusal()}
	c.Finished, c.Peers, c.Settlements = r.u64s(), r.txTargets(), r.txSettlements()
	if c.Step < TxCommit || c.Step > txAbortInRecovery || (c.Step == TxPrepare && len(c.Peers) != 1) || c.Step.aborts() != (c.Refusal.Reason != 0) {
		r.Fail()
	}
	return c
}

func (f TxRefusal) append(dst []byte) []byte {
	return appendU64s(append(dst, byte(f.Reason)), uint64(f.Queue))
}

func (r *reader) txRefusal() TxRefusal {
	f := TxRefusal{TxReason(r.Byte()), ID(r.Uint64())}
	if f.Reason >= TxReasons || (f.Reason == 0 && f.Queue != 0) {
		r.Fail()
	}
	return f
}

func appendTxTargets(dst []byte, targets ...TxTarget) []byte {
	dst = appendCount32(dst, len(targets))
	for _, t := range targets {
		dst = append(binary.AppendUvarint(appendU64s(dst, t.Group, t.Epoch), uint64(len(t.Home))), t.Home...)
	}
	return dst
}

func (r *reader) txTargets() (targets []TxTarget) {
	for range r.Count32(leastTxTarget) {
		targets = append(targets, TxTarget{Group: r.Uint64(), Epoch: r.Uint64(), Home: string(r.Bytes())})
	}
	return targets
}

func appendTxSettlements(dst []byte, settlements []TxSettlement) []byte {
	dst = appendCount32(dst, len(settlements))
	for _, t := range settlements {
		dst = append(appendU64s(dst, uint64(t.Queue)), byte(t.Outcome))
		dst = appendRanges(appendU64s(binary.LittleEndian.AppendUint32(dst, t.Returned), t.Bytes), t.Ranges)
	}
	return dst
}

func (r *reader) txSettlements() (settlements []TxSettlement) {
	for range r.Count32(leastTxSettlement) {
		t := TxSettlement{Queue: ID(r.Uint64()), Outcome: TxOutcome(r.Byte()), Returned: r.Uint32(), Bytes: r.Uint64(), Ranges: r.ranges()}
		invalid := slices.ContainsFunc(t.Ranges, func(r Range) bool { return r.First > r.Last || r.Last > highest })
		if invalid || t.Queue == 0 || t.Outcome < TxAck || t.Outcome > TxFail || len(t.Ranges) == 0 {
			r.Fail()
			return nil
		}
		settlements = append(settlements, t)
	}
	return settlements
}

func (id TxID) append(dst []byte) []byte {
	return appendU64s(dst, id.Coordinator.Incarnation, id.Coordinator.Epoch, id.Number)
}

// txID reads a transaction ID and checks that it is greater than the previous ID.
func (r *reader) txID(previous TxID) TxID {
	id := TxID{Session{r.Uint64(), r.Uint64()}, r.Uint64()}
	if id.Number == 0 || id.compare(previous) <= 0 {
		r.Fail()
	}
	return id
}

func (t *transactions) append(dst []byte) []byte {
	dst = appendCount32(dst, len(t.coordinators))
	for _, incarnation := range slices.Sorted(maps.Keys(t.coordinators)) {
		c := t.coordinators[incarnation]
		dst = appendCount32(appendU64s(dst, incarnation, c.epoch, c.floor), len(c.records))
		for _, r := range c.records {
			dst = r.result.Refusal.append(appendU64s(dst, r.number))
		}
	}
	dst = appendCount32(dst, len(t.decisions))
	for _, id := range slices.SortedFunc(maps.Keys(t.decisions), TxID.compare) {
		dst = appendTxTargets(id.append(dst), t.decisions[id]...)
	}
	dst = appendCount32(dst, len(t.prepared))
	for _, id := range slices.SortedFunc(maps.Keys(t.prepared), TxID.compare) {
		dst = t.prepared[id].append(dst)
	}
	return dst
}

func (p *PreparedPart) append(dst []byte) []byte {
	dst = appendTxSettlements(appendU64s(appendTxTargets(p.ID.append(dst), p.Primary), p.Index, uint64(p.Owner)), p.Settlements)
	dst = appendCount32(dst, len(p.Sections))
	for _, s := range p.Sections {
		dst = appendCount32(dst, len(s.Queues))
		for _, id := range s.Queues {
			dst = appendU64s(dst, uint64(id))
		}
		dst = appendU64s(appendCount32(dst, int(s.Count)), s.Bytes)
	}
	return dst
}

// restoreTransactions decodes the transaction state from a snapshot. The queues come later in the snapshot, so each queue is linked to its
// reservations and locks (Queue.tx) when that queue is restored.
func (s *State) restoreTransactions(r *reader) {
	t := &s.txs
	previous := uint64(0)
	for i := range r.Count32(3*8 + 4) {
		incarnation := r.Uint64()
		if i > 0 && incarnation <= previous {
			r.Fail()
			return
		}
		xmaps.Put(&t.coordinators, incarnation, r.coordinator())
		previous = incarnation
	}
	var id TxID
	for range r.Count32(txIDBytes + 4 + leastTxTarget) {
		id = r.txID(id)
		participants := r.txTargets()
		if r.Failed() || participants == nil {
			r.Fail()
			return
		}
		xmaps.Put(&t.decisions, id, participants)
	}
	id = TxID{}
	for range r.Count32(txIDBytes + 4 + leastTxTarget) {
		id = r.txID(id)
		p := r.preparedPart(id)
		if r.Failed() {
			return
		}
		s.holdPart(p)
	}
}

func (r *reader) coordinator() *coordinator {
	c := &coordinator{epoch: r.Uint64(), floor: r.Uint64()}
	for i := range r.Count32(txRecordBytes) {
		record := txRecord{r.Uint64(), TxResult{TxCommitted, r.txRefusal()}}
		if record.result.Refusal.Reason != 0 {
			record.result.Status = TxAborted
		}
		if record.number < c.floor || (i > 0 && record.number <= c.records[i-1].number) {
			r.Fail()
			break
		}
		c.records = append(c.records, record)
	}
	return c
}

func (r *reader) preparedPart(id TxID) *PreparedPart {
	primary := r.txTargets()
	if len(primary) != 1 {
		r.Fail()
		return nil
	}
	p := &PreparedPart{ID: id, Primary: primary[0], Index: r.Uint64(), Owner: Owner(r.Uint64()), Settlements: r.txSettlements()}
	first := uint64(0)
	for range r.Count32(4 + 8 + 4 + 8) {
		s := Section{First: uint32(first)}
		for range r.Count32(8) {
			s.Queues = append(s.Queues, ID(r.Uint64()))
		}
		s.Count, s.Bytes = r.Uint32(), r.Uint64()
		first += uint64(s.Count)
		if len(s.Queues) == 0 || s.Count == 0 || first > math.MaxUint32 {
			r.Fail()
			return nil
		}
		p.Sections = append(p.Sections, s)
	}
	return p
}

// DecodeTx decodes a control batch containing one Tx command. It also verifies the accompanying message batch.
func DecodeTx(command, messages []byte) (Tx, error) {
	commands, err := Decode(command)
	if err != nil {
		return Tx{}, err
	}
	if len(messages) > 0 {
		if !isKind(messages, kindPublish) {
			return Tx{}, malformed("messages of a transaction")
		}
		if _, err := openCarried(messages); err != nil {
			return Tx{}, err
		}
		if err := Verify(messages); err != nil {
			return Tx{}, err
		}
	}
	if len(commands) == 1 && isKind(command, kindControl) {
		if c, ok := commands[0].(Tx); ok {
			return c, nil
		}
	}
	return Tx{}, malformed("not a step of a transaction")
}
