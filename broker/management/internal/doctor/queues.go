package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/xslices"
)

// Window is the number of seconds of history that the rules use.
const Window = 60

const (
	unservedFor = 10 // seconds that messages may wait in a queue without consumers
	stalledFor  = 20 // seconds without progress after which consumers count as hung

	loopWindow       = 15 // seconds
	loopRedeliveries = 5  // in loopWindow
	// LoopRequeues is the number of requeues from which a message counts as looping. Ordinary retries stay below it.
	LoopRequeues = 8

	minGrowth      = 5  // messages per period
	minGrowthShare = 20 // the growth in each period must also be at least 1/20 of its publishes

	manyDeadLetters = 10 // arrivals in a dead-letter queue during the Window

	manyUnread = 10_000 // messages in an unread exclusive queue, from which its growth is a leak
)

const hungRemedy = "Check whether the consumers are hung or never acknowledge. Closing their connections requeues the messages. " +
	"For long jobs, set the queue's consumer-timeout."

// Sample is a queue's state at one second. The counts of events are cumulative.
type Sample struct {
	Ready, Unacked, DeadLetters              uint64
	Published, Delivered, Redelivered, Acked uint64
	EmptyGets                                uint64 `json:",omitempty"`
}

func (s Sample) length() uint64 { return s.Ready + s.Unacked }

// Queue holds the facts about one queue. A stream has no Samples, because reading it removes nothing, so only its losses are reported.
type Queue struct {
	VHost, Name string
	Samples     []Sample // one per second, newest first; Window+1 of them
	Unknown     int      // the number of oldest Samples that are only placeholders
	Consumers   int
	Delayed     uint64        // ready messages that are in a retry delay
	Oldest      time.Duration // age of the oldest message
	Looping     uint64        // messages that were requeued at least LoopRequeues times
	Paused      bool
	Copying     bool   // clients of the stream wait for warrenctl migrate
	Parks       bool   // messages are meant to wait without a consumer, as in a delay queue or an offline MQTT session
	Unread      bool   // the queue is exclusive, and its owner does not read it
	WindowLimit uint64 `json:",omitempty"` // see leader.Figures
	Polling     *Polling
	Jobs        Jobs `json:",omitzero"`
	// DeadLettersOf is set for a dead-letter queue that was never consumed from. It names the queue in which the oldest message has failed.
	DeadLettersOf string

	Discarded   map[string]uint64 // during the Window, by the ledger's reason
	LostLetters map[string]uint64 // dead letters dropped during the Window, by the ledger's outcome

	PublishedBy, ConsumedBy []Client
}

// Troubled reports whether the queue has a finding. It does not depend on the queue's clients, so they need to be gathered only if it does.
func (q *Queue) Troubled() bool {
	return q.Copying || q.WindowLimit > 0 || q.Jobs.DropsRunning || len(q.Discarded)+len(q.LostLetters) > 0 || len(q.flowFindings(nil)) > 0 || q.hoarded(0)
}

// increase returns how much a counter has grown in the given number of seconds. A counter that was reset has not grown.
func (q *Queue) increase(seconds int, of func(Sample) uint64) uint64 {
	now := of(q.Samples[0])
	return now - min(now, of(q.Samples[seconds]))
}

// always reports whether a condition held in all of the given number of seconds, which the oldest message must also have waited.
func (q *Queue) always(seconds int, holds func(Sample) bool) bool {
	return q.Oldest >= time.Duration(seconds)*time.Second && !slices.ContainsFunc(q.Samples[:seconds+1], func(s Sample) bool { return !holds(s) })
}

func published(s Sample) uint64   { return s.Published }
func delivered(s Sample) uint64   { return s.Delivered }
func redelivered(s Sample) uint64 { return s.Redelivered }
func acked(s Sample) uint64       { return s.Acked }

// undelivered reports whether messages have been ready for the given number of seconds without any delivery.
func (q *Queue) undelivered(seconds int) bool {
	return q.increase(seconds, delivered) == 0 && q.always(seconds, func(s Sample) bool { return s.Ready > 0 })
}

// unserved reports whether messages wait for a consumer or a polling worker that is missing.
func (q *Queue) unserved() bool {
	polled := q.Polling.onTime() || (q.Polling != nil && q.Samples[0].Unacked > 0)
	return q.Consumers == 0 && !polled && q.undelivered(unservedFor)
}

