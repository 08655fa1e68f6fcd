package doctor

import (
	"fmt"
	"slices"
	"time"
)

const (
	// rejectsInARow is the number of rejected or requeued messages without an acknowledgement from which a consumer counts as failing.
	rejectsInARow = 11
	// A consumer counts as hung only after paceFactor times the longest recent job of its queue's consumers.
	paceFactor = 3
	// batchTime is how long a consumer may be silent if it may be collecting a batch. It covers the common flush interval of 30 s.
	batchTime = 35 * time.Second
)

// Consumer holds the facts about one consumer. See core.ConsumerActivity.
type Consumer struct {
	VHost, Queue, Tag string
	Client            Client
	Stream            bool

	Held, NotDue, Refused  uint64
	Silent, Usual, Timeout time.Duration
}

// Notable reports whether the rules need to know the consumer. It uses only NotDue, Silent, Usual and Refused.
func (c *Consumer) Notable() bool {
	return c.NotDue > 0 || c.Silent >= stalledFor*time.Second/2 || c.Usual*paceFactor > stalledFor*time.Second || c.Refused >= rejectsInARow
}

// consumers are the notable consumers of one queue.
type consumers []Consumer

func (all consumers) hung() (hung consumers) {
	patience := stalledFor * time.Second
	for _, c := range all {
		patience = max(patience, c.Usual*paceFactor)
	}
	for _, c := range all {
		acceptsMore := c.Client.Prefetch == 0 || c.Held < uint64(c.Client.Prefetch)
		switch {
		case c.Silent < max(patience, c.Timeout/2):
		case c.Silent < batchTime && (acceptsMore || c.Usual == 0): // without a settlement so far, its pace is unknown
		case c.Stream && acceptsMore: // readers of streams acknowledge after a number of messages
		default:
			hung = append(hung, c)
		}
	}
	return hung
}

// busy reports whether the consumers that hold messages are within the time that their jobs are known to take.
func (all consumers) busy() bool {
	return slices.ContainsFunc(all, func(c Consumer) bool { return c.Held > c.NotDue }) && len(all.hung()) == 0
}

// notDue counts the tasks that the consumers hold until they are due.
func (all consumers) notDue() (n uint64) {
	for _, c := range all {
		n += c.NotDue
	}
	return n
}

func (all consumers) finding(kind, predicate, remedy string, describe func(*Consumer) string) Finding {
	q, evidence := Queue{VHost: all[0].VHost, Name: all[0].Queue}, []string{}
	for i, c := range all {
		q.ConsumedBy = append(q.ConsumedBy, c.Client)
		if i < MaxClients {
			evidence = append(evidence, fmt.Sprintf("Consumer %q %s.", c.Tag, describe(&c)))
		}
	}
	return q.finding(kind, predicate, remedy, evidence...)
}

// findings names the consumers that hang or fail, even if the others keep their queue moving.
func (all consumers) findings() (found []Finding) {
	if hung := all.hung(); len(hung) > 0 {
		found = append(found, hung.finding("consumers_not_acknowledging", "has consumers that do not acknowledge", hungRemedy, func(c *Consumer) string {
			return fmt.Sprintf("holds %s, and has settled none for %d s", count(c.Held, "message"), seconds(c.Silent))
		}))
	}
	if failing := slices.DeleteFunc(slices.Clone(all), func(c Consumer) bool { return c.Refused < rejectsInARow }); len(failing) > 0 {
		found = append(found, failing.finding("consumer_rejecting", "has consumers that reject every message",
			"Check the consumer's log and its latest deployment. warrenctl pause_queue holds the messages meanwhile.", func(c *Consumer) string {
				return fmt.Sprintf("has rejected or requeued its last %d messages", c.Refused)
			}))
	}
	return found
}

// Overtaken is a named stream consumer whose next messages have been removed.
type Overtaken struct {
	VHost, Stream, Name string
	Missed              uint64
	Next                uint64 // the offset after its stored offset
	Connected           bool
}

func (o *Overtaken) finding() Finding {
	missed := count(o.Missed, "message")
	f := Finding{
		Kind: "messages_skipped", Severity: Warning, VHost: o.VHost, Queue: o.Stream, Cause: "retention", Summary: overtakenSummary(o.VHost, o.Stream, o.Name),
		Evidence: []string{fmt.Sprintf("No consumer reads under this name, and the stream no longer has the %s after its stored offset.", missed)}, subject: o.Name,
		Remedy: "Start the consumer, and raise the stream's max-age or max-length-bytes. If the name is no longer used, run warrenctl delete_stream_offset.",
	}
	if o.Connected {
		f.Evidence = []string{fmt.Sprintf("It is connected, but the stream no longer has its next %s.", missed)}
		f.Remedy = "Find out why the consumer is slow or has stopped reading, or raise the stream's max-age or max-length-bytes."
	}
	return f
}

func overtakenSummary(vhost, stream, name string) string {
	return fmt.Sprintf("Retention has overtaken consumer %q of stream %q in virtual host %q", name, stream, vhost)
}
