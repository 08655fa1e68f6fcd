package queue

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
)

// Settings are a queue's effective settings, derived from its arguments and matching policies. They are stored in the group's log, because
// the log is the only input to Apply.
type Settings struct { // small fields are adjacent, because padding would count against the decoder's limit on allocations
	VHost, Name string // for inspection

	// Quorum is set for a queue declared with x-queue-type=quorum. In such a queue, a requeue counts toward the
	// delivery limit only if the delivery failed.
	Quorum bool

	// Counting selects which requeues count toward a quorum queue's delivery limit. Apply does not read it. The leader uses it to decide
	// whether to log each requeue as a failure.
	Counting Counting

	SingleActive bool
	// Paused stops deliveries from the queue. Only the leader reads this setting.
	Paused bool

	MaxPriority     uint8 // 0 disables priorities
	DefaultPriority uint8 // for messages without a priority
	Retry           Retry // which requeued messages are delayed

	MessageTTL     Limit // milliseconds
	Expires        Limit // idle time in milliseconds before the queue is deleted
	MaxLength      Limit // ready messages
	MaxLengthBytes Limit // total body size of ready messages
	Overflow       Overflow

	// DeadLetters is set if the queue has a dead-letter exchange. The flag is needed because "" is a valid DeadLetterExchange: it names the
	// default exchange.
	DeadLetters bool
	// DeadLettersWait makes an unroutable dead letter wait for a matching binding instead of being dropped.
	DeadLettersWait bool
	// HasDeadLetterKey is set if DeadLetterKey replaces the original routing key. The replacement may be "".
	HasDeadLetterKey   bool
	DeadLetterExchange string
	DeadLetterKey      string

	RetryMin        Limit // base delay in milliseconds; multiplied by max(1, failed deliveries)
	RetryMax        Limit // the maximum delay in milliseconds
	DeliveryLimit   Limit // maximum number of failed deliveries allowed per message
	ConsumerTimeout Limit // milliseconds

	// Delays is the name of the x-delayed-message exchange that owns this internal queue, or "" for an ordinary queue. The exchange routes
	// each message when it expires from this queue.
	Delays string

	// These settings of job queues require cluster level 6.
	FairKey    GroupKey // the field by which deliveries are shared fairly; only the leader reads it
	MaxUnacked uint32   // the most messages that may be unacknowledged, or 0; only the leader reads it
	UniqueJobs bool     // a deduplication ID is taken while its message is in the queue, and there is no window

	WhileWaiting bool // a unique job's ID is free while the job is delivered; requires cluster level 7

	// Ageless makes the queue ignore message TTLs. It is set for the internal queue of an x-recent-history exchange.
	Ageless bool

	// Stream is set for a stream queue. Reading a stream does not remove messages. Only Purge removes them, starting at the head. TTLs,
	// priorities and dead-lettering do not apply. Of the limits above, only MaxLengthBytes applies. It is enforced by removing whole
	// segments (see Queue.Head).
	Stream       bool
	MaxAge       Limit // milliseconds
	SegmentBytes Limit // total body size of a segment, the unit of retention
	Local        LocalLimits

	GroupKey      GroupKey      // requires cluster level 3
	Deduplication Deduplication // the queue's own deduplication window; requires cluster level 3
	Controls      Controls      // requires cluster level 4

	unknown string // fields from newer versions, kept in encoded form so that snapshots preserve them
}

// level returns the lowest level that supports the settings.
func (s *Settings) level() uint64 {
	if s.WhileWaiting {
		return level.Seventh
	}
	if s.FairKey != "" || s.MaxUnacked > 0 || s.UniqueJobs {
		return level.Sixth
	}
	if s.Local != (LocalLimits{}) {
		return level.Fifth
	}
	if s.Controls != (Controls{}) {
		return level.Fourth
	}
	if s.Deduplication.Enabled() || s.GroupKey != "" {
		return level.Third
	}
	return level.First
}

// Limit is an optional number. The zero value means no limit.
type Limit struct {
	Set bool
	N   int64
}

// get returns the limit and whether there is one.
func (l Limit) get() (n uint64, ok bool) {
	if !l.Set || l.N < 0 {
		return 0, false
	}
	return uint64(l.N), true
}

// Overflow is the behavior of a full queue when a message arrives.
type Overflow uint8