// hung reports whether the consumers hold messages and have settled none. A reject or a requeue is progress too.
func (q *Queue) hung() bool {
	taken := q.increase(stalledFor, func(s Sample) uint64 { return s.Unacked })
	return q.increase(stalledFor, acked) == 0 && q.increase(stalledFor, delivered) <= taken && q.Samples[0].Unacked >= q.Samples[stalledFor].Unacked &&
		q.always(stalledFor, func(s Sample) bool { return s.Unacked > 0 })
}

func (q *Queue) loops() bool {
	return q.Looping > 0 && q.increase(loopWindow, redelivered) >= loopRedeliveries && q.increase(loopWindow/3, redelivered) > 0
}

// growingFor returns the number of seconds over which the queue has kept growing, or 0. Short periods find steady growth soon, and long
// periods find the growth that comes in batches.
func (q *Queue) growingFor() int {
	switch {
	case q.grewInEach(5, 5):
		return 25
	case q.grewInEach(3, Window/3):
		return Window
	}
	return 0
}

// grewInEach reports whether the queue grew in each of the latest periods, and never fell back to the previous period's minimum. A burst
// fails the first test once it ends, and repeated bursts that drain fail the second.
func (q *Queue) grewInEach(periods, seconds int) bool {
	if !q.knows(periods * seconds) {
		return false
	}
	var laterLow uint64
	for i := range periods {
		period := q.Samples[i*seconds : (i+1)*seconds+1]
		end, start := period[0], period[seconds]
		needed := max(minGrowth, (end.Published-min(end.Published, start.Published))/minGrowthShare)
		low := end.length()
		for _, s := range period {
			low = min(low, s.length())
		}
		if end.length() < start.length()+needed || (i > 0 && laterLow < low+minGrowth) {
			return false
		}
		laterLow = low
	}
	return true
}

// lettersStuck reports whether dead letters have been pending for stalledFor seconds, and their number never fell.
func (q *Queue) lettersStuck() bool {
	for i := range stalledFor {
		if q.Samples[i+1].DeadLetters == 0 || q.Samples[i].DeadLetters < q.Samples[i+1].DeadLetters {
			return false
		}
	}
	return true
}

func (q *Queue) finding(kind, predicate, remedy string, evidence ...string) Finding {
	return Finding{
		Kind: kind, Severity: Warning, VHost: q.VHost, Queue: q.Name, Summary: fmt.Sprintf("Queue %q in virtual host %q %s", q.Name, q.VHost, predicate),
		Evidence: evidence, Publishers: busiest(q.PublishedBy), Consumers: busiest(q.ConsumedBy), Remedy: remedy,
	}
}

func (q *Queue) unfinishedCopy() Finding {
	return q.finding("stream_copy_unfinished", "is not completely copied from another broker",
		"Let warrenctl migrate finish, or run it again. To abandon the copy and use the stream as it is, run warrenctl finish_stream_copy.",
		"Clients cannot get the stream's end, stored offsets or publishing IDs until the copy is finished.")
}

func (q *Queue) shortenedWindow() Finding {
	return q.finding("deduplication_shortened", "forgets deduplication IDs early, so it may accept duplicates",
		"Lower x-cache-size or x-cache-ttl for the queues with this finding and for their exchanges, or give the nodes more memory. "+
			"Each MQTT client that publishes to a queue counts as about 2 IDs.",
		fmt.Sprintf("It is limited to %d IDs, because the IDs exceeded the limit of its queue group, or their memory limit on a node that "+
			"holds the queue. Such a node logs a warning. The queues with this finding hold the most IDs.", q.WindowLimit))
}

