package shovel

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/stabletext"
)

const (
	streamOffset = "x-stream-offset"
	// sinceMargin widens a request such as "the last 30s" of a stream, so that no messages are missed while the request is in transit.
	sinceMargin = 5 * time.Second
	// These margins allow for clock skew when position.Seen is compared with the times of a source's messages. The narrow one applies if
	// the time is the only evidence of a revert, because the stream repeats its messages.
	narrowMargin = 2 * time.Second
	wideMargin   = 30 * time.Second
)

// The values of position.State. They are persisted in checkpoints.
const (
	atTime   = "time"   // only the shovel's start time is saved; the source's queue type is not yet known
	atOffset = "offset" // the source is a stream, or at least its messages carry stream offsets
	inQueue  = "queue"  // the source is not a stream
)

// position is a shovel's resume point in a source stream. It is zero if the shovel consumes from a temporary queue.
type position struct {
	Source string `json:"source"` // see sourceFingerprint
	State  string `json:"state"`
	Since  int64  `json:"since,omitempty"`  // Unix time of the shovel's first start, in seconds; for state atTime
	Next   int64  `json:"next,omitempty"`   // offset of the next message to forward; for state atOffset
	Stream string `json:"stream,omitempty"` // the stream's identity, if the source reports it
	Digest uint64 `json:"digest,omitempty"` // digest of the message before Next; 0: unknown
	// Properties is the propertiesDigest of the same message; 0: unknown.
	Properties uint64 `json:"properties,omitempty"`
	// Protocol is the source protocol, on which Digest depends. It is empty if an earlier release has saved the position.
	Protocol string `json:"protocol,omitempty"`
	// Appended is the time at which the source stored the same message, in Unix milliseconds of its own clock; 0: not reported.
	Appended int64 `json:"appended,omitempty"`
	// Seen is a time by which the stream had all messages before Next, in Unix milliseconds of the shovel's cluster time; 0: unknown.
	// It is the inexact substitute for Appended.
	Seen int64 `json:"seen,omitempty"`
	// Recurring is set if recent messages were equal, so that Digest may match even after a revert.
	Recurring bool `json:"recurring,omitempty"`
}

// rewound returns a position at the start of the source stream, without the saved stream identity.
func (p position) rewound() position { return position{Source: p.Source, State: atOffset} }

// rereads reports whether the last forwarded message must be read again. A stream's identity does not replace that check, because a source
// that starts from an earlier copy of its disks keeps its identity, and uses its offsets again.
func (p position) rereads() bool { return p.Digest != 0 }

// content combines the digests of the message before the position.
func (p position) content() uint64 { return p.Digest ^ p.Properties<<32 }

// matches reports whether two positions follow the same message, as far as both know it.
func (p position) matches(m position) bool {
	agree := func(a, b uint64) bool { return a == b || a == 0 || b == 0 }
	return m.Next == p.Next && agree(m.Digest, p.Digest) && agree(m.Properties, p.Properties) && agree(uint64(m.Appended), uint64(p.Appended))
}

// afterSeen returns an x-stream-offset that selects the messages that were appended later than the margin after Seen. It is an age, so the
// source's clock need not show the same time as the shovel's.
func (p position) afterSeen(now time.Time, margin time.Duration) string {
	if age := (now.Sub(time.UnixMilli(p.Seen)) - margin) / time.Second; age > 0 {
		return fmt.Sprintf("%ds", int64(age))
	}
	return "next"
}

// start returns the x-stream-offset that resumes reading at p, or nil if the configured x-stream-offset applies.
func (p position) start(configured any, now time.Time) any {
	switch {
	case p.rereads():
		return p.Next - 1
	case p.State == atOffset:
		return p.Next
	case p.State != atTime:
		return nil
	}
	text, _ := configured.(string)
	age, isAge := policy.Age(text)
	if !isAge && text != "next" && text != "last" {
		return nil
	}
	// Send a relative age such as "30s" instead of a timestamp, so that clock skew at the source does not matter.
	return fmt.Sprintf("%ds", max(now.Unix()-p.Since, 0)+int64(age/time.Second+sinceMargin/time.Second))
}

// configuredStart returns the initial stream offset from the shovel's definition.
func (d *Definition) configuredStart() any {
	if start, ok := d.consumerArguments[streamOffset]; ok {
		return start
	}
	return "next"
}

// filters reports whether the source may leave out some messages of a stream.
func (d *Definition) filters() bool {
	return d.consumerArguments["x-stream-filter"] != nil || d.consumerArguments["x-filter"] != nil
}

// sourceFingerprint hashes the source's vhost, queue and start offset. If the hash changes, the saved position is invalid. Host names are
// left out, so that switching to another node of the same cluster keeps the position. A switch to another cluster is detected by the
// stream's identity.
func (d *Definition) sourceFingerprint() string {
	e := &d.source
	if d.hasTemporaryQueue() {
		return ""
	}
	name := e.queue
	if name == nil {
		name = e.address
		if queue, err := url.PathUnescape(strings.TrimPrefix(*name, "/queues/")); err == nil {
			name = &queue
		}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %v", stabletext.Quote(e.uris[0].VHost()), stabletext.Quote(*name), d.configuredStart()))
	return fmt.Sprintf("%x", sum[:12])
}

// locate returns the position after a delivery, with only the fields that describe the message. They are stable across redeliveries.
func locate(m *forward.Message) (after position, ok bool) {
	var offset, appended int64
	content := m.Body
	if m.AMQP10 {
		if s, err := wire10.ScanMessage(m.Body); err == nil {
			annotations := wire10.SectionValue(s.MessageAnnotations)
			value, _ := annotations.Lookup(streamOffset)
			offset, ok = value.Int()
			value, _ = annotations.Lookup(origin.AppendTime)
			appended, _ = value.Int()
			content = s.Bare
		}
	} else if view, err := wire.ViewProperties(m.Properties); err == nil {
		value, _ := view.Header(streamOffset)
		if offset, ok = topology.Integer(value); ok {
			value, _ = view.Header(origin.AppendTime)
			appended, _ = topology.Integer(value)
		}
	}
	if !ok || offset+1 <= 0 { // reject negative or overflowing offsets, since a publisher to an ordinary queue can set this header
		return position{}, false
	}
	digest := uint64(len(content)+1)<<32 | uint64(crc32.ChecksumIEEE(content))
	return position{State: atOffset, Next: offset + 1, Digest: digest, Properties: propertiesDigest(m), Appended: appended}, true
}

// propertiesDigest returns a nonzero digest of the properties that identify an AMQP 0-9-1 message. It leaves out the headers and the other
// properties, which a source may encode differently after an upgrade. In AMQP 1.0, the digest of locate covers the properties.
func propertiesDigest(m *forward.Message) uint64 {
	if m.AMQP10 {
		return 0
	}
	var sum uint32
	for property, value := range wire.PropertyValues(m.Properties) {
		if property&(wire.HasMessageID|wire.HasCorrelationID|wire.HasTimestamp) != 0 {
			sum = crc32.Update(sum, crc32.IEEETable, value)
		}
	}
	return 1<<32 | uint64(sum)
}