// The values of x-overflow.
const (
	DropHead         Overflow = iota // the oldest ready messages are dropped
	RejectPublish                    // the message is refused
	RejectPublishDLX                 // the message is refused, and dead-lettered
)

func (o Overflow) String() string {
	if o > RejectPublishDLX {
		return fmt.Sprintf("Overflow(%d)", uint8(o))
	}
	return [...]string{DropHead: "drop-head", RejectPublish: "reject-publish", RejectPublishDLX: "reject-publish-dlx"}[o]
}

// Retry selects which requeued messages are delayed before they become ready again.
type Retry uint8

// Delayed retry modes.
const (
	RetryAtOnce   Retry = iota // no delay
	RetryAll                   // delay every requeued message
	RetryFailed                // delay after a failed delivery
	RetryReturned              // delay after a requeue that is not a failure
)

// Counting selects which requeues count as failed deliveries.
type Counting uint8

// The rules for counting.
const (
	CountByDefault Counting = iota // use the default configured on the node that leads the queue
	CountFailures                  // only deliveries that failed, as in RabbitMQ 4.3
	CountReturns                   // every requeue, as in RabbitMQ 4.2 and earlier
)

// priority decodes a stored message priority (see Message.encodedPriority), and applies the queue's default and maximum.
func (s *Settings) priority(named uint16) uint8 {
	switch named {
	case 0:
		return min(s.DefaultPriority, s.MaxPriority)
	case explicitZeroPriority:
		return 0
	default:
		return min(uint8(named), s.MaxPriority)
	}
}

// RetryAfter returns the linear retry delay after the given number of failed deliveries. RetryDelay also applies the Controls.
func (s *Settings) RetryAfter(failed uint32) time.Duration {
	most := min(max(s.RetryMax.N, 0), math.MaxInt64/int64(time.Millisecond))
	if n := int64(max(failed, 1)); s.RetryMin.N <= most/n {
		most = s.RetryMin.N * n
	}
	return time.Duration(most) * time.Millisecond
}

// deadLetters reports whether messages removed for this reason become pending dead letters.
func (s *Settings) deadLetters(why Reason) bool {
	return s.DeadLetters || (why == Expired && s.Delays != "")
}

// Encoded settings start with the vhost and the name, each with a u32 length prefix. The total size of the fields follows as a u32, and
// then the fields in ascending tag order. Each field has a tag u8, a length u32 and a value. A flag has an empty value, a Limit is (Set u8,
// N i64), a number is an f64, and a string is raw bytes. Zero values are omitted, so equal settings have equal encodings. Newer versions may
// add fields with higher tags. These unknown fields are preserved, so that every replica's snapshot includes them.
const (
	fieldQuorum = iota + 1
	fieldMessageTTL
	fieldExpires
	fieldMaxLength
	fieldMaxLengthBytes
	fieldOverflow
	fieldDeadLetters
	fieldDeadLetterExchange
	fieldHasDeadLetterKey
	fieldDeadLetterKey
	fieldMaxPriority
	fieldDeliveryLimit
	fieldSingleActive
	fieldConsumerTimeout
	fieldDelays
	fieldStream
	fieldMaxAge
	fieldSegmentBytes
	fieldDeadLettersWait
	fieldRetry
	fieldRetryMin
	fieldRetryMax
	fieldDefaultPriority
	fieldAgeless
	fieldCounting
	fieldPaused
	fieldGroupKey
	fieldDeduplication
	fieldDeliveryRate
	fieldRetryMultiplier
	fieldRetryJitter
	fieldConsumerTimeoutMax
	fieldLocalMaxAge
	fieldLocalMaxBytes
	fieldFairKey
	fieldMaxUnacked
	fieldUniqueJobs
	fieldWhileWaiting
	fieldsKnown
)

