package observe

import (
	"math"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// leadership tracks the message counts of the groups that this node leads. Gaining or losing a group makes the node's totals jump. These
// counts are used to cancel out the jump, so that it does not look like publishing or consuming.
type leadership struct {
	groups  map[uint64]led // groups led at the last poll
	changed int64          // the last second in which a group was gained or lost
}

// led is a group that this node leads.
type led struct {
	engine *leader.Engine
	lengths
	since int64                 // the second in which the histories of the group's queues begin
	idle  map[queue.ID]baseline // the queues that were used before that second and have no record yet
}

// baseline holds the sampled values of an idle queue that leader.Figures.Before lacks.
type baseline struct{ published, deadLetters uint64 }

// lengths holds message counts by virtual host.
type lengths map[string]leader.Length

func (l lengths) add(more lengths) {
	for vhost, n := range more {
		sum := l[vhost]
		l[vhost] = leader.Length{Ready: sum.Ready + n.Ready, Unacked: sum.Unacked + n.Unacked, InStreams: sum.InStreams + n.InStreams}
	}
}

// unchanged reports whether this node has led the group without interruption since the last poll, and so still runs the same engine.
func (l *leadership) unchanged(group uint64, e *leader.Engine) bool {
	return l.groups[group].engine == e
}

// since returns the second in which the histories of a group's queues begin. No second is known until the engine has been polled.
func (l *leadership) since(group uint64, e *leader.Engine) int64 {
	if !l.unchanged(group, e) {
		return math.MaxInt64
	}
	return l.groups[group].since
}

// restart makes the histories of all groups begin at the given second.
func (l *leadership) restart(second int64) {
	l.changed = second
	for group, g := range l.groups {
		g.since = second
		l.groups[group] = g
	}
}

// update records the groups now led by this node. It returns the net change in message counts caused by gaining and losing groups. A
// negative change wraps around as a uint64, so adding it to a sample still gives the right result.
func (l *leadership) update(now map[uint64]led, second int64) (moved lengths) {
	moved = make(lengths)
	for group, g := range l.groups {
		if now[group].engine != g.engine { // leadership was lost, or lost and regained
			l.changed = second
			for vhost, n := range g.lengths {
				moved.add(lengths{vhost: {Ready: -n.Ready, Unacked: -n.Unacked, InStreams: -n.InStreams}})
			}
		}
	}
	for group, g := range now {
		if !l.unchanged(group, g.engine) {
			l.changed = second
			moved.add(g.lengths)
		}
	}
	l.groups = now
	return moved
}
