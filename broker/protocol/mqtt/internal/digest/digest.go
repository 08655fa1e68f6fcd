// Package digest ties a stored QoS 2 handshake to the content of its message.
//
// A handshake is identified by a packet ID or a sequence number. Both are used again after a disk goes back in time, so a stored handshake
// can meet a different message with the same number. Without the digest, that message would be dropped as a duplicate.
package digest

import (
	"hash/crc32"

	"github.com/warrenmq/warren/broker/queue"
)

// Sum is the digest of a message. Zero means unknown, as for a handshake that an earlier release or a backup has stored.
type Sum uint64

// Of returns the digest of a message. It leaves out the properties, because a client may change them when it resends.
func Of(topic string, payload []byte) Sum {
	return 1<<32 | Sum(crc32.Update(crc32.ChecksumIEEE([]byte(topic)), crc32.IEEETable, payload))
}

// Differs reports whether both digests are known and belong to different messages. The receiver is the stored digest.
func (s Sum) Differs(other Sum) bool {
	s &^= queue.FlowMayBeFinished
	return s != 0 && other != 0 && s != other
}

// MayBeFinished reports whether a client may have finished the stored handshake before a revert, and may now use its packet ID again.
// That is likely only for a low ID, with which a client starts to count. A client that omits DUP from a resend, such as MQTT.js 4, starts at
// a random ID, and should get no duplicate after an ordinary restart.
func (s Sum) MayBeFinished(id uint16) bool {
	const lowIDs = 1024
	return s&queue.FlowMayBeFinished != 0 && id <= lowIDs
}

// Steps has the digests of the flows in a change, in the order of mqttstate.Update's Receive and Release.
type Steps struct{ Received, Released []Sum }

// AddTo returns the change of mqttstate.Update.FlowChange with the digests added.
func (s Steps) AddTo(c queue.FlowChange) queue.FlowChange {
	for i, sum := range s.Released {
		c.Add[len(s.Received)+i].Value = uint64(sum)
	}
	for i, sum := range s.Received {
		if sum != 0 {
			c.Add = append(c.Add, queue.Flow{FlowKey: queue.FlowKey{Kind: queue.FlowDigest, ID: c.Add[i].ID}, Value: uint64(sum)})
		}
	}
	return c
}

// Stored has the digests of a flow record. It is nil if the record has none.
type Stored map[queue.FlowKey]Sum

// Load returns the digests of a flow record.
func Load(r *queue.FlowRecord) (s Stored) {
	for _, f := range r.Flows {
		if (f.Kind == queue.FlowDigest || f.Kind == queue.FlowReleased) && f.Value != 0 {
			if s == nil {
				s = Stored{}
			}
			s[f.FlowKey] = Sum(f.Value)
		}
	}
	return s
}

// Received returns the digest of the client's message with the given packet ID. If the cluster stores digests, a handshake without one has
// come from elsewhere, such as a standby's primary, and so may be older than a revert.
func (s Stored) Received(id uint16, storesDigests bool) Sum {
	sum := s[queue.FlowKey{Kind: queue.FlowDigest, ID: uint64(id)}]
	if sum == 0 && storesDigests {
		return queue.FlowMayBeFinished
	}
	return sum
}

// Replaced reports whether the record has a released message with the given number, but other content. It then forgets that message.
func (s Stored) Replaced(q queue.ID, seq uint64, m *queue.Message) bool {
	key := queue.FlowKey{Kind: queue.FlowReleased, Queue: q, ID: seq}
	if s[key] == 0 || !s[key].Differs(Of(m.RoutingKey, m.Body)) {
		return false
	}
	delete(s, key)
	return true
}
