package mqttstate

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// forwardOverhead estimates the memory of a Forward without its strings, in bytes.
const forwardOverhead = 192

// RetainedQueue is not the ID of any queue. In a check for resource alarms, it stands for the queue group that stores the
// retained messages.
const RetainedQueue queue.ID = math.MaxUint64

// ErrRetainedMoved means that a command was rejected because a queue group now stores the retained messages.
var ErrRetainedMoved = errors.New("retained messages are stored in a queue group")

// Forward is an immutable change to the retained messages, committed by the meta group for the queue group to apply. It carries a message
// stored before MoveRetained, a will, or the deletion of a virtual host.
type Forward struct {
	Serial  uint64
	Action  queue.RetainedAction
	VHost   string
	Message *Retained // never nil
}

// retainedMove is the part of the state that exists once a queue group stores the retained messages.
type retainedMove struct {
	group    uint64
	forwards []Forward // sorted by Serial
}

// MoveRetained names the queue group that stores the retained messages from now on, and turns each stored message into a
// Forward. Only the first MoveRetained has an effect. It needs cluster level 4.
type MoveRetained struct {
	Group uint64
	Epoch uint64 // the group's recovery epoch
}

// RetainedForwarded removes the forwards up to a serial number, after the queue group has committed them.
type RetainedForwarded struct{ Through uint64 }

func (m MoveRetained) apply(c *change) (Result, error) {
	if err := level.Require("storing retained messages in a queue group", level.Fourth, c.level); err != nil {
		return Result{}, err
	}
	if m.Group == 0 {
		return Result{}, fmt.Errorf("%w: retained messages cannot move to group 0", ErrInvalid)
	}
	if c.moved.group != 0 {
		return Result{}, nil
	}
	// A forced recovery may have lost an earlier MoveRetained whose serial numbers the queue group still remembers. Skip those numbers, so
	// that the group does not mistake new forwards for duplicates.
	c.serial = max(c.serial, m.Epoch*recoveryJump) + 1
	c.moved.group = m.Group
	for _, vhost := range slices.Sorted(maps.Keys(c.retained)) {
		for r := range c.Retained(vhost, "") {
			c.forward(queue.RetainedMigrate, vhost, r)
			if t, ok := retainedTimer(vhost, r); ok {
				c.timers.Delete(t)
			}
		}
	}
	clear(c.retained)
	c.retainedCount, c.retainedBytes = 0, 0
	return Result{}, nil
}

func (f RetainedForwarded) apply(c *change) (Result, error) {
	all, left := c.moved.forwards, c.ForwardsAfter(f.Through)
	for _, done := range all[:len(all)-len(left)] {
		c.addWillBytes(done.VHost, -done.willBytes())
	}
	c.moved.forwards = append([]Forward(nil), left...)
	return Result{}, nil
}

// retainWill makes a will the retained message of its topic. It returns false if a limit prevents that.
func (c *change) retainWill(vhost string, m Message) bool {
	if c.moved.group != 0 {
		c.forward(m.RetainAction(), vhost, &Retained{m, c.Now})
		return true
	}
	_, err := c.retain(vhost, m)
	if err != nil && c.level >= level.Fourth {
		c.removeRetained(vhost, m.Topic)
	}
	return err == nil
}

// RetainAction returns the effect of publishing the message with the retain flag.
func (m *Message) RetainAction() queue.RetainedAction {
	if len(m.Payload) == 0 {
		return queue.RetainedDelete
	}
	return queue.RetainedPut
}

func (c *change) forward(action queue.RetainedAction, vhost string, r *Retained) {
	c.addForward(Forward{c.nextSerial(), action, vhost, r})
}

func (s *State) addForward(f Forward) {
	s.moved.forwards = append(s.moved.forwards, f)
	s.addWillBytes(f.VHost, f.willBytes())
}

// willBytes returns how much a forward counts against Limits.WillBytes. That limit keeps wills from piling up while the
// queue group is unavailable.
func (f *Forward) willBytes() int {
	if f.Action != queue.RetainedPut && f.Action != queue.RetainedDelete {
		return 0
	}
	return forwardOverhead + f.Message.Size()
}

// RetainedGroup returns the queue group that stores the retained messages, or 0 while this state stores them.
func (s *State) RetainedGroup() uint64 { return s.moved.group }

// Serial returns the latest number that was given to a session generation, a will or a forward.
func (s *State) Serial() uint64 { return s.serial }

// ForwardsAfter returns the forwards with a higher serial number, in order. Later commands do not change the result.
func (s *State) ForwardsAfter(serial uint64) []Forward {
	all := s.moved.forwards
	return slices.Clip(all[sort.Search(len(all), func(i int) bool { return all[i].Serial > serial }):])
}

// Fences reports whether r comes from a connection that no longer owns its session.
func (s *State) Fences(r *Retain) bool {
	if r.Generation == 0 {
		return false
	}
	_, err := s.fenced(Key{r.VHost, r.Message.ClientID}, r.Generation)
	return err != nil
}

// retainedMove encodes or decodes the last section of a snapshot. The section is absent until MoveRetained is applied, so that earlier
// releases can read the snapshot.
func (c *coder) retainedMove(v *retainedMove) {
	if (c.decoding && c.in.Len() == 0) || (!c.decoding && v.group == 0) {
		return
	}
	number(c, &v.group)
	list(c, &v.forwards, func(c *coder, f *Forward) {
		number(c, &f.Serial)
		number(c, &f.Action)
		text(c, &f.VHost)
		required(c, &f.Message, (*coder).retained)
	})
	if v.group == 0 {
		c.fail()
	}
}
