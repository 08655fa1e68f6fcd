package mqttstate

import "github.com/warrenmq/warren/broker/queue"

// ReplayNote describes retained messages that a session has yet to receive or acknowledge. Notes are stored with the session's flows in a
// queue group. A restored session keeps its notes in its own record until its flows move to a queue group.
type ReplayNote struct {
	Number uint64 // unique within the session
	Data   string // opaque to this package
}

// Flow returns the note in the form that a queue group stores.
func (n ReplayNote) Flow() queue.Flow {
	return queue.Flow{FlowKey: queue.FlowKey{Kind: queue.FlowReplay, ID: n.Number}, Data: n.Data}
}

func (c *coder) replayNote(v *ReplayNote) {
	number(c, &v.Number)
	text(c, &v.Data)
}
