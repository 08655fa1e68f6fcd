package group

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// configurationHook is a log that calls a hook before and after storing a Raft configuration.
type configurationHook struct {
	Entries
	hook func(stored bool)
}

func (c configurationHook) StoreLogs(entries []*raft.Log) error {
	if slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
		c.hook(false)
		defer c.hook(true)
	}
	return c.Entries.StoreLogs(entries)
}

// A group shrinks from two replicas to one, and both nodes may crash at any point. The cluster forgets the removed node once Group.Members
// stops listing it as a voter. From then on, the remaining replica must be able to run alone, even after a crash.
func TestGroupRecoversFromCrashWhileShrinkingToOneReplica(t *testing.T) {
	for _, step := range []string{"transferred", "removal not stored", "removal stored", "reported"} {
		for _, both := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, both crash %v", step, both), func(t *testing.T) {
				bubble(t, func(t *testing.T) { crashWhileShrinking(t, step, both) })
			})
		}
	}
}

func crashWhileShrinking(t *testing.T, step string, both bool) {
	w := newWorld(t)
	two := three[:2]
	var armed atomic.Bool
	reached, resume := make(chan struct{}), make(chan struct{})
	w.wrap = func(_ string, e Entries) Entries {
		return configurationHook{e, func(stored bool) {
			if ((stored && step == "removal stored") || (!stored && step == "removal not stored")) && armed.CompareAndSwap(true, false) {
				close(reached)
				<-resume
			}
		}}
	}
	ps := []*process{w.start(two[0], two...), w.start(two[1], two...)}
	leaver := awaitLeading(t, ps)
	survivor := without(ps, leaver)[0]
	target := []string{survivor.id}
	mustPropose(t, leaver, configure)
	mustPropose(t, leaver, numbered(1))
	move := func(ps ...*process) (done bool) {
		l := leading(ps)
		if l == nil || l.group.Move(t.Context(), target, nil) != nil {
			return false
		}
		voters, _, _, err := l.group.Members()
		return err == nil && slices.Equal(voters, target)
	}

	await(t, "the transfer", 15*time.Second, func() bool { return !move(leaver) && leading(ps) == survivor })
	if step != "transferred" {
		armed.Store(true)
		go func(survivor *process) {
			for !move(survivor) {
				select {
				case <-resume:
					return
				case <-time.After(10 * time.Millisecond):
				}
			}
			if step == "reported" {
				close(reached)
			}
		}(survivor)
		<-reached
	}
	leaver.kill()
	if both {
		time.AfterFunc(time.Millisecond, func() { close(resume) }) // resume only after kill has crashed the disk
		survivor.kill()
		survivor = w.start(survivor.id, two...)
	} else {
		close(resume)
	}
	time.Sleep(5 * time.Second)

	if step == "transferred" || step == "removal not stored" {
		leaver = w.start(leaver.id, two...)
		await(t, "the second attempt", 30*time.Second, func() bool { return move(leaver, survivor) })
		leaver.kill()
	}
	mustPropose(t, awaitLeading(t, []*process{survivor}), numbered(2))
	if got := bodies(t, survivor); !slices.Equal(got, []uint64{1, 2}) {
		t.Errorf("messages %v, want 1 and 2", got)
	}
}
