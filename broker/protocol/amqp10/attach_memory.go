package amqp10

import "github.com/warrenmq/warren/broker/wire10"

// These constants bound the memory used by attach frames. A link retains its decoded attach frame, which can be 40 times larger than the
// encoded frame. Each link may use smallAttachBytes freely, because the number of links is limited. Anything beyond that counts toward the
// per-connection limit maxExcessAttachBytes.
const (
	smallAttachBytes     = 2 << 10
	maxExcessAttachBytes = 8 << 20

	elementBytes    = 64 // maximum memory per decoded list, map or array element
	expressionBytes = 32 // memory of a compiled filter expression per byte of its text
)

// attachBytes estimates the memory needed to retain the most recently decoded attach frame.
func (c *conn) attachBytes(a *wire10.Attach, frameBytes int) int {
	bytes := frameBytes + elementBytes*c.decoder.Elements()
	if a.Source != nil {
		for _, filter := range a.Source.Filter {
			described, _ := filter.Value.(wire10.Described)
			text, _ := described.Value.(string)
			bytes += expressionBytes * len(text)
		}
	}
	return bytes
}

func (c *conn) excessAttachBytes() (bytes int) {
	for _, s := range c.sessions {
		bytes += s.excessBytes
	}
	return bytes
}
