package core

import "time"

const (
	// firstChunkEntries is the size of the first chunk of a burst, as in RabbitMQ.
	firstChunkEntries = 32
	// burstPause is the time without a Publish frame that ends a burst.
	burstPause = time.Second
)

// chunkRamp decides where a stream publisher's entries are cut into chunks. A chunk is the part of one batch that goes to the stream.
//
// Credit counts chunks, so a consumer of a quiet stream expects small ones. A cut costs a log entry, so the size doubles with each cut.
// Under sustained load, only the edge's size limit ends a batch.
type chunkRamp struct {
	lastFrame time.Time
	limit     int  // entries in a full chunk
	entries   int  // since the last cut or confirm
	cut       bool // the current frame has been cut
}

// beginFrame takes a frame's arrival time, and whether all earlier entries are confirmed.
func (r *chunkRamp) beginFrame(now time.Time, idle bool) {
	if r.limit == 0 || (idle && now.Sub(r.lastFrame) >= burstPause) {
		r.limit = firstChunkEntries
	}
	if idle {
		r.entries = 0
	}
	r.lastFrame, r.cut = now, false
}

// endsChunk counts an entry, and reports whether its batch must end with it. The rest of a frame that was cut is sent at once too, so that
// it does not wait for the commit of the other parts.
func (r *chunkRamp) endsChunk(lastOfFrame bool) bool {
	r.entries++
	switch {
	case r.entries == r.limit:
		r.limit *= 2
	case !lastOfFrame || !r.cut:
		return false
	}
	r.entries, r.cut = 0, true
	return true
}