func (s *Settings) append(dst []byte) []byte {
	dst = appendText(appendText(dst, s.VHost), s.Name)
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = appendFlag(dst, fieldQuorum, s.Quorum)
	dst = appendLimit(dst, fieldMessageTTL, s.MessageTTL)
	dst = appendLimit(dst, fieldExpires, s.Expires)
	dst = appendLimit(dst, fieldMaxLength, s.MaxLength)
	dst = appendLimit(dst, fieldMaxLengthBytes, s.MaxLengthBytes)
	dst = appendByte(dst, fieldOverflow, byte(s.Overflow))
	dst = appendFlag(dst, fieldDeadLetters, s.DeadLetters)
	dst = appendName(dst, fieldDeadLetterExchange, s.DeadLetterExchange)
	dst = appendFlag(dst, fieldHasDeadLetterKey, s.HasDeadLetterKey)
	dst = appendName(dst, fieldDeadLetterKey, s.DeadLetterKey)
	dst = appendByte(dst, fieldMaxPriority, s.MaxPriority)
	dst = appendLimit(dst, fieldDeliveryLimit, s.DeliveryLimit)
	dst = appendFlag(dst, fieldSingleActive, s.SingleActive)
	dst = appendLimit(dst, fieldConsumerTimeout, s.ConsumerTimeout)
	dst = appendName(dst, fieldDelays, s.Delays)
	dst = appendFlag(dst, fieldStream, s.Stream)
	dst = appendLimit(dst, fieldMaxAge, s.MaxAge)
	dst = appendLimit(dst, fieldSegmentBytes, s.SegmentBytes)
	dst = appendFlag(dst, fieldDeadLettersWait, s.DeadLettersWait)
	dst = appendByte(dst, fieldRetry, byte(s.Retry))
	dst = appendLimit(dst, fieldRetryMin, s.RetryMin)
	dst = appendLimit(dst, fieldRetryMax, s.RetryMax)
	dst = appendByte(dst, fieldDefaultPriority, s.DefaultPriority)
	dst = appendFlag(dst, fieldAgeless, s.Ageless)
	dst = appendByte(dst, fieldCounting, byte(s.Counting))
	dst = appendFlag(dst, fieldPaused, s.Paused)
	dst = appendName(dst, fieldGroupKey, string(s.GroupKey))
	if s.Deduplication.Enabled() {
		dst = appendName(dst, fieldDeduplication, string(s.Deduplication.append(nil)))
	}
	dst = s.Controls.append(dst)
	dst = appendLimit(dst, fieldLocalMaxAge, s.Local.MaxAge)
	dst = appendLimit(dst, fieldLocalMaxBytes, s.Local.MaxBytes)
	dst = appendName(dst, fieldFairKey, string(s.FairKey))
	if s.MaxUnacked > 0 {
		dst = binary.LittleEndian.AppendUint32(append(dst, fieldMaxUnacked, 4, 0, 0, 0), s.MaxUnacked)
	}
	dst = appendFlag(dst, fieldUniqueJobs, s.UniqueJobs)
	dst = appendFlag(dst, fieldWhileWaiting, s.WhileWaiting)
	dst = append(dst, s.unknown...)
	binary.LittleEndian.PutUint32(dst[at:], uint32(len(dst)-at-4))
	return dst
}

func appendText(dst []byte, v string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(v))), v...)
}

func appendFlag(dst []byte, tag byte, v bool) []byte {
	if !v {
		return dst
	}
	return append(dst, tag, 0, 0, 0, 0)
}

func appendByte(dst []byte, tag, v byte) []byte {
	if v == 0 {
		return dst
	}
	return append(dst, tag, 1, 0, 0, 0, v)
}

func appendName(dst []byte, tag byte, v string) []byte {
	if v == "" {
		return dst
	}
	return appendText(append(dst, tag), v)
}

func appendLimit(dst []byte, tag byte, v Limit) []byte {
	if v == (Limit{}) {
		return dst
	}
	return binary.LittleEndian.AppendUint64(varint.AppendBool(append(dst, tag, 9, 0, 0, 0), v.Set), uint64(v.N))
}

func (r *reader) settings() Settings {
	vhost := r.Take(uint64(r.Uint32()))
	s := Settings{Name: string(r.Take(uint64(r.Uint32())))}
	if string(vhost) != r.vhost { // most queues share a vhost, so reuse the previous string to save an allocation
		r.vhost = string(vhost)
	}
	s.VHost = r.vhost
	fields := newReader(r.Take(uint64(r.Uint32())))
	for before := byte(0); fields.Len() > 0 && !fields.Failed(); {
		rest := fields.Rest()
		tag := fields.Byte()
		value := newReader(fields.Take(uint64(fields.Uint32())))
		switch {
		case fields.Failed(), tag <= before:
			fields.Fail()
		case tag >= fieldsKnown:
			s.unknown += string(rest[:len(rest)-fields.Len()])
		default:
			s.field(tag, &value)
			if !value.Done() {
				fields.Fail()
			}
		}
		before = tag
	}
	if fields.Failed() {
		r.Fail()
	}
	if r.Failed() {
		return Settings{}
	}
	return s
}

