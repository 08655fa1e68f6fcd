package leader

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// flowPageSize limits how many records and flows one page of a listing examines under the state's lock.
const flowPageSize = 1 << 14

// Flows gives access to the MQTT flows that are stored in an engine's group.
type Flows struct{ Engine *Engine }

// Change commits the changes in the same log entry as the pending settlements. After an error, the outcome is unknown.
func (f Flows) Change(ctx context.Context, c queue.ChangeFlows) ([]queue.FlowResult, error) {
	if f.Engine.cfg.Frozen {
		return nil, ErrFrozen
	}
	return call(ctx, f.Engine, func(done func([]queue.FlowResult, error)) {
		f.Engine.control.Submit(c, func(a queue.Result) { done(a.Flows, nil) })
	})
}

// Unfinished returns one page of producer records with open flows. It writes nothing, so it works while a backup pauses the group.
func (f Flows) Unfinished(from queue.ProducerID) (page queue.FlowPage, err error) {
	log := f.Engine.log
	if !log.Leased() {
		return page, ErrUnavailable
	}
	log.Locked(func(s *queue.State) { page = s.UnfinishedFlows(from, flowPageSize) })
	return page, nil
}

// Sessions calls queue.State.FlowSessions on the group's state.
func (f Flows) Sessions(from queue.ProducerID, limit int) (sessions []queue.FlowSession, next queue.ProducerID) {
	f.Engine.log.Locked(func(s *queue.State) { sessions, next = s.FlowSessions(from, limit) })
	return sessions, next
}

// RetainedLog returns the log of an engine's group, for access to retained MQTT messages. These messages belong to no queue,
// so they are read and changed without the engine's goroutine.
func RetainedLog(e *Engine) Log { return e.cfg.Log }
