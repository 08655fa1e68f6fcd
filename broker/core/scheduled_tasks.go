package core

import (
	"bytes"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxScheduledTasks limits scheduledTasks to the largest prefetch count. Further tasks count as ordinary deliveries.
const maxScheduledTasks = 1<<16 - 1

// scheduledTasks holds the due times of a consumer's unsettled tasks, by sequence number and on the clock of Client.AckTime. Some frameworks
// delay a task by holding it in the worker, which looks like a hung consumer unless the due time is known.
type scheduledTasks map[uint64]time.Duration

// add records the deliveries that are not due yet, and returns their number.
func (s *scheduledTasks) add(ds []leader.Delivery, now func() time.Duration) (added int) {
	const maxDelay = 10 * 365 * 24 * time.Hour // prevents an overflow
	for i := 0; i < len(ds) && len(*s) < maxScheduledTasks; i++ {
		due, ok := dueTime(&ds[i].Message)
		if !ok || time.Until(due) <= 0 {
			continue
		}
		xmaps.Put(s, ds[i].Seq, now()+min(time.Until(due), maxDelay))
		added++
	}
	return added
}

// remove forgets the settled tasks, and returns the latest of their due times, or 0.
func (s scheduledTasks) remove(ranges []queue.Range) (latest time.Duration) {
	take := func(seq uint64) {
		latest = max(latest, s[seq])
		delete(s, seq)
	}
	for _, r := range ranges {
		if r.Last-r.First < uint64(len(s)) { // visit the range or the map, whichever is smaller
			for i := range r.Last - r.First + 1 {
				take(r.First + i)
			}
			continue
		}
		for seq := range s {
			if seq >= r.First && seq <= r.Last {
				take(seq)
			}
		}
	}
	return latest
}

// status counts the tasks that are not due. It also returns the earliest due time, or now if that is earlier.
func (s scheduledTasks) status(now time.Duration) (notDue uint64, earliest time.Duration) {
	earliest = now
	for _, due := range s {
		if earliest = min(earliest, due); due > now {
			notDue++
		}
	}
	return notDue, earliest
}

// dueTime reads the due time of a Celery or Dramatiq task. It runs for every delivery, so it decodes nothing for other messages.
func dueTime(m *queue.Message) (time.Time, bool) {
	switch {
	case bytes.Contains(m.Properties, []byte("\x03etaS")): // a string header named eta
		text, _ := message.Stored(m.Properties).Headers()["eta"].(string)
		due, err := time.Parse(time.RFC3339, text)
		if err != nil {
			due, err = time.Parse(time.RFC3339, text+"Z") // Celery's default time zone is UTC
		}
		return due, err == nil
	case strings.HasSuffix(m.RoutingKey, ".DQ"):
		return dramatiqDueTime(m.Body)
	}
	return time.Time{}, false
}

// dramatiqDueTime reads options.eta, in Unix milliseconds. The options follow the task's arguments, near the end of the JSON body.
func dramatiqDueTime(body []byte) (time.Time, bool) {
	const key, maxTail = `"eta":`, 16 << 10
	tail := body[max(len(body)-maxTail, 0):]
	at := bytes.LastIndex(tail, []byte(key))
	if at < 0 {
		return time.Time{}, false
	}
	value := tail[at+len(key):]
	value = value[:max(bytes.IndexAny(value, ".,}"), 0)]
	millis, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
	return time.UnixMilli(millis), err == nil
}
