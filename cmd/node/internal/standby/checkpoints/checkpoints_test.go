package checkpoints

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const shovels = 4

type cluster struct {
	t           testing.TB
	id          string
	firstQueue  int
	pair        pair.State
	definitions *topology.Topology
	workers     *workerstate.State
	part        round.Part
	writes      int
}

// newPair returns two clusters that define the shovels "0" to "3", with the revisions 1 to 4.
func newPair(t testing.TB) (primary, standby *cluster) {
	primary = &cluster{id: "A", pair: pair.State{Role: pair.Primary, Shift: -7, Peer: pair.Peer{ClusterID: "B"}}}
	standby = &cluster{id: "B", firstQueue: 7, pair: pair.State{Role: pair.Standby, Shift: 7, Peer: pair.Peer{ClusterID: "A"}}}
	for _, c := range []*cluster{primary, standby} {
		c.t, c.definitions, c.workers = t, topology.New(), workerstate.New()
		c.definitions.SetLevel(level.Fifth)
		for i := range shovels {
			p := topology.Parameter{VHost: "/", Component: topology.ShovelComponent, Name: fmt.Sprint(i), Value: "{}"}
			if _, err := c.definitions.Apply(topology.SetParameter{Parameter: p}); err != nil {
				t.Fatal(err)
			}
		}
		c.part = New(Config{Workers: c, Current: func(context.Context) error { return nil }, ClusterID: func() string { return c.id }})
	}
	return primary, standby
}

func (c *cluster) Read(read func(*workerstate.State)) { read(c.workers) }

func (c *cluster) Mirror(_ context.Context, _ uint64, batch []workerstate.Command) error {
	batch, err := workerstate.DecodeBatch(workerstate.EncodeBatch(batch))
	if err != nil {
		return err
	}
	c.writes++
	c.workers.Apply(c.definitions, batch)
	c.workers, err = workerstate.Restore(c.workers.Snapshot())
	return err
}

func (c *cluster) follow(primary *cluster) (writes int) {
	ctx, receiver := context.Background(), c.part.Copy(c.pair)
	c.writes = 0
	cursor, err := receiver.Cursor(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	changes, err := primary.part.Read(ctx, primary.pair, cursor)
	if err != nil {
		c.t.Fatal(err)
	}
	defer changes.Close()
	if err = changes.Send(ctx, func(piece []byte) error { return receiver.Apply(ctx, piece) }); err == nil {
		err = receiver.Finish(ctx)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return c.writes
}

// assign gives a worker an owner, as the meta leader does.
func (c *cluster) assign(key workerstate.Key, revision uint64) workerstate.Record {
	r, _ := c.workers.Record(key)
	owner := workerstate.Assignment{Process: workerstate.Process{Node: c.id, Epoch: 1}, Generation: r.Owner.Generation}
	command := workerstate.Command{Action: workerstate.Assign, Key: key, Assignment: owner, Revision: revision}
	command.KeepCheckpoint = key.Kind == workerstate.Federation
	if !c.workers.Apply(c.definitions, []workerstate.Command{command}).Accepted[0] {
		c.t.Fatalf("cannot assign %+v at revision %d", r, revision)
	}
	r, _ = c.workers.Record(key)
	return r
}

func (c *cluster) save(key workerstate.Key, revision uint64, checkpoint string) {
	save := workerstate.Command{Action: workerstate.Save, Key: key, Assignment: c.assign(key, revision).Owner, Checkpoint: []byte(checkpoint)}
	c.workers.Apply(c.definitions, []workerstate.Command{save})
}

// checkpoint returns a checkpoint of the given form. The first two name a stream of this cluster and a remote one.
func (c *cluster) checkpoint(progress [2]int) string {
	const position = `{"position":{"source":"s","state":"offset","next":%d,"stream":"%s.%d"}}`
	switch form, next := progress[0], progress[1]; form {
	case 0:
		return fmt.Sprintf(position, next, c.id, c.firstQueue+3)
	case 1:
		return fmt.Sprintf(position, next, "remote", 3)
	default:
		return fmt.Sprint(next)
	}
}

func TestWorkersContinueFromTheirCheckpoints(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		primary, standby := newPair(t)
		progress, revisions := make(map[workerstate.Key][2]int), make(map[workerstate.Key]uint64)
		for step := range 100 {
			n := rng.IntN(shovels)
			key := workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: fmt.Sprint(n)}
			progress[key], revisions[key] = [2]int{rng.IntN(3), step + 1}, uint64(n+1)
			if rng.IntN(4) == 0 {
				remove := workerstate.Command{Action: workerstate.Remove, Key: key, Assignment: primary.assign(key, revisions[key]).Owner}
				primary.workers.Apply(primary.definitions, []workerstate.Command{remove})
				delete(progress, key)
			} else {
				primary.save(key, revisions[key], primary.checkpoint(progress[key]))
			}
			key.Kind = workerstate.Federation
			progress[key], revisions[key] = [2]int{2, rng.IntN(2)}, 9
			primary.save(key, 9, primary.checkpoint(progress[key]))
			if rng.IntN(3) > 0 {
				continue
			}
			if standby.follow(primary); standby.follow(primary) > 0 {
				t.Fatalf("seed %d: an idle round wrote", seed)
			}
			primary, standby = standby, primary
			primary.pair.Role, standby.pair.Role = pair.Primary, pair.Standby
			got, want := make(map[workerstate.Key]string), make(map[workerstate.Key]string)
			for key, revision := range revisions {
				if r := primary.assign(key, revision); len(r.Checkpoint) > 0 {
					got[key] = string(r.Checkpoint)
				}
				if p, saved := progress[key]; saved {
					want[key] = primary.checkpoint(p)
				}
			}
			if !maps.Equal(got, want) {
				t.Fatalf("seed %d: got %v, want %v", seed, got, want)
			}
		}
	}
}

func TestACheckpointWaitsForItsRevision(t *testing.T) {
	primary, standby := newPair(t)
	key := workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: "0"}
	primary.save(key, 1, "5")
	standby.follow(primary)
	primary.save(key, shovels+1, "9")
	standby.follow(primary)
	if r := standby.assign(key, 1); string(r.Checkpoint) != "5" {
		t.Errorf("the standby has %+v", r)
	}
}

func FuzzItem(f *testing.F) {
	f.Add([]byte("\x06shovel\x01/\x010"), []byte("\x01"+`{"position":{"stream":"A.3"}}`))
	f.Add([]byte("\x0afederation\x01/\x01x"), []byte("\x00A"))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		primary, standby := newPair(t)
		s := store{Config{Workers: standby, ClusterID: func() string { return standby.id }}}
		if err := s.Write(t.Context(), standby.pair, []setsync.Item{{Key: key, Value: value}}, nil); err != nil && standby.writes > 0 {
			t.Fatalf("a write was proposed, but failed: %v", err)
		}
		if standby.follow(primary); standby.workers.Len() > 0 {
			t.Fatal("a round did not delete the checkpoint")
		}
	})
}
