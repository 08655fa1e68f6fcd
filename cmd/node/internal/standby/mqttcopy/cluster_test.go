package mqttcopy

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const group = 1

var errBroken = errors.New("broken off")

// cluster has the real state machines of the meta group's MQTT state and of one queue group.
type cluster struct {
	t      testing.TB
	pair   pair.State
	mqtt   *mqttstate.State
	queues *queue.State
	log    [][]byte
	limits mqttstate.Limits
	memory *budget.Budget
	now    time.Time
	life   uint64 // the group's recovery epoch

	parts  []round.Part
	copies []round.PartCopy

	writes, bodiesRead int
}

func newPair(t testing.TB) (primary, standby *cluster) {
	primary, standby = newCluster(t, pair.Primary, -7), newCluster(t, pair.Standby, 7)
	standby.freeze(true)
	return primary, standby
}

func newCluster(t testing.TB, role pair.Role, shift int64) *cluster {
	c := &cluster{
		t: t, pair: pair.State{ID: "pair", Role: role, Shift: shift}, mqtt: mqttstate.New(), queues: queue.NewState(),
		memory: budget.New(1 << 30), now: time.UnixMilli(1e12),
	}
	c.restart()
	return c
}

// restart forgets everything that is not replicated.
func (c *cluster) restart() {
	var err error
	if c.mqtt, err = mqttstate.Restore(c.mqtt.Snapshot()); err != nil {
		c.t.Fatal(err)
	}
	if c.pair.Role == pair.Standby {
		c.freeze(true)
	}
	c.copies, c.parts = nil, New(Config{
		Store: c, Current: func(context.Context) error { return nil }, HasVHost: hasVHost, Memory: c.memory,
		GroupOf:        func(queue.ID) uint64 { return group },
		RecoveryEpochs: func() map[uint64]uint64 { return map[uint64]uint64{group: c.life} },
		Unfinished: func(context.Context, uint64) ([]queue.FlowRecord, error) {
			return c.queues.UnfinishedFlows(queue.ProducerID{}, 1<<30).Records, nil
		},
		Propose: func(_ context.Context, _ uint64, batch []byte) ([]queue.Result, error) {
			c.writes++
			return c.commit(batch), nil
		},
	})
}

func hasVHost(name string) bool { return name != "missing" }

func (c *cluster) freeze(frozen bool) {
	c.pair.Epoch++
	c.pair.Frozen, c.copies = frozen, nil
	c.commit(queue.EncodeCommands(queue.Freeze{Epoch: c.pair.Epoch, Frozen: frozen, ForcedEpoch: c.pair.ForcedEpoch}))
}

func (c *cluster) promote(forced bool) {
	c.mqtt.Promote(mqttstate.Promotion{At: c.now, Forced: forced, Copied: true, RecoveryEpoch: func(uint64) uint64 { return c.life }})
	if c.pair.Role = pair.Primary; forced {
		c.pair.ForcedEpoch = c.pair.Epoch + 1
	}
	c.freeze(false)
}

func (c *cluster) commit(batch []byte) []queue.Result {
	commands, err := queue.Decode(batch)
	if err != nil {
		c.t.Fatal(err)
	}
	c.log = append(c.log, batch)
	results, _ := c.queues.Apply(queue.Entry{Index: uint64(len(c.log)), Commands: commands})
	return results
}

func (c *cluster) try(command mqttstate.Command) mqttstate.Outcome {
	c.now = c.now.Add(time.Millisecond)
	header := mqttstate.Header{Now: c.now, Process: mqttstate.Process{Node: "n", Epoch: 1}, Limits: c.Limits()}
	header.Seed[0] = byte(c.pair.Shift)
	batch, err := mqttstate.DecodeBatch(mqttstate.AppendCommand(mqttstate.AppendHeader(nil, header), command))
	if err != nil {
		c.t.Fatal(err)
	}
	batch.Level = level.Fifth
	outcomes, effects := c.mqtt.Apply(batch, hasVHost)
	if _, mirrors := command.(mqttstate.MirrorSessions); mirrors && len(effects.Delete) > 0 {
		c.t.Fatalf("copying sessions deleted %v", effects.Delete)
	}
	return outcomes[0]
}

func (c *cluster) do(command mqttstate.Command) mqttstate.Result {
	o := c.try(command)
	if o.Err != nil {
		c.t.Fatalf("%T: %v", command, o.Err)
	}
	return o.Result
}

// retain stores a message for each topic, or deletes the topics if the payload is empty.
func (c *cluster) retain(vhost, payload string, topics ...string) {
	if c.mqtt.RetainedGroup() == 0 {
		c.do(c.Placement())
	}
	change := queue.ChangeRetained{Serial: c.mqtt.Serial(), MaxMessages: 1 << 30, MaxBytes: 1 << 40}
	var messages []queue.Message
	for _, topic := range topics {
		r := mqttstate.Retained{Message: mqttstate.Message{Topic: topic, Payload: []byte(payload), Expiry: uint32(len(topic) % 2)}, Stored: c.now}
		one := queue.RetainedChange{Action: r.RetainAction(), VHost: vhost, Topic: topic, Size: uint32(r.Size())}
		if r.Expiry != 0 {
			one.ExpiresAt = uint64(r.ExpiresAt().UnixMilli())
		}
		if change.Forwarded = append(change.Forwarded, one); payload != "" {
			messages = append(messages, r.LogMessage())
		}
	}
	if status := c.commit(change.Encode(messages))[0].Status; status != queue.Applied {
		c.t.Fatalf("retaining: %v", status)
	}
}