// field decodes one known setting. The encoder omits zero values, so an explicit zero is malformed.
func (s *Settings) field(tag byte, v *reader) {
	switch tag {
	case fieldQuorum:
		s.Quorum = true
	case fieldMessageTTL:
		s.MessageTTL = v.limit()
	case fieldExpires:
		s.Expires = v.limit()
	case fieldMaxLength:
		s.MaxLength = v.limit()
	case fieldMaxLengthBytes:
		s.MaxLengthBytes = v.limit()
	case fieldOverflow:
		s.Overflow = Overflow(v.nonzero())
		if s.Overflow > RejectPublishDLX {
			v.Fail()
		}
	case fieldDeadLetters:
		s.DeadLetters = true
	case fieldDeadLetterExchange:
		s.DeadLetterExchange = v.name()
	case fieldHasDeadLetterKey:
		s.HasDeadLetterKey = true
	case fieldDeadLetterKey:
		s.DeadLetterKey = v.name()
	case fieldMaxPriority:
		s.MaxPriority = v.nonzero()
	case fieldDeliveryLimit:
		s.DeliveryLimit = v.limit()
	case fieldSingleActive:
		s.SingleActive = true
	case fieldConsumerTimeout:
		s.ConsumerTimeout = v.limit()
	case fieldDelays:
		s.Delays = v.name()
	case fieldStream:
		s.Stream = true
	case fieldMaxAge:
		s.MaxAge = v.limit()
	case fieldSegmentBytes:
		s.SegmentBytes = v.limit()
	case fieldDeadLettersWait:
		s.DeadLettersWait = true
	case fieldRetry:
		s.Retry = Retry(v.nonzero())
		if s.Retry > RetryReturned {
			v.Fail()
		}
	case fieldRetryMin:
		s.RetryMin = v.limit()
	case fieldRetryMax:
		s.RetryMax = v.limit()
	case fieldDefaultPriority:
		s.DefaultPriority = v.nonzero()
	case fieldPaused:
		s.Paused = true
	case fieldGroupKey:
		s.GroupKey = GroupKey(v.name())
	case fieldAgeless:
		s.Ageless = true
	case fieldDeduplication:
		s.Deduplication = v.deduplication()
	case fieldDeliveryRate:
		s.Controls.DeliveryRate = v.positive()
	case fieldRetryMultiplier:
		s.Controls.RetryMultiplier = v.positive()
	case fieldRetryJitter:
		s.Controls.RetryJitter = v.positive()
	case fieldConsumerTimeoutMax:
		s.Controls.ConsumerTimeoutMax = v.limit()
	case fieldLocalMaxAge:
		s.Local.MaxAge = v.limit()
	case fieldLocalMaxBytes:
		s.Local.MaxBytes = v.limit()
	case fieldCounting:
		s.Counting = Counting(v.nonzero())
		if s.Counting > CountReturns {
			v.Fail()
		}
	default:
		s.jobField(tag, v)
	}
}

func (s *Settings) jobField(tag byte, v *reader) {
	switch tag {
	case fieldFairKey:
		s.FairKey = GroupKey(v.name())
	case fieldMaxUnacked:
		if s.MaxUnacked = v.Uint32(); s.MaxUnacked == 0 {
			v.Fail()
		}
	case fieldUniqueJobs:
		s.UniqueJobs = true
	case fieldWhileWaiting:
		s.WhileWaiting = true
	}
}

func (r *reader) nonzero() uint8 {
	v := r.Byte()
	if v == 0 {
		r.Fail()
	}
	return v
}

func (r *reader) limit() Limit {
	v := Limit{Set: r.Bool(), N: int64(r.Uint64())}
	if v == (Limit{}) {
		r.Fail()
	}
	return v
}

// name reads the remaining bytes as a string, which must not be empty.
func (r *reader) name() string {
	v := r.Take(uint64(r.Len()))
	if len(v) == 0 {
		r.Fail()
	}
	return string(v)
}
