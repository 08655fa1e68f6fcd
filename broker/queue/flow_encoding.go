package queue

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
)

// This file encodes fields in a fixed order. Numbers are uvarints. Strings and lists have a length prefix. The constants below are minimum
// encoded sizes. A decoder uses them to validate a list's length before allocating memory.
const (
	flowKeyBytes     = 3
	flowSessionBytes = 16 + 3
	claimBytes       = 2*16 + 4
)

// FlowChanges is a node's request to a group's leader.
type FlowChanges []FlowChange

// Encode encodes the changes.
func (cs FlowChanges) Encode() []byte { return appendFlowList(nil, cs, (*FlowChange).append) }

// DecodeFlowChanges decodes a nonempty list of changes. The result does not alias b.
func DecodeFlowChanges(b []byte) (FlowChanges, error) {
	return decodeAll(b, "flow changes", (*reader).flowChanges)
}

// EncodeFlowResults encodes the leader's response to FlowChanges.
func EncodeFlowResults(results []FlowResult) []byte {
	return appendFlowList(nil, results, (*FlowResult).append)
}

// DecodeFlowResults decodes the leader's response to the given number of changes.
func DecodeFlowResults(b []byte, changes int) ([]FlowResult, error) {
	return decodeAll(b, "flow results", func(r *reader) []FlowResult {
		results := readFlowList(r, 3, (*reader).flowResult)
		if len(results) != changes {
			r.fail()
		}
		return results
	})
}

// Encode encodes the page.
func (p FlowPage) Encode() []byte { return appendFlowList(p.Next[:], p.Records, (*FlowRecord).append) }

// DecodeFlowPage decodes the output of FlowPage.Encode.
func DecodeFlowPage(b []byte) (FlowPage, error) {
	return decodeAll(b, "page of flows", func(r *reader) FlowPage {
		return FlowPage{Next: r.producerID(), Records: readFlowList(r, flowSessionBytes, (*reader).flowRecord)}
	})
}

// append encodes the command for a control batch. The usual queue ID field holds the number of changes instead.
func (c ChangeFlows) append(dst []byte) []byte {
	dst = appendUvarints(appendTag(dst, tagChangeFlows, ID(len(c.Changes))), c.Epoch)
	return appendFlowList(dst, c.Changes, (*FlowChange).append)
}

func (r *reader) changeFlows(count uint64) ChangeFlows {
	c := ChangeFlows{Epoch: r.uvarint(), Changes: r.flowChanges()}
	if uint64(len(c.Changes)) != count {
		r.fail()
	}
	return c
}

func (r *reader) flowChanges() FlowChanges {
	changes := readFlowList(r, flowSessionBytes, (*reader).flowChange)
	if len(changes) == 0 {
		r.fail()
	}
	return changes
}

func (c *FlowChange) append(dst []byte) []byte {
	dst = appendUvarints(c.Session.append(append(dst, byte(c.Action))), c.Number, uint64(c.Queue), c.Seq)
	return appendFlowList(appendFlowList(dst, c.Remove, (*FlowKey).append), c.Add, (*Flow).append)
}

func (r *reader) flowChange() FlowChange {
	return FlowChange{
		Action: readEnum(r, FlowUnclaim), Session: r.flowSession(), Number: r.uvarint(), Queue: ID(r.uvarint()), Seq: r.uvarint(),
		Remove: readFlowList(r, flowKeyBytes, (*reader).flowKey), Add: readFlowList(r, flowKeyBytes, (*reader).flow),
	}
}

func (v *FlowResult) append(dst []byte) []byte {
	dst = appendOptional(append(dst, byte(v.Status)), v.Record, (*FlowRecord).append)
	return appendOptional(dst, v.Claim, (*Claim).append)
}

func (r *reader) flowResult() FlowResult {
	return FlowResult{Status: readEnum(r, FlowLimited), Record: readOptional(r, (*reader).flowRecord), Claim: readOptional(r, (*reader).claim)}
}

func (k *FlowKey) append(dst []byte) []byte {
	return appendUvarints(append(dst, byte(k.Kind)), uint64(k.Queue), k.ID)
}

func (r *reader) flowKey() FlowKey {
	return FlowKey{Kind: readEnum(r, FlowReplay), Queue: ID(r.uvarint()), ID: r.uvarint()}
}

func (f *Flow) append(dst []byte) []byte {
	dst = appendUvarints(f.FlowKey.append(dst), f.Value)
	if f.Kind == FlowReplay {
		dst = appendFlowName(dst, f.Data)
	}
	return dst
}

func (r *reader) flow() Flow {
	f := Flow{FlowKey: r.flowKey(), Value: r.uvarint()}
	if f.Kind == FlowReplay {
		f.Data = r.flowName()
	}
	return f
}

func (s *FlowSession) append(dst []byte) []byte {
	dst = appendUvarints(append(dst, s.Producer[:]...), s.Generation)
	return appendFlowName(appendFlowName(dst, s.VHost), s.ClientID)
}

