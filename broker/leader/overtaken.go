package leader

import "github.com/warrenmq/warren/broker/queue"

// maxOvertakenLines limits the names that one call of logOvertaken logs.
const maxOvertakenLines = 10

// logOvertaken warns about the stored offsets that retention has passed since the stream began at the given sequence number. A consumer
// that is offline has no edge that could report it. Each offset is logged once, and listings show how its number of messages grows.
func (e *Engine) logOvertaken(id queue.ID, since uint64) {
	var settings queue.Settings
	var overtaken []ConsumerLag
	e.log.Locked(func(s *queue.State) {
		q := s.Queue(id)
		if q == nil {
			return
		}
		settings = q.Settings()
		for _, o := range q.Offsets() {
			next := ResumeSeq(o.Value)
			if missed := s.RemovedBetween(id, next, q.First()); next >= since && missed > 0 {
				overtaken = append(overtaken, ConsumerLag{Name: o.Name, Offset: ListedOffset(o.Value), Missed: missed})
			}
		}
	})
	for i, o := range overtaken {
		logger := e.cfg.Logger.With("vhost", settings.VHost, "stream", settings.Name)
		if i == maxOvertakenLines {
			logger.Warn("retention removed messages after more stored offsets; run warrenctl list_stream_offsets", "names", len(overtaken)-i)
			break
		}
		logger.Warn("retention removed messages after a stored offset; a consumer that resumes there will miss them",
			"name", o.Name, "offset", int64(o.Offset), "messages", o.Missed)
	}
}
