package core

import (
	"cmp"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// setDueTime validates the headers that hold a time, and schedules the message if it has x-deliver-at. copies holds the CC and BCC keys.
func (s *Session) setDueTime(p *Publication, copies []string) error {
	if s.c.mover { // the message has already been delayed in its source queue, and a refusal would leave it stuck there
		return nil
	}
	err := cmp.Or(s.checkDurationHeaders(p, copies), s.applyDeliverAt(p))
	if err != nil && s.c.Info.Internal { // the broker accepted the message earlier, as an MQTT will, so a refusal would lose it
		s.c.b.ignoredDueTimes.Log(s.Logger(), "invalid header ignored", "reason", err)
		return nil
	}
	return err
}

// applyDeliverAt schedules the message for the time in its x-deliver-at header. Below cluster level 3, it ignores the header and logs a
// warning. Earlier releases accept the header, so an error would break existing publishers during a rolling upgrade.
func (s *Session) applyDeliverAt(p *Publication) error {
	name, value, ok := p.View.RequestedDueTime()
	if !ok {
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
