package core

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// setDueTime schedules the message for the time in its x-deliver-at header. Below cluster level 3, it ignores the header and logs a
// warning. Earlier releases accept the header, so an error would break existing publishers during a rolling upgrade.
func (s *Session) setDueTime(p *Publication) error {
	name, value, ok := p.View.RequestedDueTime()
	if !ok || s.c.mover { // a message from a shovel, federation link or migration has already been delayed in its source queue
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
