package queue

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// Settings are what a queue's group must know about it: the effective ones, from the queue's
// arguments and the policies that match it. Apply reads nothing outside the group's log, so
// they are in it.
type Settings struct {
	VHost, Name string // for inspection

	// Quorum is set for a queue declared with x-queue-type=quorum: of its returned messages
	// only those that were returned as failed come nearer to the delivery limit.
	Quorum bool

	// Counting says which returns count toward the delivery limit of a quorum queue. Only the
	// leader reads it: the log records each return as failed or not.
	Counting Counting

	MessageTTL     Limit // milliseconds
	Expires        Limit // milliseconds unused, after which the queue is deleted
	MaxLength      Limit // ready messages
	MaxLengthBytes Limit // bytes of the bodies of ready messages
	Overflow       Overflow

	// DeadLetters is set when there is a dead-letter exchange; its name may be "".
	DeadLetters        bool
	DeadLetterExchange string
	// HasDeadLetterKey is set when DeadLetterKey, which may be "", replaces the messages' own.
	HasDeadLetterKey bool
	DeadLetterKey    string
	// DeadLettersWait is set when a dead letter that no binding leads on waits for one: else it is dropped.
	DeadLettersWait bool

	MaxPriority     uint8 // 0: the queue has none
	DefaultPriority uint8 // of messages that name none
	DeliveryLimit   Limit // failed deliveries that a message survives
	Retry           Retry // which returned messages wait before they are ready again:
	RetryMin        Limit // milliseconds for each failed delivery, and at least once that
	RetryMax        Limit // milliseconds at most
	SingleActive    bool
	ConsumerTimeout Limit // milliseconds

	// Delays is the x-delayed-message exchange whose delayed messages this queue keeps: one
	// that expires here is routed on. "" for every queue that was declared.
	Delays string

	// Ageless is set for what an x-recent-history exchange keeps: messages have no time to live
	// here, whatever they ask for.
	Ageless bool

	// Stream is set for a stream: its messages are read and not taken, have no time to live, no
	// priority and no death, and go from its head alone (Purge). Of the limits above it has but
	// MaxLengthBytes, and nobody applies it to single messages: see Queue.Head.
	Stream       bool
	MaxAge       Limit // milliseconds
	SegmentBytes Limit // of the bodies that go from the head together

	// Paused stops deliveries from the queue. Only the leader reads it.
	Paused bool

	GroupKey      GroupKey      // from level 3
	Deduplication Deduplication // of the queue's own window, from level 3

	unknown string // fields of newer versions, well formed
}

// level returns the lowest level that supports the settings.
func (s *Settings) level() uint64 {
	if s.Deduplication.Enabled() || s.GroupKey != "" {
		return level.Third
	}
	return level.First
}

// Limit is a number that may be set. Its zero value is none.
type Limit struct {
	Set bool
	N   int64
}

// get is the limit, unless there is none.
func (l Limit) get() (n uint64, ok bool) {
	if !l.Set || l.N < 0 {
		return 0, false
	}
	return uint64(l.N), true
}

// Overflow says what becomes of a message that finds its queue full.
type Overflow uint8

// The ways to keep to a queue's length limit.
const (
	DropHead         Overflow = iota // the queue's oldest ready messages make room
	RejectPublish                    // the message is refused
	RejectPublishDLX                 // the message is refused, and dead-lettered
)

func (o Overflow) String() string {
	switch o {
	case DropHead:
		return "drop-head"
	case RejectPublish:
		return "reject-publish"
	case RejectPublishDLX:
		return "reject-publish-dlx"
	default:
		return fmt.Sprintf("Overflow(%d)", uint8(o))
	}
}

// Retry says which messages wait before they are ready again.
type Retry uint8

// The messages that wait.
const (
	RetryAtOnce   Retry = iota // none
	RetryAll                   // all that are returned
	RetryFailed                // those that were returned as failed
	RetryReturned              // those that were not
)

// Counting says which returned messages count as failed deliveries.
type Counting uint8

// The rules for counting.
const (
	CountByDefault Counting = iota // the setting of the leader's node decides
	CountFailures                  // only deliveries that failed, as in RabbitMQ 4.3
	CountReturns                   // every return, as in RabbitMQ 4.2 and earlier
)

// priority is that of a message that names this one, in the encoding of details.
func (s *Settings) priority(named uint16) uint8 {
	switch named {
	case 0:
		return min(s.DefaultPriority, s.MaxPriority)
	case lowest:
		return 0
	default:
		return min(uint8(named), s.MaxPriority)
	}
}

// RetryAfter is how long a message waits that has failed so often.
func (s *Settings) RetryAfter(failed uint32) time.Duration {
	most := min(max(s.RetryMax.N, 0), math.MaxInt64/int64(time.Millisecond))
	if n := int64(max(failed, 1)); s.RetryMin.N <= most/n {
		most = s.RetryMin.N * n
	}
	return time.Duration(most) * time.Millisecond
}

// deadLetters says whether messages that die of this reason live on as pending dead letters.
func (s *Settings) deadLetters(why Reason) bool {
	return s.DeadLetters || (why == Expired && s.Delays != "")
}

// Settings are encoded as vhost and name, each length u32 and bytes, then fields u32, the
// bytes of the fields together: each of them tag u8, length u32, bytes, by ascending tag.
// A field with the zero value is left out, so equal settings have equal encodings: a flag
// has no bytes, a limit has set u8, N i64, a text is itself. Fields of newer versions, whose
// tags are higher than those known, are kept as they came, so that every replica's snapshot
// carries them on.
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
	return binary.LittleEndian.AppendUint64(appendBool(append(dst, tag, 9, 0, 0, 0), v.Set), uint64(v.N))
}

func (r *reader) settings() Settings {
	vhost := r.take(uint64(r.u32()))
	s := Settings{Name: string(r.take(uint64(r.u32())))}
	if string(vhost) != r.vhost { // a batch or snapshot names few vhosts and many queues
		r.vhost = string(vhost)
	}
	s.VHost = r.vhost
	fields := reader{b: r.take(uint64(r.u32()))}
	for before := byte(0); len(fields.b) > 0 && !fields.bad; {
		rest := fields.b
		tag := fields.u8()
		value := reader{b: fields.take(uint64(fields.u32()))}
		switch {
		case fields.bad, tag <= before:
			fields.fail()
		case tag >= fieldsKnown:
			s.unknown += string(rest[:len(rest)-len(fields.b)])
		default:
			s.field(tag, &value)
			if value.bad || len(value.b) > 0 {
				fields.fail()
			}
		}
		before = tag
	}
	if fields.bad {
		r.fail()
	}
	if r.bad {
		return Settings{}
	}
	return s
}

// field reads one known field, of which a zero value is malformed.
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
			v.fail()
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
			v.fail()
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
	case fieldCounting:
		s.Counting = Counting(v.nonzero())
		if s.Counting > CountReturns {
			v.fail()
		}
	}
}

func (r *reader) nonzero() uint8 {
	v := r.u8()
	if v == 0 {
		r.fail()
	}
	return v
}

func (r *reader) limit() Limit {
	v := Limit{Set: r.boolean(), N: int64(r.u64())}
	if v == (Limit{}) {
		r.fail()
	}
	return v
}

// name is all that is left, and something.
func (r *reader) name() string {
	v := r.take(uint64(len(r.b)))
	if len(v) == 0 {
		r.fail()
	}
	return string(v)
}
