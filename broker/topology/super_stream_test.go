package topology

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func randomSuperStream(r *rand.Rand) CreateSuperStream {
	pick := func(names ...string) string { return names[r.IntN(len(names))] }
	c := CreateSuperStream{VHost: "/", Name: pick("x", "y", "a", "amq.x"), User: "u", Arguments: Arguments{queueType: stream}}
	c.Limits.Queues = r.Uint64N(8)
	for range r.IntN(4) {
		c.Partitions = append(c.Partitions, Partition{pick("p", "q", "r", "s", "t", "q1", "amq.p"), pick("0", "1"), 1 + r.Uint64N(2)})
	}
	return c
}

func TestASuperStreamIsCreatedAndDeletedWholeOrNotAtAll(t *testing.T) {
	created := 0
	for seed := range uint64(200) {
		top, r := New(), rand.New(rand.NewPCG(seed, 1))
		for range 5 {
			c, before := randomSuperStream(r), top.AppendSnapshot(nil)
			if decoded, err := DecodeCommand(EncodeCommand(c)); err != nil || !reflect.DeepEqual(decoded, c) {
				t.Fatalf("seed %d: %+v is decoded as %+v, %v", seed, c, decoded, err)
			}
			result, err := top.Apply(c)
			if err != nil || !result.Created {
				if !bytes.Equal(before, top.AppendSnapshot(nil)) || len(result.Changes) > 0 {
					t.Fatalf("seed %d: %+v was refused with %v, but has changed the definitions", seed, c, err)
				}
				continue
			}
			created++
			for _, step := range c.Steps() {
				if !top.ChangesNothing(step) {
					t.Fatalf("seed %d: %+v is missing", seed, step)
				}
			}
			if r.IntN(2) == 0 {
				expectWholeDeletion(t, top, c)
			}
		}
	}
	if created < 100 {
		t.Errorf("only %d super streams were created", created)
	}
}

func expectWholeDeletion(t *testing.T, top *Topology, c CreateSuperStream) {
	var ids []queue.ID
	for _, p := range c.Partitions {
		ids = append(ids, top.Queue("/", p.Name).ID)
	}
	serial := top.Exchange("/", c.Name).Serial
	if r := applyEncoded(t, top, DeleteSuperStream{"/", c.Name, serial - 1, ids}); len(r.Changes) > 0 {
		t.Fatalf("the deletion of an earlier super stream has removed %+v", r.Changes)
	}
	applyEncoded(t, top, DeleteSuperStream{"/", c.Name, serial, ids})
	for _, step := range c.Steps() {
		if top.ChangesNothing(step) {
			t.Fatalf("%+v remains", step)
		}
	}
}

func TestSuperStreamCommandsNeedLevel5(t *testing.T) {
	top := New()
	top.SetLevel(level.Fourth)
	for _, c := range []Command{CreateSuperStream{VHost: "/", Name: "x"}, DeleteSuperStream{VHost: "/", Name: "x"}} {
		if _, err := top.Apply(c); err == nil {
			t.Errorf("level 4 accepted %T", c)
		}
	}
}
