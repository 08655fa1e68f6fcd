package mqttcopy

import (
	"context"
	"fmt"
	"math"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

// followerSender takes the place of a node's name in the follower's batches. The group rejects a batch that a later one has overtaken.
const followerSender = "standby"

// Write implements setsync.Store. The state machine's limits do not apply to these messages, so it drops none.
func (s *retained) Write(ctx context.Context, p pair.State, puts []setsync.Item, deletes [][]byte) error {
	var c queue.ChangeRetained
	var messages queue.Builder
	growth := 0
	for _, item := range puts {
		vhost, r, err := decodeRetained(item)
		if err != nil {
			return err
		}
		if !s.cfg.HasVHost(vhost) { // it was created during the round, so the next round has it
			continue
		}
		change := queue.RetainedChange{Action: queue.RetainedMigrate, VHost: vhost, Topic: r.Topic, Size: uint32(r.Size())}
		if r.Expiry != 0 {
			change.ExpiresAt = uint64(max(r.ExpiresAt().UnixMilli(), 1))
		}
		c.Changes, growth = append(c.Changes, change), growth+len(item.Key)
		messages.Add([]queue.ID{mqttstate.RetainedQueue}, new(r.LogMessage()))
	}
	var carried []byte
	if len(c.Changes) > 0 {
		carried = messages.SealCarried()
	}
	for _, key := range deletes {
		vhost, topic, err := parseKey(key)
		if err != nil {
			return err
		}
		c.Changes = append(c.Changes, queue.RetainedChange{Action: queue.RetainedDelete, VHost: vhost, Topic: topic})
	}
	if err := s.cfg.checkFit(budget.Queued, growth); err != nil || len(c.Changes) == 0 {
		return err
	}
	return s.commit(ctx, p, c, carried)
}

func (s *retained) commit(ctx context.Context, p pair.State, c queue.ChangeRetained, carried []byte) error {
	group, serial, err := s.place(ctx, p)
	if err != nil {
		return err
	}
	c.Serial, c.Sender = serial, queue.RetainedSender{Node: followerSender, Epoch: p.Epoch, Number: s.batches.Add(1)}
	return s.cfg.commit(ctx, group, queue.EncodeMixed(carried, queue.Mirroring{Epoch: p.Epoch}, c))
}

// place returns the group of a standby's retained messages, and the meta group's MQTT serial number. It chooses a group if there is none.
func (s *retained) place(ctx context.Context, p pair.State) (group, serial uint64, err error) {
	read := func(state *mqttstate.State) { group, serial = state.RetainedGroup(), state.Serial() }
	if s.cfg.Store.Read(read); group == 0 {
		err = s.cfg.Store.Mirror(ctx, p.Epoch, s.cfg.Store.Placement())
		s.cfg.Store.Read(read)
	}
	return group, serial, err
}

// decodeRetained decodes an item. The payload aliases its value.
func decodeRetained(item setsync.Item) (vhost string, r *mqttstate.Retained, err error) {
	vhost, topic, err := parseKey(item.Key)
	value := varint.NewStrictReader(item.Value)
	m := queue.Message{Properties: value.Bytes(), Body: value.Rest()}
	if err != nil || value.Failed() || len(item.Value) > math.MaxInt32/2 {
		return "", nil, round.ErrMalformed
	}
	r, err = mqttstate.RetainedFromLog(topic, &m)
	if err == nil {
		err = mqttstate.ValidateRetained(mqttstate.RestoreRetained{VHost: vhost, Retained: *r})
	}
	if err != nil {
		return "", nil, malformed(err)
	}
	return vhost, r, nil
}

// CheckLimits implements setsync.Store.
func (s *retained) CheckLimits(multiple int64) error {
	ledger, limits := s.cfg.Store.Ledger(), s.cfg.Store.Limits()
	const remedy = "%w: the standby has %d %s, and its limit is %d; raise mqtt.retained_message_store.%s to the primary's value"
	switch {
	case int64(ledger.Messages)/multiple > limits.RetainedMessages:
		return fmt.Errorf(remedy, mqttstate.ErrRetainedLimit, ledger.Messages, "messages", limits.RetainedMessages, "max_messages")
	case int64(ledger.Bytes)/multiple > limits.RetainedBytes:
		return fmt.Errorf(remedy, mqttstate.ErrRetainedLimit, ledger.Bytes, "bytes", limits.RetainedBytes, "max_size_bytes")
	}
	return nil
}