// flowFindings returns the most specific reason for the queue's backlog. It also reports the settings of job queues that hold the queue
// back, and dead letters that do not leave.
func (q *Queue) flowFindings(known consumers) (found []Finding) {
	if len(q.Samples) <= Window {
		return nil
	}
	now, growing := q.Samples[0], q.growingFor()
	busy, notDue := known.busy(), known.notDue()
	hung := q.hung() && now.Unacked > notDue && !q.Polling.busy()
	evidence := []string{fmt.Sprintf("It has %d ready and %d unacknowledged messages, and %s.", now.Ready, now.Unacked, count(q.Consumers, "consumer"))}
	if growing > 0 {
		rate := func(of func(Sample) uint64) float64 { return float64(q.increase(growing, of)) / float64(growing) }
		evidence = append(evidence, fmt.Sprintf("It grew by %d messages in %d s: %.1f/s were published, %.1f/s delivered and %.1f/s acknowledged.",
			q.increase(growing, Sample.length), growing, rate(published), rate(delivered), rate(acked)))
	}
	evidence = append(evidence, q.Polling.evidence()...)
	report := func(kind, predicate, remedy string, more ...string) {
		found = append(found, q.finding(kind, predicate, remedy, slices.Concat(more, evidence)...))
	}
	stall := func(seconds int) { found[len(found)-1].history = seconds } // a placeholder looks like a second without traffic
	switch {
	case q.Paused && now.Ready > 0:
		report("queue_paused", "is paused", "Resume it with warrenctl resume_queue when its consumers are ready.")
	case q.loops():
		report("redelivery_loop", "redelivers the same messages again and again",
			"Fix the consumer, or let it reject such messages without requeuing. Set a delivery limit with a dead-letter exchange, or a delayed retry.",
			fmt.Sprintf("Messages requeued %d times or more: %d. The last %d s had %d redeliveries and %s.",
				LoopRequeues, q.Looping, loopWindow, q.increase(loopWindow, redelivered), count(q.increase(loopWindow, acked), "acknowledgement")))
	case q.Consumers == 0 && q.Parks, q.Unread && (now.Ready < manyUnread || growing == 0):
	case q.Consumers == 0 && q.DeadLettersOf != "":
		if n := q.increase(Window, published); n >= manyDeadLetters {
			report("dead_letters_accumulating", fmt.Sprintf("collects the dead letters of queue %q", q.DeadLettersOf),
				"Find out why the messages fail. warrenctl list_messages shows the reason in their x-death header.",
				fmt.Sprintf("It received %d messages in the last %d s.", n, Window))
		}
	case q.unserved():
		report("no_consumers", "has messages but no consumers", "Start the consumer application, and check that it uses this queue name and virtual host.")
		stall(unservedFor)
	case hung && busy:
	case hung:
		report("consumers_not_acknowledging", "has consumers that do not acknowledge", hungRemedy,
			fmt.Sprintf("No message was acknowledged, rejected or requeued in the last %d s.", stalledFor))
		stall(stalledFor)
	case q.Consumers > 0 && !busy && now.Ready > q.Delayed && q.undelivered(stalledFor) && !q.waitsForLimit():
		report("deliveries_stalled", "does not deliver to its consumers",
			"Check the consumers' filters, prefetch limits and credit, and whether the waiting messages belong to a busy message group.",
			fmt.Sprintf("No message was delivered in the last %d s.", stalledFor))
		stall(stalledFor)
	case q.Polling.explains(q.Oldest):
	case now.Ready == 0 && 2*notDue > now.Unacked: // most of the growth consists of tasks that are not due
	case growing > 0 && now.Ready == 0:
		report("queue_growing", "is growing", "Its consumers hold all its messages. Check that they acknowledge them, and give them a prefetch limit.")
	case growing > 0 && q.limitUsedUp():
		report("queue_growing", "is growing", "Raise the queue's max-unacked, make the jobs faster, or slow down the publishers. More consumers alone do not help.")
	case growing > 0:
		report("queue_growing", "is growing", "Add consumers, raise their prefetch limit or the queue's max-delivery-rate, or slow down the publishers.")
	}
	found = append(found, q.jobFindings(found, notDue, evidence)...)
	if q.lettersStuck() {
		found = append(found, q.finding("dead_letters_pending", "cannot pass on its dead letters",
			"Check that the dead-letter exchange routes them to a queue, and that the target queues have a leader and are not full.",
			fmt.Sprintf("Pending dead letters: %d. Their number has not fallen for %d s.", now.DeadLetters, stalledFor)))
		stall(stalledFor)
	}
	return found
}

// knows reports whether the queue's history covers the given number of seconds.
func (q *Queue) knows(seconds int) bool { return seconds == 0 || seconds+q.Unknown <= Window }

// shortHistories describes the stalls that the queues' histories cannot confirm yet.
func shortHistories(unproven []Finding) []string {
	if len(unproven) == 0 {
		return nil
	}
	names := xslices.Map(unproven, func(f Finding) string { return fmt.Sprintf("%q in virtual host %q", f.Queue, f.VHost) })
	return []string{"The history of these queues is too short to tell whether they are stalled, as after a leader change: " + list(slices.Compact(names)) + "."}
}