func (c *cluster) changeFlows(change queue.FlowChange) queue.FlowResult {
	return c.commit(queue.EncodeCommands(queue.ChangeFlows{Epoch: c.life, Changes: queue.FlowChanges{change}}))[0].Flows[0]
}

// connect opens a session as the front end does, and moves its flows to the queue group.
func (c *cluster) connect(open mqttstate.Open) *mqttstate.Session {
	open.Connection = fmt.Sprint(c.now.UnixMilli())
	s := c.do(open).Session
	if s.Flows.Group != 0 {
		s.LoadFlows(c.changeFlows(queue.FlowChange{Action: queue.FlowResume, Session: s.FlowSession()}).Record)
		return s
	}
	c.changeFlows(s.CopyFlows())
	c.do(mqttstate.MoveFlows{Key: s.Key, Generation: s.Generation, To: mqttstate.FlowLocation{Group: group, Epoch: c.life}})
	return s
}

// update must be the connection's first update.
func (c *cluster) update(s *mqttstate.Session, u mqttstate.Update) {
	change := u.FlowChange()
	change.Session, change.Number = s.FlowSession(), 1
	if status := c.changeFlows(change).Status; status != queue.FlowApplied {
		c.t.Fatalf("updating flows: %v", status)
	}
}

func (c *cluster) Read(read func(*mqttstate.State))  { read(c.mqtt) }
func (c *cluster) Locked(read func(*queue.State))    { read(c.queues) }
func (c *cluster) Limits() mqttstate.Limits          { return c.limits.WithDefaults() }
func (c *cluster) Placement() mqttstate.MoveRetained { return mqttstate.MoveRetained{Group: group} }
func (c *cluster) Ledger() queue.RetainedLedger      { return c.queues.Retained().Ledger() }

func (c *cluster) Mirror(_ context.Context, epoch uint64, command mqttstate.Command) error {
	if epoch != c.pair.Epoch {
		return pair.ErrChanged
	}
	c.writes++
	return c.try(command).Err
}

func (c *cluster) Scan(_ context.Context, _ uint64, scan []byte) ([]byte, error) {
	request, err := mqttstate.DecodeRetainedRequest((&mqttstate.RetainedRequest{Scan: scan}).Encode())
	if err != nil {
		return nil, err
	}
	response, err := ServeScan(c, request.Scan)
	if err != nil {
		return nil, err
	}
	reply, err := mqttstate.DecodeRetainedReply((&mqttstate.RetainedReply{Scan: response}).Encode())
	if err != nil {
		return nil, err
	}
	return reply.Scan, nil
}

func (c *cluster) Message(ref queue.Ref) (queue.Message, bool, error) {
	c.bodiesRead++
	m, err := queue.ReadMessage(c.log[ref.Index-1], ref.Ordinal)
	return m, false, err
}

// follow runs a round, and returns the bytes on the link. If during is set, it runs before each piece, and can break the round off.
func (c *cluster) follow(primary *cluster, during func() error) (bytes int, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for i, part := range primary.parts {
		if len(c.copies) == i {
			c.copies = append(c.copies, c.parts[i].Copy(c.pair))
		}
		cursor, err := c.copies[i].Cursor(ctx)
		if err != nil || len(cursor) > round.MaxCursorBytes {
			c.t.Fatalf("a cursor of %d bytes: %v", len(cursor), err)
		}
		changes, err := part.Read(ctx, primary.pair, cursor)
		if err != nil {
			return bytes, err
		}
		bytes += len(cursor)
		err = changes.Send(ctx, func(piece []byte) error {
			if bytes += len(piece); during != nil {
				if err := during(); err != nil {
					return err
				}
			}
			return c.copies[i].Apply(ctx, piece)
		})
		if changes.Close(); err == nil {
			err = c.copies[i].Finish(ctx)
		}
		if err != nil {
			return bytes, err
		}
	}
	return bytes, nil
}

// sync runs a round that must succeed, and returns the bytes on the link and the standby's writes.
func (c *cluster) sync(primary *cluster) (bytes, writes int) {
	c.t.Helper()
	c.writes = 0
	bytes, err := c.follow(primary, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return bytes, c.writes
}

// contents describes what clients would find. It adds shift to the queue IDs.
func (c *cluster) contents(shift int64) (lines []string) {
	records := make(map[queue.ProducerID]queue.FlowRecord)
	for _, r := range c.queues.UnfinishedFlows(queue.ProducerID{}, 1<<30).Records {
		records[r.Producer] = r
	}
	for stored := range c.mqtt.AllSessions(mqttstate.Key{}) {
		s := stored.Clone()
		if s.Flows.Group != 0 {
			s.LoadFlows(new(records[s.Producer]))
		}
		for i := range s.Released {
			s.Released[i].Queue += queue.ID(shift)
		}
		if isCopied(s) || c.pair.Role == pair.Standby {
			lines = append(lines, fmt.Sprintln(s.Key, s.Producer, s.User, s.Expiry, s.Disconnected, s.HasQueue, s.Shares, s.Inbound, s.Released))
		}
	}
	for _, vhost := range c.queues.Retained().VHosts() {
		for topic, e := range c.queues.Retained().From(vhost, "") {
			m, err := queue.ReadMessage(c.log[e.Ref.Index-1], e.Ref.Ordinal)
			lines = append(lines, fmt.Sprintln(vhost, topic, e.Size, e.ExpiresAt, m.Properties, string(m.Body), err))
		}
	}
	return lines
}