func (r *reader) flowSession() FlowSession {
	return FlowSession{Producer: r.producerID(), Generation: r.uvarint(), VHost: r.flowName(), ClientID: r.flowName()}
}

func (v *FlowRecord) append(dst []byte) []byte {
	return appendFlowList(appendUvarints(v.FlowSession.append(dst), v.Epoch, v.NextNumber), v.Flows, (*Flow).append)
}

func (r *reader) flowRecord() FlowRecord {
	v := FlowRecord{FlowSession: r.flowSession(), Epoch: r.uvarint(), NextNumber: r.uvarint(), Flows: readFlowList(r, flowKeyBytes, (*reader).flow)}
	for i := 1; i < len(v.Flows); i++ {
		if compareFlows(v.Flows[i-1], v.Flows[i]) >= 0 {
			r.fail()
		}
	}
	return v
}

func (c *Claim) append(dst []byte) []byte {
	dst = append(appendFlowName(appendUvarints(dst, c.Seq), c.ClientID), c.Session[:]...)
	return appendUvarints(append(dst, c.Stamp.Producer[:]...), c.Stamp.Number, c.Stamp.Floor)
}

func (r *reader) claim() Claim {
	return Claim{
		Seq: r.uvarint(), ClientID: r.flowName(), Session: r.producerID(),
		Stamp: Stamp{Producer: r.producerID(), Number: r.uvarint(), Floor: r.uvarint()},
	}
}

// appendFlows appends the records and the claims to a snapshot.
func (s *State) appendFlows(dst []byte) []byte {
	dst = appendUvarints(dst, uint64(s.FlowRecordCount()))
	for r := range s.flows.from(ProducerID{}) {
		record := r.export()
		dst = appendUvarints(record.append(dst), r.updates)
	}
	dst = appendUvarints(dst, uint64(len(s.claims)))
	for _, id := range slices.Sorted(maps.Keys(s.claims)) {
		qc := s.claims[id]
		dst = append(appendUvarints(dst, uint64(id), qc.epoch, qc.issued), qc.producer[:]...)
		dst = appendFlowList(dst, qc.open, (*Claim).append)
	}
	return dst
}

// restoreFlows decodes the output of appendFlows.
func (s *State) restoreFlows(r *reader) {
	var lastProducer []byte
	for range r.countUvarint(flowSessionBytes) {
		v := r.flowRecord()
		if bytes.Compare(v.Producer[:], lastProducer) <= 0 {
			r.fail()
			return
		}
		record := &flowRecord{FlowSession: v.FlowSession, epoch: v.Epoch, nextNumber: v.NextNumber, updates: r.uvarint()}
		record.add(v.Flows)
		s.flows.put(record)
		s.flows.bytes += record.memory()
		lastProducer = record.Producer[:]
	}
	var lastQueue ID
	for range r.countUvarint(uint64(len(ProducerID{}))) {
		id := ID(r.uvarint())
		if id <= lastQueue {
			r.fail()
			return
		}
		s.claims[id] = &queueClaims{epoch: r.uvarint(), issued: r.uvarint(), producer: r.producerID(), open: readFlowList(r, claimBytes, (*reader).claim)}
		lastQueue = id
	}
}

func decodeAll[T any](b []byte, what string, read func(*reader) T) (zero T, _ error) {
	r := reader{b: b}
	v := read(&r)
	if r.bad || len(r.b) > 0 {
		return zero, malformed(what)
	}
	return v, nil
}

func appendUvarints(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendFlowName(dst []byte, s string) []byte {
	return append(appendUvarints(dst, uint64(len(s))), s...)
}

func (r *reader) flowName() string { return string(r.take(r.uvarint())) }

func (r *reader) producerID() (id ProducerID) {
	copy(id[:], r.take(uint64(len(id))))
	return id
}

// readEnum reads a byte with a value from 1 to last.
func readEnum[T ~uint8](r *reader, last T) T {
	v := T(r.u8())
	if v == 0 || v > last {
		r.fail()
	}
	return v
}

func appendFlowList[T any](dst []byte, list []T, element func(*T, []byte) []byte) []byte {
	dst = appendUvarints(dst, uint64(len(list)))
	for i := range list {
		dst = element(&list[i], dst)
	}
	return dst
}

func readFlowList[T any](r *reader, elementBytes uint64, element func(*reader) T) []T {
	n := r.countUvarint(elementBytes)
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = element(r)
	}
	return list
}

func appendOptional[T any](dst []byte, v *T, element func(*T, []byte) []byte) []byte {
	if v == nil {
		return append(dst, 0)
	}
	return element(v, append(dst, 1))
}

func readOptional[T any](r *reader, element func(*reader) T) *T {
	if !r.boolean() {
		return nil
	}
	return new(element(r))
}
