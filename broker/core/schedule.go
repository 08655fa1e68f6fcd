package core

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// setDueTime converts the x-deliver-at header to the message's due-time extension. Below cluster level 3, it ignores the header and logs a
// warning. It does not fail, because earlier releases accept the header, and an error would break publishers during a rolling upgrade.
func (s *Session) setDueTime(p *Publication) error {
	name, value, ok := p.View.RequestedDueTime()
	if !ok || s.c.mover { // do not delay a mover's message again: it has already become due in its source queue
		return nil
	}
	if err := s.c.view(func(t *topology.Topology) error { return t.RequireLevel(level.Third, "scheduling") }); err != nil {
		s.c.b.ignoredDueTimes.Log(s.Logger(), "x-deliver-at header ignored; the message is delivered immediately", "reason", err)
		return nil
	}
	due, err := message.DueTime(name, value, s.c.cfg.Clock.Now())
	if err == nil {
		p.Message.Extensions = p.Message.Extensions.WithoutDue().WithDue(due, p.View.MessageID())
	}
	return err
}
